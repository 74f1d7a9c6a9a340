/** The queue of reads for prefetches uses few threads, and ends each read even if the disk does not. */

import { Buffer } from "node:buffer";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { PageReads } from "../../storage/prefetch/page-reads.ts";

function queueOf(count: number) {
  const threads: ((bytes: number) => void)[] = [];
  const counts = { started: 0, fetched: 0, failed: 0, released: 0 };
  const disk = { hasDelivered: false, check: null as (() => void) | null };
  const reads = new PageReads(
    {
      threads: 2,
      read: (_part, _into, done) => void threads.push(done),
      start: () => void counts.started++,
      readCached: null,
    },
    (_, check) => {
      disk.check = check;
      return () => void (disk.check = null);
    },
  );
  for (let offset = 0; offset < count; offset++) {
    reads.add({
      descriptor: 0,
      offset,
      bytes: 1,
      arrived: () => (disk.hasDelivered ? Buffer.alloc(1) : null),
      done: (bytes) => void counts[bytes === null ? "failed" : "fetched"]++,
      release: () => void counts.released++,
    });
  }
  return { reads, threads, counts, disk };
}

test("many reads run in parallel on two threads", () => {
  const { threads, counts, disk } = queueOf(100);
  assert.equal([threads.length, counts.started], [2, 66]);
  disk.hasDelivered = true;
  for (const done of threads) done(1);
  assert.equal(counts, { started: 100, fetched: 100, failed: 0, released: 100 });
  assert.equal([threads.length, disk.check], [3, null]);
});

test("a failed read ends, and the others go on", () => {
  const { threads, counts } = queueOf(3);
  for (const [nth, done] of threads.entries()) done(nth === 0 ? -1 : 1);
  assert.equal(counts, { started: 3, fetched: 2, failed: 1, released: 3 });
});

test("if the disk hangs, all reads fail, and the descriptors of the threads stay in use", () => {
  const { reads, threads, counts, disk } = queueOf(100);
  for (let check = 0; check < 4; check++) disk.check?.();
  assert.equal([counts.failed, counts.released, reads.isHung, disk.check], [100, 98, true, null]);
  for (const done of threads) done(1);
  assert.equal([counts.fetched, counts.released, reads.isHung], [0, 100, false]);
});

test.run();
