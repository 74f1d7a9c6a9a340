/** However a process ends, pages that a checkpoint has copied but not synced are in the write-ahead log at the next start. */

import { spawnSync } from "node:child_process";
import { copyFileSync, existsSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { withCopy } from "../../../storage/directory/state-copy.ts";
import { KeyValueStore } from "../../../storage/state/key-value-store.ts";
import { driver, withScene } from "../../storage/store-scene.ts";

const programPath = fileURLToPath(new URL("unsynced-ending.ts", import.meta.url));
const runtimeFlags = "Deno" in globalThis ? ["run", "--allow-all"] : [];

function valueIn(path: string): string | null {
  const opened = KeyValueStore.open({ driver, path, warn: assert.unreachable });
  if (!opened.ok) throw new Error(opened.damage.detail);
  const answer = opened.store.lookup({ type: "get", key: "k" });
  opened.store.close();
  return answer.type === "get" && answer.row ? new TextDecoder().decode(answer.row.value) : null;
}

const cases = [
  ...["exit", "throw", "return", "close", "worker"].map((ending) => [ending, "failed"]),
  ...["exit", "worker", "kill"].map((ending) => [ending, "pending"]),
] as [ending: string, sync: string][];

for (const [ending, sync] of cases) {
  test(`no row is lost if the program ends by "${ending}" with a ${sync} sync`, () => {
    withScene((scene) => {
      const path = `${scene.path}-ended`;
      const args = [...runtimeFlags, programPath, path, ending, sync];
      const { stdout } = spawnSync(process.execPath, args, { encoding: "utf8" });
      if (sync === "failed" && ending !== "worker") assert.match(stdout, /fdatasync .*: EIO/);
      // The disk has lost the copied pages.
      copyFileSync(`${path}.old`, path);
      assert.is(withCopy(path, valueIn), "NEW", "a check reads the rows that a start finds");
      assert.is(valueIn(path), "NEW");
      assert.not.ok(existsSync(`${path}-doubted`));
    });
  });
}

test.run();
