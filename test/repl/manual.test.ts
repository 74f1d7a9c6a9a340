/** What the manual shows at the prompt is what the prompt says. */

import { test } from "uvu";
import { manualPages } from "../style/manual.ts";
import { assertPromptExamples } from "./manual-prompt.ts";

test("the manual's lines at the prompt get the answers that it shows", () =>
  assertPromptExamples(manualPages()));

test.run();
