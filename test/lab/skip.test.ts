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

test("a skip rejects a wrong time", () =>
  simulate(options, async (lab) => {
    assert.match(String(await lab.skip("3651d").catch(String)), "at most 3650d");
    assert.match(String(await lab.skip("-1d").catch(String)), "cannot go back");
    assert.match(String(await lab.skip("a month").catch(String)), "text such as");
    assert.is(lab.now, 0);
  }));

test.run();
