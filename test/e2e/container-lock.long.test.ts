/** Containers that share a data directory. In each of them, the program has the process id 1. */

import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { skipped } from "../harness/skipped.ts";
import { formationMs } from "./cluster.ts";
import { commandLineOf, root } from "./executable.ts";
import { KvProcess } from "./process.ts";
import { scenario } from "./scope.ts";
import { until } from "./wait.ts";

const program = `
  import { cpSync } from "node:fs";
  import { startNode } from "${join(root, "node/start-node.ts")}";
  const node = await startNode({ single: true, dataDir: "data" });
  const { value } = await node.kv.incr("starts");
  cpSync("data", "copy", { recursive: true });
  console.log("process", process.pid, "start", value);
  setInterval(() => node, 1_000);`;

scenario(
  "after a copy, a second container is rejected, and a killed container restarts",
  async (scope) => {
    if (process.platform !== "linux") return skipped("namespaces need Linux");
    if (process.getuid?.() !== 0) return skipped("only root can create namespaces");
    const directory = scope.temporaryDirectory();
    const start = async (): Promise<KvProcess> => {
      const command = [
        "unshare",
        "--pid",
        "--net",
        "--kill-child",
        commandLineOf("node")[0],
        "-e",
        program,
      ];
      const started = new KvProcess(scope, { name: "container", command, directory });
      await until(
        "a line or the end",
        formationMs,
        () => started.stdout !== "" || !started.isRunning,
      );
      return started;
    };
    const first = await start();
    assert.is(first.stdout, "process 1 start 1\n");
    assert.match((await start()).stderr, "is in use by another kv process");
    await first.kill();
    // The program ends a moment after `unshare`.
    const line = await until("a restart", formationMs, async () => (await start()).stdout);
    assert.is(line, "process 1 start 2\n");
  },
);

test.run();
