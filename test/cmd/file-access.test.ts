/** Files that are no backup: the reason is named, and what would help. */

import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { gzipSync } from "node:zlib";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { whyNoDatabase } from "../../cmd/directory/backup-parts.ts";

const directory = mkdtempSync(join(tmpdir(), "kv-file-access-"));
test.after(() => rmSync(directory, { recursive: true }));

function reasonFor(name: string, content: string | Uint8Array): string | null {
  const path = join(directory, name);
  writeFileSync(path, content);
  return whyNoDatabase(path);
}

test("a compressed backup is told with what unpacks it", () => {
  const reason = reasonFor("b.sqlite.gz", gzipSync("SQLite format 3\0"));
  assert.is(reason, `it is compressed with gzip; unpack it first: gunzip ${directory}/b.sqlite.gz`);
});

test("a directory, a text and an empty file are no databases", () => {
  assert.match(String(whyNoDatabase(directory)), /^it is a directory/);
  for (const text of ["", "hello", "a text that is longer than the mark"]) {
    assert.match(String(reasonFor("text", text)), /^it is not an SQLite database/);
  }
});

test("an SQLite database may be a backup", () => {
  assert.is(reasonFor("b.sqlite", "SQLite format 3\0 and more"), null);
});

test.run();
