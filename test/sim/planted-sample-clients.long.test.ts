/** The simulators of the client library and the examples still find a sample of their planted bugs. */

import { test } from "uvu";
import { testSample } from "./planted-sample.ts";

testSample("clients");

test.run();
