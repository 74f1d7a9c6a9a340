/** Values for series as lines of any text: all of them get into the log as they were read, or none. */

import * as assert from "uvu/assert";
import {
  decodeSeriesCommand,
  encodeSeriesCommand,
} from "../../server/domains/series/state/series-codec.ts";
import { client } from "../server/asker.ts";
import { seriesValuesInText } from "../../server/domains/series/routes/series-body.ts";
import type { Tape } from "./tape.ts";

const names = [
  "a",
  "*visits",
  "cpu/web1",
  "ä€\u{1f600}",
  "\0",
  "*",
  "**",
  "x".repeat(201),
  "__proto__",
];
const numbers = [
  "1",
  "0.5",
  "-3e2",
  ".5",
  "5.",
  "1e99",
  "1e400",
  "-0",
  "1735689600",
  "+7",
  "x",
  "0x1",
  "1_0",
];
const ends = ["\n", "\r\n", "\n\n", " ", "\t", ""];

function drawLine(tape: Tape): string {
  const count = tape.once(4) ? tape.below(8) : 1 + tape.below(2);
  const words = Array.from({ length: count }, () => tape.pick(numbers));
  return [tape.pick(names), ...words].join(tape.once(8) ? "\t " : " ") + tape.pick(ends);
}

export async function checkSeriesLines(tape: Tape): Promise<void> {
  const body = Array.from({ length: tape.below(5) }, () => drawLine(tape)).join("");
  const { ask, store } = client();
  store.timeMs = 1_735_689_600_000;
  const headers = { "content-type": "text/plain" };
  const { status, json, text } = await ask("POST", "/v1/series", { headers, body });
  if (status !== 200) {
    assert.is(status, 400, text);
    assert.equal([json["outcome"], store.writes, store.rows.size], ["not_applied", 0, 0]);
    return;
  }
  const read = seriesValuesInText(body);
  assert.ok(read.ok && json["added"] === read.value.length, "every line is a value");
  const values = read.ok ? read.value : [];
  const command = { op: "add", nowMs: store.timeMs, values } as const;
  assert.equal(decodeSeriesCommand(encodeSeriesCommand(command)), command);
  const { json: found } = await ask("GET", "/v1/series?prefix=&from=-1s&points=1");
  const stored = Object.keys(found["series"] as object);
  assert.equal(new Set(stored), new Set(values.map(({ name }) => name)));
}
