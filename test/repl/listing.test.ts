/** `list` at the prompt prints all rows, however many there are. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { LineExecutor } from "../../repl/line-executor.ts";
import { runPipe } from "../../repl/repl.ts";
import { PromptStore } from "./prompt-store.ts";

const rowsInAll = 2_500;
const keyOf = (at: number): string => `k${String(at).padStart(4, "0")}`;
const keys = Array.from({ length: rowsInAll }, (_, at) => keyOf(at));

async function filled(): Promise<PromptStore> {
  const store = new PromptStore();
  for (const key of keys) await store.put(key, new TextEncoder().encode("v"), {});
  return store;
}

/** What a script reads that has written these lines into the prompt. */
async function piped(store: PromptStore, lines: string): Promise<string[]> {
  const written: string[] = [];
  const output = {
    write: (text: string) => written.push(text) > 0,
    on: () => output,
    once: () => output,
    off: () => output,
  };
  const input = (async function* () {
    yield new TextEncoder().encode(lines);
  })();
  await runPipe({ store, input, output: output as never });
  return written.join("").trimEnd().split("\n");
}

test("a table has every row below one header, and the remark counts them all", async () => {
  const lines = await piped(await filled(), ".mode table\nlist\n");
  const [mode, header, rule, ...rows] = lines;
  assert.is(mode, "mode table");
  assert.match(String(header), /^key +value +revision/);
  assert.match(String(rule), /^-+ /);
  assert.is(rows.pop(), `(${rowsInAll} keys)`);
  assert.equal(
    rows.map((row) => row.split(" ")[0]),
    keys,
  );
});

test("so does the text", async () => {
  const rows = await piped(await filled(), "list\n");
  assert.is(rows.pop(), `(${rowsInAll} keys)`);
  assert.equal(
    rows,
    keys.map((key) => `${key} = v`),
  );
});

test("a limit holds over several pages, and the remark says how to continue", async () => {
  const rows = await piped(await filled(), "list --limit 1500 --keys-only\n");
  assert.is(rows.pop(), `(1500 keys; continue with --after ${keyOf(1_499)})`);
  assert.equal(rows, keys.slice(0, 1_500));
});

test("each page is printed before the next is read, and an interruption ends the listing", async () => {
  const store = await filled();
  const interruption = new AbortController();
  let pages = 0;
  const { text } = await new LineExecutor(store).execute("list", {
    columns: null,
    signal: interruption.signal,
    print: async () => {
      pages++;
      interruption.abort();
    },
  });
  assert.match(String(text), /^error: interrupted/);
  await new Promise((resolve) => setImmediate(resolve));
  assert.is(pages, 1);
  assert.ok(store.calls.filter((call) => call.startsWith("list")).length <= 2);
});

test.run();
