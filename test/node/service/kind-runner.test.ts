/** A kind runner in front of many calls that cannot run, and the log of such calls. The index is a sorted list. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { indexKey } from "../../../client/objects/call-rows.ts";
import type { AnyKind } from "../../../client/objects/kind.ts";
import { KvError } from "../../../client/values/error.ts";
import { SimClock } from "../../../lab/world/clock.ts";
import { SimTime } from "../../../lab/world/time.ts";
import { RunnerLog } from "../../../node/service/runner/runner-log.ts";
import type { Tried } from "../../../node/service/runner/call-tries.ts";
import { KindRunner, tickMs } from "../../../node/service/runner/kind-runner.ts";
import type { IndexPage, ReplicaView } from "../../../node/service/runner/runner-shard.ts";

function simulatedClock() {
  const time = new SimTime();
  const clock = new SimClock({ time, nowMs: () => time.nowMs }).port((run) => run());
  const pass = async (ms: number): Promise<void> => {
    const endMs = time.nowMs + ms;
    time.at(endMs, () => {});
    while (time.step(endMs)) await Promise.resolve();
  };
  return { clock, pass };
}

interface Scene {
  /** The calls are named by their number, and have these times from now. */
  readonly times: readonly number[];
  readonly tried: Tried;
  readonly isWatched?: boolean;
  /** The time from now at which the delay key of a call expires. */
  readonly expiryOf?: (number: number) => number;
}

/** Runs the kind runner of a leader for this time, and returns the number of its tries. */
async function triesIn(ms: number, { times, tried, isWatched = true, expiryOf }: Scene) {
  const { clock, pass } = simulatedClock();
  const keys = times.map((after, number) => {
    const place = {
      kind: "bell",
      id: "a",
      type: "alarm",
      name: String(number).padStart(5, "0"),
    } as const;
    return indexKey(place, { at: clock.wallMs() + after, method: "ring", args: [] });
  });
  const view = {
    ...{ isLeader: true, leaderId: 1 },
    keys({ start, limit }: IndexPage) {
      const first = start.endsWith("\u0001") ? Number(start.slice(-6, -1)) + 1 : 0;
      return keys.slice(first, first + limit);
    },
    remainingMs: (key: string) =>
      expiryOf ? expiryOf(Number(key.slice(-5))) - clock.monotonicMs() : null,
  };
  const replica = () => ({ ...view, nowMs: clock.wallMs() }) as ReplicaView;
  let count = 0;
  const kindRunner = new KindRunner({
    ...{ name: "due.call", kind: { name: "bell" } as AnyKind, clock },
    timeOfDay: { nowMs: () => clock.wallMs(), isAwaited: () => false },
    shard: { group: 0, replica, fetchKeys: null },
    tries: { run: async () => (count++, tried) },
    log: { waiting: (_kind, error) => assert.unreachable(String(error)) },
  });
  clock.every(tickMs, () => kindRunner.tick(replica(), isWatched));
  await pass(ms);
  return count;
}

const due = (count: number): number[] => Array<number>(count).fill(0);

test("a call that an outage postpones is tried about once a second", async () => {
  const count = await triesIn(20_000, { times: due(1), tried: "postponed" });
  assert.ok(count >= 9 && count <= 20, `${count} tries`);
});

test("10,000 calls that cannot run are tried again, but keep no node busy", async () => {
  assert.is(await triesIn(30_000, { times: due(10_000), tried: "postponed" }), 20_000);
  assert.is(await triesIn(30_000, { times: due(10_000), tried: "left", isWatched: false }), 20_000);
});

test("after an outage, the kind runner does not wait for one delay key after the other", async () => {
  const times = Array.from({ length: 500 }, (_, number) => 40 * number - 60_000);
  const expiryOf = (number: number): number => tickMs + 40 * number;
  assert.is(await triesIn(1_100, { times, tried: "ended", expiryOf }), 500);
});

test("the log has ten errors in ten seconds, and then the number of the others", async () => {
  const [{ clock, pass }, lines] = [simulatedClock(), [] as string[]];
  const log = new RunnerLog(clock, (line) => lines.push(line));
  for (let number = 0; number < 10_000; number++) log.failed("a try", number);
  await pass(10_000);
  log.tick();
  log.failed("a later try", "broken");
  assert.equal(lines.slice(9), [
    "a try: 9",
    "9990 further errors of pending calls are not in the log; the console shows them",
    "a later try: broken",
  ]);
});

test("the log says once a minute why calls are more than a minute late", async () => {
  const [{ clock, pass }, lines] = [simulatedClock(), [] as string[]];
  const log = new RunnerLog(clock, (line) => lines.push(line));
  for (let lateMs = 0; lateMs < 150_000; lateMs += 1_000) {
    log.waiting("bell", new KvError("no_space", "the disk is full"), lateMs);
    await pass(1_000);
  }
  const line = "the pending calls of bell wait because of an error: no_space: the disk is full";
  assert.equal(lines, [line, line]);
});

test.run();
