/** The example services keep their promises while leaders lose their power. */

import { test } from "uvu";
import { simulate } from "../../lab/simulate.ts";
import { kinds, stories } from "./service-stories.ts";

for (const [name, story] of Object.entries(stories)) {
  test(`${name} with killed leaders`, () => simulate({ objects: kinds, seeds: 5 }, story));
}

test.run();
