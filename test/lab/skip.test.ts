/** `lab.skip`: days pass in a moment, and everything falls due in order. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { simulate } from "../../lab/simulate.ts";
import { runStory } from "../../lab/story-run.ts";
import { dailyAlarm, diary, skipStories } from "./skip-stories.ts";

const options = { objects: [diary], seeds: 1 };

for (const [name, story] of Object.entries(skipStories)) {
  test(name, () => simulate(options, story));
  test(`${name}, on shards`, () =>
    simulate({ ...options, nodes: 4, keyspace: { shards: 2 } }, story));
}

test("a seed gives the same run with skips again", async () => {
  const play = (seed: number) =>
    runStory({ seed, nodeCount: 3, kinds: [diary] as never }, dailyAlarm);
  const [first, again, other] = [await play(7), await play(7), await play(8)];
  assert.is(first.failure, null);
  assert.equal(again, first);
  assert.is.not(other.hash, first.hash);
});

test("a skip stops at the date of a key, also beside a wrong clock", () =>
  simulate(options, async (lab) => {
    const expiresAt = Date.now() + 86_400_000;
    const { revision } = await lab.kv.put("dated", "1", { expiresAt });
    lab.leader.shiftClock(3_600_000);
    const skip = lab.skip("2d");
    for await (const { type } of lab.kv.watch({ prefix: "dated", since: revision })) {
      const lateMs = Date.now() - expiresAt;
      assert.is(type, "expire");
      assert.ok(lateMs >= 0 && lateMs < 1_000, `${lateMs} ms late`);
      break;
    }
    await skip;
  }));

test("a skip rejects a wrong time", () =>
  simulate(options, async (lab) => {
    assert.match(String(await lab.skip("3651d").catch(String)), "at most 3650d");
    assert.match(String(await lab.skip("-1d").catch(String)), "cannot go back");
    assert.match(String(await lab.skip("a month").catch(String)), "text such as");
    assert.is(lab.now, 0);
  }));

test.run();
