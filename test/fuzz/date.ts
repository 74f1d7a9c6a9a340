/** Dates of deadlines: a date is accepted exactly if the calendar has it, and no text gives a date that a row cannot store. */

import { Buffer } from "node:buffer";
import * as assert from "uvu/assert";
import { dateMsMax, dateMsMin } from "../../server/state/commands/dates.ts";
import { dateText, parseDate } from "../../server/store/format/deadline.ts";
import { mutate } from "./mutation.ts";
import type { Tape } from "./tape.ts";

const two = (number: number): string => String(number).padStart(2, "0");

export function checkDate(tape: Tape): void {
  const year = tape.pick([1969, 1999, 2000, 2027, 2028, 2100, 9999]);
  const [month, day] = [tape.below(14), tape.pick([0, 1, 28, 29, 30, 31, 32])];
  const [hour, minute, zone] = [tape.below(24), tape.below(62), tape.below(27) - 12];
  const offset = `${zone < 0 ? "-" : "+"}${two(Math.abs(zone))}:00`;
  const text = `${year}-${two(month)}-${two(day)}T${two(hour)}:${two(minute)}${offset}`;
  const exists =
    new Date(Date.UTC(year, month - 1, day)).getUTCMonth() === month - 1 && minute < 60;
  const ms = Date.UTC(year, month - 1, day, hour - zone, minute);
  if (exists && ms >= dateMsMin && ms <= dateMsMax) assert.is(parseDate(text), ms, text);
  else assert.type(parseDate(text), "object", text);

  const damaged = Buffer.from(mutate(Buffer.from(tape.pick([text, String(ms)])), tape)).toString();
  const date = parseDate(damaged);
  if (typeof date !== "number") return;
  assert.equal([parseDate(date), parseDate(dateText(date))], [date, date], damaged);
}
