/** Which signals end a process, as it was started. */

import { spawnSync } from "node:child_process";
import { fileURLToPath } from "node:url";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { ignoresHangup } from "../../../cmd/process/signals.ts";
import { skipped } from "../../harness/skipped.ts";

const programPath = fileURLToPath(new URL("hangup.ts", import.meta.url));

/** What the program prints that a shell starts after these commands. */
function signalsAfter(commands: string): string {
  const isDeno = process.versions["deno"] !== undefined;
  const args = [...(isDeno ? ["run", "--allow-all"] : []), programPath];
  const script = `${commands} exec "$0" "$@"`;
  const { stdout, stderr } = spawnSync("sh", ["-c", script, process.execPath, ...args]);
  assert.is(stderr.toString(), "");
  return stdout.toString().trim();
}

test("SIGHUP stays ignored where nohup has started the process, whatever the runtime does with it", () => {
  if (process.platform === "darwin" && !("Bun" in globalThis))
    return skipped("Node.js and Deno need /proc");
  // GNU nohup replaces a terminal by a /dev/null that is open for writing only.
  assert.is(signalsAfter('trap "" HUP; exec 0>/dev/null;'), "SIGINT,SIGTERM");
});

test("SIGHUP ends any other process", () => {
  if (ignoresHangup()) return skipped("these tests were started with SIGHUP ignored");
  assert.is(signalsAfter(""), "SIGINT,SIGTERM,SIGHUP");
});

test.run();
