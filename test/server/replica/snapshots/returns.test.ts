/** A follower that needs a snapshot while clients write without a pause. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { must } from "../../../../server/base/assert.ts";
import { CopySlices } from "../../../../server/base/copy-slices.ts";
import type { Limits } from "../../../../server/limits.ts";
import { Copies, CopyFeed } from "../../../../server/domains/standby/copy-feed.ts";
import type { SnapshotStore } from "../../../../server/ports.ts";
import { index } from "../../../../server/raft/entry.ts";
import { TestTime } from "../../../test-time.ts";
import { awaitEqual, cluster, lagging, other } from "../../snapshot-scene.ts";

const logBytesMax = 12 << 10;

/** Two clients, one of them on a follower, put one key each in every tick, unless their last put has no response yet. */
function underWrites(limits: Partial<Limits> = {}) {
  const nodes = cluster({ catchUpTickBytes: 10, ...limits });
  const down = lagging(nodes);
  const leader = nodes.awaitLeader();
  const seen = { writes: 0, logBytes: 0 };
  const timers = [leader, other(nodes, leader, down)].map((id) => {
    let call = nodes.put(id, "k0", "");
    return nodes.time.clock().every(25, () => {
      if (call.answer === null) return;
      assert.ok(call.answer.ok, "no write fails");
      call = nodes.put(id, `k${seen.writes++ % 60}`, "x".repeat(50));
      seen.logBytes = Math.max(seen.logBytes, nodes.host(leader).log.bytes);
    });
  });
  nodes.time.run(1_000);
  nodes.start(down);
  const lag = (): number => nodes.replica(leader).appliedIndex - nodes.replica(down).appliedIndex;
  return {
    ...{ nodes, down, leader, seen },
    catchUp: (limitMs: number) => nodes.time.until(() => lag() < 40, limitMs),
    stop: () => timers.forEach((timer) => timer.cancel()),
    /** The part of their full rate that the clients get in the next `ms`. */
    rateIn: (ms: number): number => {
      const before = seen.writes;
      nodes.time.run(ms);
      return (seen.writes - before) / (ms / 12.5);
    },
    /** The follower builds nothing of a snapshot for `ms`. */
    stall: (ms: number): void => {
      const store = must(nodes.host(down).snapshots, "it runs");
      const [build, untilMs] = [store.build.bind(store), nodes.time.nowMs + ms];
      store.build = () => (nodes.time.nowMs < untilMs ? "more" : build());
    },
    /** Entries reach the follower at `speed` times the full rate of the clients. */
    slowDown: (speed: number): void => {
      let freeMs = 0;
      nodes.onMessage = (from, to, message) => {
        if (to !== down || message.type !== "append") return 1;
        freeMs = Math.max(freeMs, nodes.time.nowMs) + (12.5 * message.entries.length) / speed;
        nodes.time.at(freeMs, () => nodes.deliver(to, from, message));
        return "lost";
      };
    },
  };
}

test("the pace of a snapshot follows the writes, and both nodes log its start and its end", () => {
  const { nodes, catchUp } = underWrites({ snapshotChunkBytes: 20, snapshotTickBytes: 20 });
  catchUp(4_000);
  nodes.time.run(1_000);
  assert.equal(nodes.warnings, []);
  const story = /needs a snapshot.*sending.*receiving.*installed.*has the snapshot.*has caught up$/;
  assert.match(nodes.notices.join("; "), story);
});

test("beside rare writes, a snapshot has its full pace unless they have to wait", () => {
  const bytesPerTick = (commitMs: number): number => {
    const nodes = cluster({
      snapshotChunkBytes: 1_000,
      snapshotWindowBytes: 1e6,
      snapshotLeisureBytes: 2_000,
      snapshotTickBytes: 8_000,
    });
    const down = lagging(nodes);
    const leader = nodes.awaitLeader();
    for (let nth = 0; nth < 200; nth++) nodes.put(leader, `large${nth}`, "x".repeat(1_000));
    const chunkTimes: number[] = [];
    nodes.onMessage = (from, to, message) => {
      if (message.type === "snapshotChunk") chunkTimes.push(nodes.time.nowMs);
      if (message.type !== "append") return 1;
      nodes.time.at(nodes.time.nowMs + commitMs, () => nodes.deliver(to, from, message));
      return "lost";
    };
    nodes.time.clock().every(100, () => nodes.put(leader, "k", ""));
    nodes.time.run(6_000);
    nodes.start(down);
    nodes.time.until(() => chunkTimes.length > 160, 20_000);
    return (160_000 * 25) / (Number(chunkTimes[160]) - Number(chunkTimes[0]));
  };
  assert.ok(bytesPerTick(1) > 7_000);
  assert.ok(bytesPerTick(60) < 2_200);
});

test("the window of a snapshot follows the writes", () => {
  underWrites({ snapshotChunkBytes: 20, snapshotWindowBytes: 20 }).catchUp(4_000);
});

test("the log keeps what is written during a slow snapshot, and shrinks afterwards", () => {
  const { nodes, leader, seen, catchUp, stall } = underWrites();
  const offsets: number[] = [];
  nodes.onMessage = (_from, _to, message) => {
    if (message.type === "snapshotChunk") offsets.push(message.offset);
    return 1;
  };
  stall(3_000);
  catchUp(15_000);
  assert.is(new Set(offsets).size, offsets.length, "no chunk is sent twice");
  assert.ok(seen.logBytes > 2.3 * logBytesMax, `${seen.logBytes} bytes`);
  assert.equal(nodes.warnings, []);
  nodes.time.run(1_000);
  assert.ok(nodes.host(leader).log.bytes <= 2 * logBytesMax);
});

test("writes are slowed down for a follower that is a little too slow, until it has caught up", () => {
  const { nodes, catchUp, rateIn, slowDown, stall } = underWrites();
  stall(2_000);
  slowDown(0.9);
  nodes.time.until(() => nodes.warnings.join().includes("slowed down"), 10_000);
  const rate = rateIn(2_000);
  assert.ok(rate > 0.45 && rate < 0.6, `${rate}`);
  catchUp(15_000);
  nodes.time.run(1_000);
  assert.ok(rateIn(2_000) > 0.95);
});

test("writes are no longer slowed down when the follower dies", () => {
  const { nodes, down, rateIn, slowDown, stall } = underWrites();
  stall(2_000);
  slowDown(0.9);
  nodes.time.until(() => nodes.warnings.join().includes("slowed down"), 10_000);
  nodes.crash(down);
  nodes.time.run(1_200);
  assert.is(rateIn(2_000), 1);
});

test("writes are not slowed down for a follower that is much too slow", () => {
  const { rateIn, slowDown } = underWrites();
  slowDown(0.3);
  assert.is(rateIn(12_000), 1);
});

test("a hung follower costs no writes and a bounded log, and is reported until it has caught up", () => {
  const { nodes, down, leader, seen, rateIn, stall, stop } = underWrites();
  stall(40_000);
  assert.is(rateIn(40_000), 1);
  assert.ok(seen.logBytes < 8.5 * logBytesMax, `${seen.logBytes} bytes`);
  assert.match(nodes.warnings.join(), "has failed (attempt 3): the log has no room");
  assert.equal(nodes.replica(leader).info.failing, [down]);
  stop();
  awaitEqual(nodes);
  nodes.time.run(500);
  assert.equal(nodes.replica(leader).info.failing, []);
});

test("a snapshot from a slow disk is made in short steps, and leaves clients half of the time", () => {
  const { nodes, leader } = underWrites();
  const store = must(nodes.host(leader).snapshots, "it runs");
  const stepsMs: number[] = [];
  store.work = (bytesMax = 128 << 10) => {
    // Each page takes a millisecond.
    stepsMs.push(bytesMax / 4096);
    nodes.time.nowMs += bytesMax / 4096;
    return "more";
  };
  nodes.time.run(3_000);
  assert.is(stepsMs.at(-1), 4);
  assert.ok(stepsMs.reduce((sum, ms) => sum + ms) < 1_500);
});

test("a snapshot that is sent from a slow disk blocks briefly, and still overtakes the writes", () => {
  const { nodes, leader, catchUp } = underWrites({
    snapshotChunkBytes: 100,
    snapshotWindowBytes: 1 << 20,
    snapshotTickBytes: 1 << 20,
  });
  const store = must(nodes.host(leader).snapshots, "it runs");
  const read = store.read.bind(store);
  const blocked = { endMs: 0, ms: 0, longestMs: 0 };
  store.read = (offset, bytesMax) => {
    blocked.ms = 5 + (nodes.time.nowMs === blocked.endMs ? blocked.ms : 0);
    blocked.endMs = nodes.time.nowMs += 5;
    blocked.longestMs = Math.max(blocked.longestMs, blocked.ms);
    return read(offset, bytesMax);
  };
  catchUp(4_000);
  assert.ok(blocked.longestMs > 0 && blocked.longestMs <= 50, `${blocked.longestMs} ms`);
});

test("a copy for a fast standby leaves clients half of the time", () => {
  const time = new TestTime();
  let readMs = 0;
  const read = (): Uint8Array => {
    time.nowMs += 20;
    readMs += 20;
    return new Uint8Array(1);
  };
  const store = { newest: { id: 1, bytes: 100, lastIndex: 1 }, read } as unknown as SnapshotStore;
  const copies = new Copies({
    clock: time.clock(),
    store: () => store,
    firstLogIndex: () => index(1),
  });
  const feed = new CopyFeed(copies, { part: null, rateBytes: null });
  const next = (): void => feed.next(({ type }) => type === "end" || next());
  next();
  assert.is(readMs, 20);
  time.run(2_000);
  assert.is(readMs, 1_020);
});

test("a copy keeps its share of the time, however long its steps and its pauses are", () => {
  for (const [stepMs, pauseMs] of [
    [1, 30],
    [100, 5],
  ] as const) {
    let nowMs = 0;
    const slices = new CopySlices({ monotonicMs: () => nowMs }, 4);
    for (let stint = 0; stint < 1_000; stint++, nowMs += pauseMs) {
      slices.run(() => {
        nowMs += stepMs;
        return "more";
      });
    }
    const share = 1 - (1_000 * pauseMs) / nowMs;
    assert.ok(share > 0.4 && share < 0.45, `${share}`);
  }
});

test("a copy is deleted after its last standby has left, however long it takes to make", () => {
  for (const makingMs of [10_000, 60_000]) {
    const time = new TestTime();
    let leftMs = 0;
    const store = {
      newest: null as object | null,
      makingIndex: null as number | null,
      make: () => void ([store.makingIndex, leftMs] = [1, makingMs / 2]),
      discard: () => void (store.newest = store.makingIndex = null),
      work() {
        time.nowMs += 4;
        if ((leftMs -= 4) > 0) return "more";
        [store.newest, store.makingIndex] = [{ id: 1, bytes: 1, lastIndex: 1 }, null];
        return "done";
      },
    };
    const copies = new Copies({
      clock: time.clock(),
      store: () => store as unknown as SnapshotStore,
      firstLogIndex: () => index(1),
    });
    const feed = new CopyFeed(copies, { part: null, rateBytes: null });
    feed.next(() => {});
    feed.end("the standby has left");
    time.run(20_000);
    assert.is(copies.pinnedIndex, 1);
    time.run(200_000);
    assert.is(copies.pinnedIndex, null);
  }
});

test.run();
