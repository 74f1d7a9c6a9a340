/** The phrases of status codes. */

import { STATUS_CODES } from "node:http";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { reasonPhrase } from "../../../server/api/http/reason-phrase.ts";

test("each status has the phrase of the runtime, or its new name", () => {
  const phrases = new Map(Object.entries(STATUS_CODES));
  phrases.set("413", "Content Too Large").set("422", "Unprocessable Content");
  for (let status = 100; status < 600; status++) {
    assert.is(reasonPhrase(status), phrases.get(String(status)) ?? "Unknown");
  }
});

test.run();
