/** Jobs with a single attempt, through many kills of the leader. */

import { test } from "uvu";
import { assertJobsRunThroughKills } from "./job-leader-kills.ts";
import { scopedTest } from "../../../../e2e/scope.ts";

scopedTest("50 kills of the leader leave no job unrun", (scope) =>
  assertJobsRunThroughKills(scope, 50),
);

test.run();
