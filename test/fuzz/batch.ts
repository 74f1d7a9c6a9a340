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

const optionNames = [
  "ttl",
  "expiresAt",
  "lease",
  "contentType",
  "ifMatch",
  "ifNoneMatch",
  "by",
  "min",
  "x",
];

/** An item of `/v1/batch/calls`, on one of few keys. */
function drawCall(tape: Tape): unknown {
  const key = tape.once(16) ? tape.pick(keys) : `k${tape.below(4)}`;
  const option = tape.once(4)
    ? tape.pick([tape.edge(), "*", "5s", "keep", "2100-01-31T12:00Z", null, {}])
    : 1 + tape.below(3);
  const options = tape.once(3) ? [{ [tape.pick(optionNames)]: option }] : [];
  const operation = { op: tape.pick(["delete", "incr", "get", "range"]), key };
  return tape.pick([
    ["put", key, tape.below(6), ...options],
    ["delete", key, ...options],
    ["incr", key, ...options],
    ["txn", tape.once(16) ? option : { then: [operation] }],
  ]);
}

/** Mostly a line with items and as many bytes of values as it names. */
function drawBody(tape: Tape, draw: (tape: Tape) => unknown): Buffer {
  if (tape.once(8)) return Buffer.from(tape.pick(texts) + tape.pick(texts) + tape.pick(texts));
  const items = Array.from({ length: tape.below(tape.once(16) ? 200 : 8) }, () => draw(tape));
  const named = items.map((item) => Number((item as unknown[])[2]) || 0).reduce((a, b) => a + b, 0);
  const sent = Math.min(named, 2_000) + (tape.once(16) ? 1 : 0);
  return Buffer.concat([Buffer.from(`${JSON.stringify(items)}\n`), tape.bytes(sent)]);
}

/** The first line, which may begin with a byte order mark, and what follows it. */
function halves(body: Buffer): [line: unknown, values: Buffer] {
  const end = body.indexOf("\n");
  return [JSON.parse(new TextDecoder().decode(body.subarray(0, end))), body.subarray(end + 1)];
}

type Item =
  | readonly ["put", string, number]
  | readonly ["delete" | "incr", string]
  | readonly ["txn", { readonly then?: readonly { readonly op: string; readonly key: string }[] }];

/** Notes the effect of an item that has not failed. */
function expect(expected: Map<string, string>, item: Item, answer: unknown[], value: string): void {
  const { op, key = "" } =
    item[0] === "txn" ? (item[1].then?.[0] ?? {}) : { op: item[0], key: item[1] };
  const sum = item[0] === "txn" ? (answer[2] as { value: number }[])[0]?.value : answer[1];
  if (op === "put") expected.set(key, value);
  if (op === "delete") expected.delete(key);
  if (op === "incr") expected.set(key, String(sum));
}

export async function checkBatch(tape: Tape): Promise<void> {
  const { ask, store } = client({
    onBug: (error) => {
      throw new Error("the application threw", { cause: error });
    },
  });
  const expected = new Map<string, string>();
  for (let count = 1 + tape.below(4); count > 0; count--) {
    const [path, draw] = tape.once(2) ? ["/v1/batch", drawItem] : ["/v1/batch/calls", drawCall];
    const body = drawBody(tape, draw);
    const writes = store.writes;
    const { status, json, text } = await ask("POST", path, { body: new Uint8Array(body) });
    if (status !== 200) {
      assert.ok([400, 413, 414].includes(status), `${status}: ${text}`);
      assert.equal([json["outcome"], store.writes], ["not_applied", writes]);
      continue;
    }
    const [line, sent] = halves(body) as [Item[], Buffer];
    const [answers] = halves(Buffer.from(text)) as [unknown[], Buffer];
    assert.is(answers.length, line.length);
    let values = sent;
    for (const [at, item] of line.entries()) {
      const bytes = item[0] === "put" ? item[2] : 0;
      const answer = answers[at];
      if (Array.isArray(answer))
        expect(expected, item, answer, values.toString("latin1", 0, bytes));
      values = values.subarray(bytes);
    }
    assert.is(values.byteLength, 0, "every byte belongs to a value");
  }
  const stored = [...store.rows.values()].map(({ key, value }): [string, string] => [
    key,
    Buffer.from(value).toString("latin1"),
  ]);
  assert.equal(new Map(stored), expected);
}
