/** A program that never stops its single node. With the argument `exit`, it ends by `process.exit`. */

import { readdirSync } from "node:fs";
import { tmpdir } from "node:os";
import { startNode } from "../../../node/start-node.ts";

const { kv } = await startNode({ single: true });
await kv.jobs("mail").add("hello", { delay: "100ms" });
// Only the call keeps the process alive while it waits.
const job = await kv.jobs("mail").take({ wait: "1m" });
await job?.finish();
const directories = readdirSync(tmpdir()).filter((name) => name.startsWith("kv-single-"));
console.log(`${job?.text()} ${directories.length}`);
if (process.argv[2] === "exit") process.exit(0);
