/** Counters, ranges and transactions at the prompt; a transaction may take several lines. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { rangeRowsMax } from "../../server/state/commands/transaction.ts";
import { LineExecutor } from "../../repl/line-executor.ts";
import { PromptStore } from "./prompt-store.ts";

/** For no terminal, and for nobody who gives up. */
const plain = { columns: null };

async function run(
  lines: readonly string[],
  store = new PromptStore(),
): Promise<(string | null)[]> {
  const executor = new LineExecutor(store);
  const texts: (string | null)[] = [];
  for (const line of lines) texts.push((await executor.execute(line, plain)).text);
  texts.push((await executor.end(plain)).text);
  return texts;
}

test("incr counts by one or by so many", async () => {
  assert.equal(await run(["incr c", "incr c 5", "incr c -7"]), ["1", "6", "-1", null]);
  const [odd, many] = await run(["incr c x", "incr c 1 2"]);
  assert.match(String(odd), /^error: .*64-bit integer at column 8/);
  assert.match(String(many), /incr takes 2 arguments/);
});

test("delrange deletes what begins so, and needs a prefix", async () => {
  const texts = await run(["put a/1 x", "put a/2 x", "put b x", "delrange a/", "list", "delrange"]);
  assert.equal(texts.slice(3, 5), ["deleted 2, revision 5", "b = x\n(1 key)"]);
  assert.match(String(texts[5]), /needs a prefix/);
});

test("delrange deletes more keys than one transaction can, unless a limit is given", async () => {
  const store = new PromptStore();
  // No step counts as slow, however busy the machine is.
  store.signalAfter = () => new AbortController().signal;
  for (let at = 0; at < 2 * rangeRowsMax; at++) store.set(`a/${at}`, new Uint8Array());
  const [some, all] = await run(["delrange a/ --limit 5", "delrange a/"], store);
  assert.equal([some, all], ["deleted 5, revision 20002", "deleted 19995, revision 20005"]);
  assert.is(store.rows.size, 0);
});

test("a transaction on one line runs at once", async () => {
  const [text] = await run([
    'txn {"then": [{"op": "put", "key": "k", "value": "a { b"}, {"op": "get", "key": "k"}]}',
  ]);
  assert.is(text, "then, revision 2\nput\na { b");
});

test("a transaction goes on over lines until its braces are closed", async () => {
  const lines = [
    "txn",
    '{"if": [{"key": "k", "exists": true}],',
    ' "else": [{"op": "incr",',
    ' "key": "}"}]}',
    "get }",
  ];
  assert.equal(await run(lines), [null, null, null, "else, revision 2\n1", "1", null]);
});

test("an empty line and the end of the input end a transaction that is not whole", async () => {
  const store = new PromptStore();
  const [, cut, next] = await run(['txn {"then": [', "", "put k v"], store);
  assert.match(String(cut), /^error: this is not JSON/);
  assert.is(next, "created, revision 2");
  assert.match(String((await run(['txn {"then":'])).at(-1)), /^error: this is not JSON/);
});

test("what is wrong in a transaction is named, and nothing is done", async () => {
  const store = new PromptStore();
  const [unknown, word] = await run(['txn {"then": [{"op": "fly"}]}', "txn fly"], store);
  assert.match(String(unknown), /`then\[0\]\.op` is "[^"]*"; use one of put, get/);
  assert.match(String(word), /^error: this is not JSON/);
  assert.is(store.rows.size, 0);
});

test("a dropped transaction is forgotten", async () => {
  const executor = new LineExecutor(new PromptStore());
  await executor.execute("txn {", plain);
  assert.is(executor.isOpen, true);
  assert.is(executor.drop(), true);
  assert.is((await executor.execute("get k", plain)).text, "not found");
  assert.is(executor.drop(), false);
});

test("a date that has passed only on the local clock is not reported as a deletion", async () => {
  const store = Object.assign(new PromptStore(), { wallMs: () => Infinity });
  const executor = new LineExecutor(store, () => 0);
  const said = await executor.execute("put a 1 --expires-at 2100-01-31T12:00Z", { columns: null });
  assert.is(said.text, "created, revision 2");
});

test.run();
