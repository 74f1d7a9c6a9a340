/** An upload whose client repeats a piece, stalls, or meets another client. */

import { existsSync, readFileSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { BackupUpload } from "../../../node/backup/backup-upload.ts";
import { NodeDisk } from "../../../storage/disk/node-disk.ts";
import { loadSqlite } from "../../../storage/sqlite/open.ts";
import { scenario, type Scope } from "../../e2e/scope.ts";

async function uploadIn(scope: Scope) {
  const place = {
    disk: new NodeDisk(),
    driver: await loadSqlite(),
    path: scope.temporaryDirectory(),
  };
  const timers = new Set<() => void>();
  const uploads = new BackupUpload(place, {
    after(_, run) {
      timers.add(run);
      return { cancel: () => void timers.delete(run) };
    },
  });
  const add = (upload: string, offset: number, text: string): boolean =>
    uploads.add({ upload, offset, bytes: new TextEncoder().encode(text) }).ok;
  return { add, timers, uploads, file: `${place.path}/upload.unfinished` };
}

scenario("a repeated piece does no harm, and two uploads never mix", async (scope) => {
  const { add, timers, uploads } = await uploadIn(scope);
  assert.ok(add("old", 0, "xxxxxxxx") && add("new", 0, "ab"));
  assert.not.ok(add("old", 2, "x"));
  assert.ok(add("new", 2, "cd") && add("new", 4, "e") && add("new", 2, "cd"));
  assert.is(uploads.take("old"), null);
  assert.is(readFileSync(uploads.take("new") ?? "", "utf8"), "abcde");
  assert.is(timers.size, 0, "the file does not expire during its restore");
});

scenario("the file of a stalled upload is deleted", async (scope) => {
  const { add, file, timers } = await uploadIn(scope);
  assert.ok(add("u", 0, "ab") && add("u", 2, "cd") && existsSync(file));
  assert.is(timers.size, 1);
  for (const run of timers) run();
  assert.not.ok(existsSync(file) || add("u", 4, "e"));
});

test.run();
