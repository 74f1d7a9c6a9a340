/** The simulators of clusters with keyspaces still find a sample of their planted bugs. */

import { test } from "uvu";
import { testSample } from "./planted-sample.ts";

testSample("groups");

test.run();
