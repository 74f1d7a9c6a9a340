/** The simulation of deadlines still finds the planted bug of each rule. */

import { test } from "uvu";
import { testSample } from "./planted-sample.ts";

testSample("deadlines");

test.run();
