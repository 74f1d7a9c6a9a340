/** Each runtime treats a terminal in its own way. `first-minute.test.ts` has the executable, which runs on Bun. */

import { test } from "uvu";
import { jobControlScenario } from "../../../../e2e/shell-session.ts";

for (const form of ["node", "deno"] as const) jobControlScenario(form);

test.run();
