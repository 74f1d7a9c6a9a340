/** Dates with wrong characters: the client and the nodes accept a text only as the same instant. */

import * as assert from "uvu/assert";
import { dateMsOf } from "../../client/values/date.ts";
import { KvError } from "../../client/values/error.ts";
import { parseDate } from "../../server/store/format/deadline.ts";
import type { Tape } from "./tape.ts";

const samples = ["2100-02-28T23:59:50.123Z", "2000-01-01T00:00-01:30", "9999-12-31T20:00:00+00:00"];
const characters = "0123456789-+:.TZ ";

export function checkClientDate(tape: Tape): void {
  let text = samples[tape.below(samples.length)] ?? "";
  for (let changes = tape.below(4); changes > 0; changes--) {
    const at = tape.below(text.length);
    text =
      text.slice(0, at) + characters.charAt(tape.below(characters.length + 1)) + text.slice(at + 1);
  }
  let ms: number;
  try {
    ms = dateMsOf(text);
  } catch (error) {
    return assert.ok(KvError.is(error, "bad_request") && !samples.includes(text), text);
  }
  assert.is(ms, parseDate(text), text);
}
