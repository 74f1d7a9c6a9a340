/** Which failed installs stop `npm start`. */

import { spawnSync } from "node:child_process";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { root } from "../e2e/executable.ts";
import { scenario } from "../e2e/scope.ts";
import { runtimeCommand } from "../harness/run-file.ts";

scenario("the installer of Deno may fail, and the others may not", async (scope) => {
  const statuses = ["deno", "bun", "ci"].map((failing) => {
    const cwd = scope.temporaryDirectory();
    mkdirSync(join(cwd, "node_modules"));
    writeFileSync(join(cwd, "npm"), `#!/bin/sh\ncase " $* " in *" ${failing} "*) exit 7;; esac\n`, {
      mode: 0o755,
    });
    return spawnSync(runtimeCommand("node")[0], [join(root, "scripts/ready.js")], {
      cwd,
      env: { PATH: cwd },
    }).status;
  });
  assert.equal(statuses, [0, 7, 7]);
});

test.run();
