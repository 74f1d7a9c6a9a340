/** A few seeds of the stories of the examples. `npm run sim -- examples --seeds 1-2000` runs more. */

import { simulate } from "kv/testing";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { exampleStories } from "./stories.ts";

for (const { name, options, tell, needs } of exampleStories) {
  test(`the promises of ${name} hold under faults`, async () => {
    const seen: string[] = [];
    await simulate({ ...options, seeds: 2 }, (lab) => tell(lab, (event) => seen.push(event)));
    assert.ok(seen.filter((event) => event === needs).length >= 4, String(seen));
  });
}

test.run();
