/** Starts a worker thread whose program is text, so that it needs no file in a bundle. */

import { createRequire } from "node:module";
import type * as workerThreads from "node:worker_threads";

/** The thread gets no flags and no variables, because they may name code that the runtime loads first. */
export function startThread(program: string, workerData?: unknown): workerThreads.Worker {
  const { Worker } = createRequire(import.meta.url)("node:worker_threads") as typeof workerThreads;
  return new Worker(program, { eval: true, execArgv: [], env: {}, workerData });
}
