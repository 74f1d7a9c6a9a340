/** Frames that wait for a peer: in order, whole, bounded, and large ones without a copy. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import type { SubqueueName } from "../../../../server/replica/peers/fair-subqueues.ts";
import type { FramePieces } from "../../../../server/replica/peers/frame-queue.ts";
import { Outbox } from "../../../../server/replica/peers/outbox.ts";
import { Random } from "../../../raft/random.ts";

const writeBytesMax = 100 << 10;

function everything(outbox: Outbox): Uint8Array[] {
  const taken: Uint8Array[] = [];
  for (let piece = outbox.take(writeBytesMax); piece; piece = outbox.take(writeBytesMax)) {
    taken.push(piece);
  }
  return taken;
}

test("what is taken is what was added, in order, whatever its sizes", () => {
  const random = new Random(11);
  const piece = (bytesMax: number): Uint8Array =>
    new Uint8Array(random.below(bytesMax)).fill(random.below(256));
  const outbox = new Outbox({ framesMax: 100, bytesMax: 64 << 20 });
  for (let cycle = 0; cycle < 200; cycle++) {
    const added: Uint8Array[] = [];
    for (let left = random.below(6); left > 0; left--) {
      const tail = random.below(3) === 0 ? null : piece(random.pick([100, 40_000, 200_000]));
      const frame: FramePieces = [piece(12), piece(300), tail];
      assert.ok(outbox.add(frame));
      for (const part of frame) if (part !== null) added.push(part);
    }
    const whole = Buffer.concat(added);
    assert.is(outbox.bytes, whole.byteLength);
    const taken = everything(outbox);
    assert.ok(taken.length > 0 || whole.byteLength === 0);
    assert.is(Buffer.compare(Buffer.concat(taken), whole), 0);
    assert.is(outbox.bytes, 0);
    assert.is(outbox.count, 0);
  }
});

test("a large tail is given as it is, and waits until then", () => {
  const outbox = new Outbox({ framesMax: 2, bytesMax: 1 << 20 });
  const tail = new Uint8Array(64 << 10);
  outbox.add([new Uint8Array(12), new Uint8Array(20), tail]);
  assert.is(outbox.take(writeBytesMax)?.byteLength, 32);
  assert.is(outbox.count, 1);
  assert.is(outbox.bytes, tail.byteLength);
  outbox.add([new Uint8Array(12), new Uint8Array(5), null]);
  assert.is(outbox.add([new Uint8Array(12), new Uint8Array(5), null]), false, "two wait already");
  assert.is(outbox.take(writeBytesMax), tail);
  assert.is(outbox.take(writeBytesMax)?.byteLength, 17);
  assert.is(outbox.take(writeBytesMax), null);
});

test("what is cleared is gone, a tail whose head is taken too", () => {
  const outbox = new Outbox({ framesMax: 2, bytesMax: 1 << 20 });
  outbox.add([new Uint8Array(12), new Uint8Array(20), new Uint8Array(64 << 10)]);
  outbox.take(writeBytesMax);
  outbox.clear();
  assert.is(outbox.take(writeBytesMax), null);
  assert.is(outbox.count, 0);
  assert.is(outbox.bytes, 0);
});

const limits = { framesMax: 4_096, bytesMax: 32 << 20 };
const relayByte = 255;
const zeros = new Uint8Array(8 << 20);

/** A frame whose first byte names its subqueue, and whose second is `serial`. */
const frameFor = (subqueue: SubqueueName, bytes: number, serial = 0): FramePieces => [
  Uint8Array.of(typeof subqueue === "number" ? subqueue : relayByte, serial),
  zeros.subarray(0, 0),
  zeros.subarray(0, bytes - 2),
];

/** Adds frames until the subqueue is full. Returns their number. */
function fill(outbox: Outbox, subqueue: SubqueueName, bytes: number): number {
  let count = 0;
  while (outbox.add(frameFor(subqueue, bytes), subqueue)) count++;
  return count;
}

function takeFrame(outbox: Outbox): { subqueue: number; serial: number; bytes: number } {
  const before = outbox.bytes;
  const [subqueue = NaN, serial = NaN, ...more] = outbox.take(1)?.subarray(0, 3) ?? [];
  if (more.length === 0) outbox.take(1);
  return { subqueue, serial, bytes: before - outbox.bytes };
}

test("group 0 comes first, and the frames of all subqueues share a write", () => {
  const outbox = new Outbox(limits);
  for (const subqueue of [3, "relay", 0, 4, 0] as const)
    outbox.add(frameFor(subqueue, 2), subqueue);
  assert.equal(everything(outbox), [Uint8Array.of(0, 0, 0, 0, 3, 0, relayByte, 0, 4, 0)]);
});

test("each subqueue keeps its order, and loses no frame", () => {
  const random = new Random(5);
  const outbox = new Outbox(limits);
  const waiting: number[][] = [[], [], [], []];
  for (let step = 0; step < 20_000 || outbox.count > 0; step++) {
    const [subqueue, serial] = [random.below(4), random.below(256)];
    if (step < 20_000 && (outbox.count === 0 || random.below(3) > 0)) {
      const frame = frameFor(subqueue, random.pick([10, 10, 10, 20_000, 100_000]), serial);
      if (outbox.add(frame, subqueue)) waiting[subqueue]?.push(serial);
    } else {
      const taken = takeFrame(outbox);
      assert.is(taken.serial, waiting[taken.subqueue]?.shift());
    }
  }
  assert.equal([waiting.flat(), outbox.bytes], [[], 0]);
});

test("full subqueues leave room for the others, and for their own small frames", () => {
  const outbox = new Outbox(limits);
  assert.is(fill(outbox, 0, 1 << 20), 32);
  assert.is(fill(outbox, 1, 1 << 20), 16);
  assert.is(fill(outbox, "relay", 1 << 20), 8);
  assert.ok(outbox.add(frameFor(1, 100), 1));
  assert.ok(fill(outbox, "relay", 100) >= 10_000);
  assert.ok(outbox.add(frameFor(2, 100), 2));
  assert.ok(outbox.add(frameFor(2, 8 << 20), 2));
});

test("all subqueues together are bounded, and do not keep group 0 out", () => {
  const outbox = new Outbox(limits);
  for (let subqueue = 1; subqueue <= 64; subqueue++)
    for (const bytes of [8 << 20, 16 << 10, 2]) fill(outbox, subqueue, bytes);
  assert.ok(outbox.bytes <= 48 << 20 && outbox.count <= 33_000, `${outbox.bytes}, ${outbox.count}`);
  assert.is(fill(outbox, 0, 1 << 20), 32);
});

test("busy subqueues get equal bytes whatever their frames, and a busy group 0 gets half", () => {
  const outbox = new Outbox(limits);
  const sent = [0, 0, 0, 0];
  fill(outbox, 0, 1 << 20);
  fill(outbox, 1, 1 << 20);
  fill(outbox, 2, 20_000);
  // This subqueue has one frame at a time.
  outbox.add(frameFor(3, 500_000), 3);
  for (let total = 0; total < 120 << 20;) {
    const { subqueue, bytes } = takeFrame(outbox);
    outbox.add(frameFor(subqueue, bytes), subqueue);
    sent[subqueue] = (sent[subqueue] ?? 0) + bytes;
    total += bytes;
  }
  assert.equal(
    sent.map((bytes) => Math.round(bytes / (5 << 20))),
    [12, 4, 4, 4],
  );
});

test("a heartbeat waits for at most one frame of a busy shard", () => {
  const outbox = new Outbox(limits);
  fill(outbox, 1, 1 << 20);
  for (let cycle = 0; cycle < 5; cycle++) {
    takeFrame(outbox);
    outbox.add(frameFor(2, 50), 2);
    assert.ok(takeFrame(outbox).subqueue === 2 || takeFrame(outbox).subqueue === 2);
  }
});

test.run();
