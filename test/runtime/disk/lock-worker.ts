/** A worker that locks a directory, and stays until it is terminated. */

import { parentPort, workerData } from "node:worker_threads";
import { DirectoryLock } from "../../../storage/directory/directory-lock.ts";
import { loadSqlite } from "../../../storage/sqlite/open.ts";

const lock = DirectoryLock.acquire(await loadSqlite(), workerData as string);
setInterval(() => lock, 1_000);
parentPort?.postMessage(lock !== null, []);
