/** Jobs with a single attempt, through kills of the leader. `job-leader-kills.release.test.ts` has more kills. */

import { test } from "uvu";
import { assertJobsRunThroughKills } from "./job-leader-kills.ts";
import { scopedTest } from "../../../../e2e/scope.ts";

scopedTest("10 kills of the leader leave no job unrun", (scope) =>
  assertJobsRunThroughKills(scope, 10),
);

test.run();
