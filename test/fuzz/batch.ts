/** Batches of any bytes: each is executed as its first line says, or refused, and then nothing was done. */

import * as assert from "uvu/assert";
import { keyBytesMax } from "../../server/state/commands/row.ts";
import { client } from "../server/asker.ts";
import type { Tape } from "./tape.ts";

const keys: readonly unknown[] = [
  "a",
  "b",
  "ä€\u{1f600}",
  "line\nfeed",
  "",
  "\0",
  "\ud800",
  "__proto__",
  "x".repeat(keyBytesMax),
  "€".repeat(keyBytesMax / 2),
  7,
  null,
  ["a"],
];

const texts = ["", "[", "]", "[]", "{}", "null", '["put","a",1', '[["put","a",1]]', "\n", "\ufeff"];

function drawItem(tape: Tape): unknown {
  const key = tape.once(8) ? tape.pick(keys) : `k${tape.below(200)}`;
  if (tape.once(4)) return ["delete", key];
  const bytes = tape.once(16) ? tape.edge() : tape.below(6);
  return tape.once(32) ? ["put", key, bytes, 0] : ["put", key, bytes];
}

/** Mostly a line with items and as many bytes of values as it names. */
function drawBody(tape: Tape): Buffer {
  if (tape.once(8)) return Buffer.from(tape.pick(texts) + tape.pick(texts) + tape.pick(texts));
  const items = Array.from({ length: tape.below(tape.once(16) ? 200 : 8) }, () => drawItem(tape));
  const named = items.map((item) => Number((item as unknown[])[2] ?? 0)).reduce((a, b) => a + b, 0);
  const sent = Math.min(named, 2_000) + (tape.once(16) ? 1 : 0);
  return Buffer.concat([Buffer.from(`${JSON.stringify(items)}\n`), tape.bytes(sent)]);
}

/** The first line and what follows it. */
function halves(body: Buffer): [line: unknown, values: Buffer] {
  const end = body.indexOf("\n");
  return [JSON.parse(body.toString("utf8", 0, end)), body.subarray(end + 1)];
}

export async function checkBatch(tape: Tape): Promise<void> {
  const { ask, store } = client({
    onBug: (error) => {
      throw new Error("the application threw", { cause: error });
    },
  });
  const expected = new Map<string, string>();
  for (let count = 1 + tape.below(4); count > 0; count--) {
    const body = drawBody(tape);
    const writes = store.writes;
    const { status, json, text } = await ask("POST", "/v1/batch", { body: new Uint8Array(body) });
    if (status !== 200) {
      assert.ok([400, 413, 414].includes(status), `${status}: ${text}`);
      assert.equal([json["outcome"], store.writes], ["not_applied", writes]);
      continue;
    }
    const [line, sent] = halves(body) as [[op: string, key: string, bytes?: number][], Buffer];
    let values = sent;
    for (const [op, key, bytes = 0] of line) {
      if (op === "put") expected.set(key, values.toString("latin1", 0, bytes));
      else expected.delete(key);
      values = values.subarray(bytes);
    }
    assert.is(values.byteLength, 0, "every byte belongs to a value");
    const [answers] = halves(Buffer.from(text));
    assert.is((answers as unknown[]).length, line.length);
  }
  const stored = [...store.rows.values()].map(({ key, value }): [string, string] => [
    key,
    Buffer.from(value).toString("latin1"),
  ]);
  assert.equal(new Map(stored), expected);
}
