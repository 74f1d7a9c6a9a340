/** Tests the steps that commands skip on Windows. The platform is an argument, so the tests need no Windows. */

import { chmodSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { readPrivateFile } from "../../node/process/private-file.ts";
import { syncDirectory } from "../../storage/disk/directory-sync.ts";

const directory = mkdtempSync(join(tmpdir(), "kv-windows-"));
test.after(() => rmSync(directory, { recursive: true, force: true }));

test("a file with a secret is read although Windows reports it as readable for all", () => {
  const path = join(directory, "token");
  writeFileSync(path, "secret");
  chmodSync(path, 0o666);
  const options = { from: "--token-file", warn: assert.unreachable };
  assert.is(readPrivateFile(path, options, "win32"), "secret");
  assert.throws(() => readPrivateFile(path, options, "linux"), /chmod 600/);
});

test("a directory is not synced on Windows, and that is no error", () => {
  const missing = join(directory, "missing");
  assert.is(syncDirectory(missing, "win32"), false);
  assert.throws(() => syncDirectory(missing, "linux"), /ENOENT/);
});

test.run();
