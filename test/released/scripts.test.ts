/** Commands that mean something else than in a released version say so. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { Cluster } from "../e2e/cluster.ts";
import { commandLineOf } from "../e2e/executable.ts";
import { KvProcess } from "../e2e/process.ts";
import { scenario } from "../e2e/scope.ts";

scenario(
  "a dash for a value warns if standard input is empty, and names the way to a dash",
  async (scope) => {
    const node = (await Cluster.start(scope, { size: 1 })).node(1);
    const environment = { KV_ENDPOINTS: `127.0.0.1:${node.httpPort}` };
    for (const [words, value, isWarned] of [
      ["put k -", "", true],
      ["put k -- -", "-", false],
      ["append k -", "-", true],
    ] as const) {
      const command = [...commandLineOf("executable"), ...words.split(" ")];
      const child = new KvProcess(scope, { name: `kv ${words}`, command, environment });
      assert.is((await child.endsWithin(20_000)).code, 0, child.stderr);
      assert.is(child.stderr.includes("for a dash, write -- -"), isWarned, words);
      assert.is((await node.get("k")).text, value, words);
    }
  },
);

test.run();
