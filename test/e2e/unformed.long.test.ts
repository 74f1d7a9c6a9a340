/** A cluster that does not form says why. */

import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "uvu";
import { skipped } from "../harness/skipped.ts";
import { formationMs } from "./cluster.ts";
import { commandLineOf } from "./executable.ts";
import { freePorts } from "./ports.ts";
import { KvProcess } from "./process.ts";
import { scenario } from "./scope.ts";
import { until } from "./wait.ts";

scenario(
  "a node whose own name is on loopback, as on Debian, logs that and each failed connection",
  async (scope) => {
    if (process.platform !== "linux") return skipped("a private /etc/hosts needs Linux");
    if (process.getuid?.() !== 0) return skipped("not root: no file systems can be mounted");
    const directory = scope.temporaryDirectory();
    writeFileSync(join(directory, "hosts"), "127.0.1.1 db1\n127.0.0.1 db2\n");
    writeFileSync(join(directory, "nsswitch.conf"), "hosts: files\n");
    const mounts =
      'for each in hosts nsswitch.conf; do mount --bind $each /etc/$each; done; exec "$@"';
    const [raft, http] = await freePorts(2);
    const members = [1, 2, 3].map((id) => `${id}=db${id}:${raft}/db${id}:${http}`);
    const node = new KvProcess(scope, {
      name: "node 1",
      command: [
        "unshare",
        "--mount",
        "sh",
        "-ec",
        mounts,
        "sh",
        ...commandLineOf("executable"),
        "--no-tls",
        "--nodeid",
        "1",
      ],
      environment: { KV_CLUSTER: members.join(), KV_SECRET: "a secret of the unformed cluster" },
      directory,
    });
    for (const line of [
      `listens for other nodes on 127.0.1.1:${raft}, which other machines cannot reach`,
      `cannot connect to node 2 at db2:${raft} (127.0.0.1): connection refused`,
      `cannot connect to node 3 at db3:${raft}: the name cannot be resolved`,
    ])
      await until(line, formationMs, () => node.stderr.includes(line));
  },
);

test.run();
