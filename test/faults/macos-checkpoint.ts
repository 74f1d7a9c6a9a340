/** The n-th sync of a checkpoint from `k=OLD` to `k=NEW` fails, and the system drops the copied pages. Then the program ends in the given way. */

import { readFileSync, writeFileSync } from "node:fs";
import { basename } from "node:path";
import { arm, failedPath } from "../storage/failing-calls/faults.ts";
import { Scene } from "../storage/store-scene.ts";

const [path = "", n, ending] = process.argv.slice(2);
const scene = new Scene(path);
scene.put("k", "OLD");
scene.store.sync();
const old = readFileSync(path);
scene.put("k", "NEW");
scene.store.flush();
arm(path, { call: "sync", code: "EIO", n: Number(n) });
try {
  console.log(scene.store.syncSome());
} catch (error) {
  console.log(`${basename(failedPath())} ${(error as NodeJS.ErrnoException).code}`);
}
writeFileSync(path, old);
if (ending === "exit") process.exit(1);
if (ending === "kill") process.kill(process.pid, "SIGKILL");
if (ending === "close") scene.store.close();
