/** Copies the row `k=NEW` to a database that has `k=OLD`, and ends in the given way before a sync of it has succeeded. */

import { copyFileSync } from "node:fs";
import { isMainThread, parentPort, Worker, workerData } from "node:worker_threads";
import { Scene } from "../../storage/store-scene.ts";

const [path = "", ending, sync] = isMainThread ? process.argv.slice(2) : (workerData as string[]);

function copyWithoutSync(): Scene {
  const begun: ((error: Error | null) => void)[] = [];
  // A second sync succeeds, as it does on a system that reports each error only once.
  const scene = new Scene(path, { begin: (_, done) => begun.push(done), now() {}, start: null });
  const { store } = scene;
  scene.put("k", "OLD");
  store.sync();
  copyFileSync(path, `${path}.old`);
  scene.put("k", "NEW");
  store.flush();
  store.syncSome();
  begun.shift()?.(null);
  store.syncSome();
  if (sync === "pending") return scene;
  begun.shift()?.(new Error("EIO"));
  scene.put("later", "v");
  if (ending !== "close") attempt(() => store.flush());
  return scene;
}

function attempt(run: () => void): void {
  try {
    run();
  } catch (error) {
    console.log((error as Error).message);
  }
}

if (ending === "worker" && isMainThread) {
  const worker = new Worker(new URL(import.meta.url), { workerData: process.argv.slice(2) });
  worker.once("message", () => void worker.terminate());
} else {
  const scene = copyWithoutSync();
  if (ending === "exit") process.exit(1);
  if (ending === "kill") process.kill(process.pid, "SIGKILL");
  if (ending === "throw") throw new Error("the program ends");
  if (ending === "close") attempt(() => scene.store.close());
  if (ending === "worker") {
    setInterval(() => scene, 1_000);
    parentPort?.postMessage("copied", []);
  }
}
