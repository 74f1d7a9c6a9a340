/** Segments are requested ahead, within a limit of bytes. */

import { randomBytes } from "node:crypto";
import { setImmediate as nextTurn } from "node:timers/promises";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { Archive, ArchiveDamaged } from "../../../cmd/archive/read/archive.ts";
import { encodeEntryRun, encodeSegment, nameOfSegment } from "../../../cmd/archive/read/format.ts";
import type { ObjectStore } from "../../../cmd/archive/store/object-store.ts";
import { index, term } from "../../../server/raft/entry.ts";

function segmentOf(sequence: number, data: Uint8Array): Uint8Array {
  const first = { sequence: 1, timeMs: 0 };
  const head = {
    clusterId: "0".repeat(32),
    sequence,
    timeMs: 0,
    first,
    keyspaces: [],
    deleted: [],
  };
  const entry = {
    index: index(sequence),
    term: term(1),
    kind: "command",
    timeMs: 0,
    data,
  } as const;
  return encodeSegment(head, [encodeEntryRun({ group: 0, entries: [entry] })]);
}

/** Reads segments with data of these sizes. Returns the most that was fetched ahead of the reader. */
async function mostAhead(sizes: readonly number[]) {
  const objects = new Map(
    sizes.map((bytes, at) => [nameOfSegment(at + 1), segmentOf(at + 1, randomBytes(bytes))]),
  );
  const fetched = new Map<string, number>();
  const readPart = async (name: string, offset = 0, bytes = Infinity) => {
    const part = objects.get(name)?.subarray(offset, offset + bytes) ?? null;
    fetched.set(name, (fetched.get(name) ?? 0) + (part?.length ?? 0));
    return part;
  };
  const archive = new Archive({ location: "memory", read: readPart, readPart } as ObjectStore);
  const most = { bytes: 0, objects: 0 };
  const found: number[] = [];
  for await (const [sequence, segment] of archive.segments(1, sizes.length)) {
    if (segment instanceof ArchiveDamaged) throw segment;
    found.push(Number(segment.runs[0]?.entries[0]?.data.length));
    await nextTurn();
    fetched.delete(nameOfSegment(sequence));
    const bytes = [...fetched.values()].reduce((sum, each) => sum + each, 0);
    most.bytes = Math.max(most.bytes, bytes);
    most.objects = Math.max(most.objects, fetched.size);
  }
  assert.equal([found, fetched.size], [sizes, 0]);
  return most;
}

test("many small segments are in flight", async () => {
  assert.ok((await mostAhead(Array(20).fill(100))).objects >= 7);
});

test("of large segments, only the next one is fetched whole, also after small ones", async () => {
  const { bytes } = await mostAhead([100, 100, ...Array(8).fill(3 << 20), 100]);
  assert.ok(bytes < 12 << 20, `${bytes}`);
});

test.run();
