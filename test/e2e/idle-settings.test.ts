/** Commands say which flags and variables do not have the effect that they seem to have. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { scenario } from "./scope.ts";
import { shell } from "./shell-scripts.ts";

scenario(
  "a flag or a variable without an effect gets a warning, and the command runs",
  async (scope) => {
    const { run } = await shell(scope);
    for (const [script, says] of [
      ["$kv cert ca --out ca --host a", "--host has no effect; it is for kv cert node"],
      [
        "$kv count --ca-file ca/ca.pem --endpoints http://$KV_ENDPOINTS",
        "--ca-file has no effect, because no endpoint begins with https://",
      ],
    ] as const) {
      const { code, err } = await run(script);
      assert.equal([code, err], [0, `kv: ${says}\n`]);
    }
    const both = await run("umask 077; echo a >t; KV_TOKEN=b KV_TOKEN_FILE=t $kv count");
    assert.match(both.err, /^kv: KV_TOKEN has no effect beside KV_TOKEN_FILE\n/);
  },
);

test.run();
