/** What file systems answer that are unlike a local disk. */

import { existsSync, mkdtempSync, rmdirSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { syncDirectory } from "../../../storage/disk/directory-sync.ts";
import { NodeDisk, spaceOf } from "../../../storage/disk/node-disk.ts";

test("free space is counted in the unit of the block counts, not in the best size for writes", () => {
  const reported = { blocks: 1_000, bavail: 10, bsize: 1 << 20, frsize: 4_096 };
  assert.equal(spaceOf(reported), { freeBytes: 10 * 4_096, totalBytes: 1_000 * 4_096 });
  assert.ok(new NodeDisk().space(tmpdir()).totalBytes > 0, "the runtime reports that unit");
});

test("inodes are counted only if the file system has a limit", () => {
  const inodesOf = (files: number, ffree: number) =>
    spaceOf({ blocks: 1, bavail: 1, frsize: 1, files, ffree }).inodes;
  assert.equal(inodesOf(100, 0), { free: 0, total: 100 });
  assert.not(inodesOf(0, 0) ?? inodesOf(100, -1) ?? inodesOf(100, 2 ** 64));
});

test("a directory that cannot be synced is no error, and the caller can tell", () => {
  // Linux's own `/proc` answers EINVAL, as some shared folders do.
  if (existsSync("/proc/self")) {
    assert.is(syncDirectory("/proc"), false);
    new NodeDisk().syncDirectory("/proc");
  }
  const directory = mkdtempSync(join(tmpdir(), "kv-disk-"));
  assert.is(syncDirectory(directory), true);
  rmdirSync(directory);
  assert.throws(() => new NodeDisk().syncDirectory(directory), /ENOENT/);
});

test("a file system that reports no size has room", () => {
  assert.equal(spaceOf({ blocks: 0, bavail: 0, frsize: 4_096 }), {
    freeBytes: 2 ** 50,
    totalBytes: 2 ** 50,
  });
  assert.is(spaceOf({ blocks: 1, bavail: 0, frsize: 4_096 }).freeBytes, 0);
});

test.run();
