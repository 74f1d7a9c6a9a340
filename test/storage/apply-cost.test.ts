/** An entry is cheap to apply, and gives the checksums and the bytes of the released versions. */

import { crc32 } from "node:zlib";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { sumDecimal, sumHex, sumText, sumUint64 } from "../../server/base/checksum.ts";
import { index } from "../../server/raft/entry.ts";
import type { Command } from "../../server/state/commands/command.ts";
import { dueKey, jobToken } from "../../server/domains/jobs/state/job-rows.ts";
import { concurrencyKey } from "../../server/domains/jobs/state/job-gate.ts";
import { encodeRun, writeUint64 } from "../../storage/log/record.ts";
import { hex32, rowChecksum } from "../../storage/tables/state-hash.ts";
import { countedBy } from "../allocations.ts";
import { Random } from "../raft/random.ts";
import { recordChanges } from "./recording-scene.ts";
import { none, utf8Bytes, withScene } from "./store-scene.ts";

const texts = ["", "a", "text/plain", "a\x7f", "a\x80", "ä€😀", "x".repeat(32), "x".repeat(33)];

const drawnCount = (random: Random): number =>
  random.pick([2 ** random.below(53), 10 ** random.below(16), 2 ** 53 - 1, 1 + random.below(1e9)]) -
  random.below(2);

test("the sums of numbers and texts equal those of zlib", () => {
  const random = new Random(1);
  const bytes = Buffer.alloc(8);
  for (let cycle = 0; cycle < 3_000; cycle++) {
    const [before, count, text] = [random.below(2 ** 32), drawnCount(random), random.pick(texts)];
    for (const value of [count, -count, count / 7, count * 1e9])
      assert.is(sumDecimal(before, value) >>> 0, crc32(String(value), before));
    writeUint64(bytes, count, 0);
    assert.is(sumUint64(before, count) >>> 0, crc32(bytes, before));
    assert.is(sumHex(before, count >>> 0) >>> 0, crc32(hex32(count >>> 0), before));
    assert.is(sumText(before, text) >>> 0, text === "" ? before : crc32(text, before));
  }
});

test("the checksum of a row is the CRC-32 of its columns as text", () => {
  const row = { key: "kä", value: utf8Bytes("v"), contentType: "a/b" };
  assert.is(rowChecksum({ ...row, lease: 5 }, 7, 6), crc32("5@ 7 6 3 1 käa/bv"));
  assert.is(rowChecksum({ ...row, expiresMs: 5 }, 7, 6), crc32("5! 7 6 3 1 käa/bv"));
  assert.is(rowChecksum({ key: "k", value: none, contentType: null }, 7, 6), crc32("7 6 - 0 k"));
});

function drawnCommand(random: Random): Command {
  const job = dueKey("q", jobToken(2e12, `j${random.below(9)}`));
  const plainKey = random.pick(texts) + random.below(40);
  const key = random.pick([plainKey, plainKey, job, concurrencyKey("q")]);
  const value = random.pick([none, new Uint8Array(1_100), utf8Bytes('{"tries":1,"isTaken":true}')]);
  const put = { op: "put", key, value, contentType: texts[random.below(12)] ?? null } as const;
  const command = random.pick([put, { ...put, ttlMs: 5_000 }, { op: "delete", key } as const]);
  if (random.below(3) > 0) return command;
  return {
    op: "once",
    requestKey: `r${random.below(900)}`,
    fingerprint: new Uint8Array(32),
    command,
  };
}

/** The results of this test with the commit b7abc4ed, by the index before the first command. A shard has large indexes. */
const releasedSums = new Map([
  [1, "c7af58a0 063042c6 adaf3cef"],
  [2 ** 45 - 500, "abdd5727 813d5a7a dfba9d0d"],
]);

for (const [start, expected] of releasedSums) {
  test(`hashes, log and history after index ${start} equal the recorded ones`, () => {
    withScene((scene) => {
      const random = new Random(2);
      scene.store.skipTo(index(start - 1));
      scene.goOnAt(start - 1);
      const history = recordChanges(scene);
      const entries = Array.from({ length: 1_200 }, (_, at) => ({
        ...scene.commandEntry(drawnCommand(random)),
        timeMs: 1.8e12 + at,
      }));
      const outcomes = entries.map((entry) => {
        const result = scene.store.apply(entry);
        if (entry.index % 300 === 0) scene.store.flush();
        return [result, scene.store.stateChecksum, scene.store.digest()];
      });
      scene.store.flush();
      const log = Buffer.alloc(1 << 20);
      encodeRun(entries, { offset: 64, salt: 0xfedcba98, chain: 0x87654321, syncedOffset: 8 }, log);
      const files = history.segments.map(({ file }) => file.readBytes(0, file.bytes));
      assert.ok(files.length > 1, "a segment is sealed");
      const parts = [JSON.stringify(outcomes), log, Buffer.concat(files)];
      assert.is(parts.map((part) => hex32(crc32(part))).join(" "), expected);
    });
  });
}

test("a follower allocates few objects for a put", () => {
  const count = Number(countedBy(new URL("apply-cost-program.ts", import.meta.url)));
  // The commit b7abc4ed allocates 67.
  assert.ok(count > 5 && count <= 38, `${count} objects for each put`);
});

test.run();
