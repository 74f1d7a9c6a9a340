/** A backup with keyspaces is a tar file, and no part of it can be missing unnoticed. */

import { execFileSync } from "node:child_process";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { indexByClock } from "../../server/state/catalog/catalog.ts";
import { shardIndexAfterLoss } from "../../storage/directory/group-making.ts";
import { tarLayout, type TarContents } from "../../storage/snapshots/backup-tar.ts";
import { tarIn, bytesOfTar } from "../fuzz/backup-tar.ts";

const mail = { id: 1, name: "mail", replicas: 3, maxBytes: null, zones: null, createdMs: 5 };
const contents: TarContents = {
  ...{ clusterId: "c".repeat(32), createdMs: 1.8e12, defaultBytes: 700 },
  keyspaces: [{ ...mail, shardBytes: [512] }],
};
const whole = bytesOfTar(tarLayout(contents));

const tar = (input: Uint8Array, ...words: string[]): Buffer =>
  execFileSync("tar", words, { input, stdio: "pipe" });

test("tar lists the parts, and unpacks them", () => {
  assert.is(String(tar(whole, "-tf", "-")), "kv-backup.json\ndefault.sqlite\nmail.0.sqlite\n");
  assert.ok(tar(whole, "-xOf", "-", "mail.0.sqlite").equals(Buffer.alloc(512, 2)));
  assert.is(JSON.parse(String(tar(whole, "-xOf", "-", "kv-backup.json"))).format, 5);
});

test("tar reads the size of a part of more than 8 GiB", () => {
  const [first = new Uint8Array()] = tarLayout({
    ...contents,
    defaultBytes: 2 ** 34 + 1,
  }).frames;
  try {
    tar(first, "-tvf", "-");
    assert.unreachable("the part is missing");
  } catch (error) {
    assert.match(String((error as { stdout?: Buffer }).stdout), /17179869185 .* default\.sqlite/);
  }
});

test("a tar file that ends early or late is rejected, wherever it ends", () => {
  for (let length = 0; length < whole.length; length++)
    assert.is(tarIn(whole.subarray(0, length)), "its end is missing");
  assert.match(JSON.stringify(tarIn(Buffer.concat([whole, whole]))), /more bytes/);
});

test("a keyspace cannot be removed from the contents", () => {
  const changed = Buffer.from(whole).toString("latin1").replace('"mail"', '"mall"');
  assert.match(
    JSON.stringify(tarIn(Buffer.from(changed, "latin1"))),
    /does not match its checksum/,
  );
});

test("each later restore of a young shard begins above the entries of the one before", () => {
  const timeMs = Date.UTC(2026, 5);
  const backup = { index: indexByClock(timeMs) + 9, timeMs };
  const first = shardIndexAfterLoss([backup], timeMs + 1_000);
  assert.ok(first >= backup.index + 2 ** 32);
  assert.ok(shardIndexAfterLoss([backup], timeMs + 61_000) >= first + 60 * 50_000);
  const replaced = { index: first + 2 ** 33, timeMs: timeMs + 1_000 };
  assert.ok(shardIndexAfterLoss([backup, replaced], timeMs + 2_000) >= replaced.index + 2 ** 32);
});

test("a restore begins above an earlier one from another backup, and within the range of its shard", () => {
  const [created, wallMs] = [Date.UTC(2026, 5), Date.UTC(2026, 6)];
  for (const base of [0, 5 * 2 ** 47]) {
    const older = { index: base + indexByClock(created) + 9, timeMs: created };
    const newer = { index: older.index + 1, timeMs: wallMs - 1_000 };
    const first = shardIndexAfterLoss([older], wallMs);
    assert.ok(shardIndexAfterLoss([newer], wallMs + 60_000) >= first + 60 * 50_000);
    const late = { index: base + 2 ** 46, timeMs: created };
    assert.ok(shardIndexAfterLoss([late], Date.UTC(9999)) < base + 2 ** 47 - 2 ** 44);
  }
});

test.run();
