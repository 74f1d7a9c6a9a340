/** Which flushes share a write. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { SimClock } from "../../../../lab/world/clock.ts";
import { SimTime } from "../../../../lab/world/time.ts";
import type { SubqueueName } from "../../../../server/replica/peers/fair-subqueues.ts";
import { SharedWrites } from "../../../../server/replica/peers/shared-writes.ts";

/** The subqueues in each write, and `|` at the end of each turn. Turns are 5 ms apart. */
function writesOf(...turns: SubqueueName[][]): string {
  const time = new SimTime();
  const clock = new SimClock({ time, nowMs: () => time.nowMs }).port((run) => run());
  const queued: SubqueueName[] = [];
  const told: string[] = [];
  const writes = new SharedWrites(clock, () => void told.push(queued.splice(0).join("+")));
  for (const subqueues of turns) {
    for (const subqueue of subqueues) {
      queued.push(subqueue);
      writes.queued(subqueue);
      writes.flush();
      writes.flush();
    }
    told.push("|");
    const endMs = time.nowMs + 5;
    while (time.step(endMs));
  }
  return told.join(" ");
}

test("a shard that is alone at work never waits", () => {
  assert.is(writesOf([1, 1], [2], [3]), "1 1 | 2 | 3 |");
});

test("the shards that follow another one in a turn share one write", () => {
  assert.is(writesOf([1, 2, 3, 3, 4], [5]), "1 | 2+3+3+4 5 |");
});

test("group 0 and the relay never wait, and take the waiting frames along", () => {
  assert.is(writesOf([1, 2, 0, 3, "relay", 4]), "1 2+0 3+relay | 4");
});

test.run();
