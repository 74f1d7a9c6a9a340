/** The directory of `kv archive`. A process warns only once, so the store runs in a process of its own. */

import { spawnSync } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";

const program = `
import fs from "node:fs";
import { syncBuiltinESMExports } from "node:module";
const [source, directory, code] = process.argv.slice(1);
if (code) fs.fsyncSync = () => { throw Object.assign(new Error(code), { code }); };
syncBuiltinESMExports();
const store = new (await import(source)).DirectoryStore(directory);
for (const name of ["log/a", "log/b"]) await store.create(name, Buffer.from(name));
`;
const source = new URL("../../../cmd/archive/store/directory-store.ts", import.meta.url).href;

/** Writes two files. Each sync of a directory fails with `code`, unless it is empty. */
function stderrOfWrites(code: string): string {
  const directory = mkdtempSync(join(tmpdir(), "kv-archive-"));
  try {
    const words = ["--input-type=module", "--eval", program, source, directory, code];
    const { status, stderr } = spawnSync("node", words, { encoding: "utf8" });
    assert.is(status, 0, stderr);
    assert.is(readFileSync(join(directory, "log/b"), "utf8"), "log/b");
    return stderr;
  } finally {
    rmSync(directory, { recursive: true });
  }
}

test("an archive in a directory that cannot be synced says so once", () => {
  assert.match(stderrOfWrites("EINVAL"), /^kv: warning: .*cannot sync directories, .*\n$/);
  assert.is(stderrOfWrites(""), "");
});

test.run();
