/** The temporary directories of commands that were killed. */

import { existsSync, mkdirSync, readdirSync, utimesSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { toBackupFile } from "../../../cmd/directory/backup.ts";
import { lockTemporaryDirectory, removeLeftovers } from "../../../cmd/process/leftovers.ts";
import { scenario } from "../../e2e/scope.ts";

/** Makes a directory whose lock was released, as by the end of its process. */
function leave(directory: string): void {
  mkdirSync(directory);
  lockTemporaryDirectory(directory)();
  writeFileSync(join(directory, "backup.sqlite"), "data");
}

scenario(
  "a backup removes the file of a killed backup, but not of a running one",
  async (scope) => {
    const parent = scope.temporaryDirectory();
    const target = { file: join(parent, "x.tar"), keyspaces: [], replaces: true };
    const killed = join(parent, ".kv-killed");
    const fail = () => Promise.reject(new Error("no node"));
    let existing: boolean[] = [];
    await toBackupFile(target, async (running) => {
      writeFileSync(running, "data");
      leave(killed);
      await toBackupFile(target, fail).catch(String);
      existing = [existsSync(running), existsSync(killed)];
      await fail();
    }).catch(String);
    assert.equal([existing, readdirSync(parent)], [[true, false], []]);
  },
);

scenario("files of other machines stay, and get a warning when they are old", async (scope) => {
  const parent = scope.temporaryDirectory();
  const remote = join(parent, ".kv-remote");
  const ofUser = join(parent, "kv-backup");
  leave(remote);
  writeFileSync(join(remote, "kv-lock-scope"), "another machine");
  mkdirSync(ofUser);
  const warnings: string[] = [];
  removeLeftovers(parent, (text) => warnings.push(text));
  assert.equal(warnings, []);
  for (const path of [remote, ofUser]) utimesSync(path, 1, 1);
  removeLeftovers(parent, (text) => warnings.push(text));
  assert.equal(warnings.map((text) => /warning: (.*) has/.exec(text)?.[1] ?? "").sort(), [remote]);
  assert.is(readdirSync(parent).length, 2);
});

test.run();
