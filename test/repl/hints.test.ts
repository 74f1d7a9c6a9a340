/** A user with the habits of Redis follows the hints of the prompt. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { LineExecutor } from "../../repl/line-executor.ts";
import { equivalentLines } from "../../repl/parse/misspellings.ts";
import { parseLine } from "../../repl/parse/parser.ts";
import { PromptStore } from "./prompt-store.ts";

function newPrompt() {
  const executor = new LineExecutor(new PromptStore(), () => 0);
  const run = (line: string) => executor.execute(line, { columns: null });
  return { run, say: async (line: string) => (await run(line)).text ?? "" };
}

test("ttl shows a time to live, a date, a lease, or that there is no deadline", async () => {
  const { say } = newPrompt();
  assert.is(await say("ttl k"), await say("get k"));
  const lease = /\d+/.exec(await say("lease grant 1m"))?.[0];
  for (const [flags, text] of [
    ["", /^does not expire$/],
    ["--expires-at 2100-01-31T12:00Z", /^expires in .*, at 2100-01-31T12:00:00.000Z$/],
    [`--lease ${lease}`, new RegExp(`^expires with lease ${lease}$`)],
    ["--ttl 30s", /^expires in 30 ?s$/],
  ] as const) {
    await say(`put k v ${flags}`);
    assert.match(await say("ttl k"), text);
  }
  await say(".mode json");
  assert.is(await say("ttl k"), '{"key":"k","ttlMs":30000}');
});

test("each example in a hint is a valid line", async () => {
  const { say } = newPrompt();
  for (const [word, line] of equivalentLines) {
    assert.match(await say(`${word.toUpperCase()} k`), `for example: ${line})`);
    const parsed = parseLine(line);
    assert.ok(parsed.ok && parsed.warning === undefined, line);
  }
});

test("the hints for commands of Redis do what these commands do", async () => {
  const { say } = newPrompt();
  const follow = async (line: string) =>
    say(/for example: (.*)\)$/.exec(await say(line))?.[1] ?? "");
  assert.is(await follow("decr n"), "-1");
  await follow("hset h f v");
  assert.is(await follow("hget h f"), "Ada");
  assert.match(await follow("keys *"), "(1 key)");
  await follow("hdel h f");
  assert.is(await follow("hgetall h"), "(0 keys)");
  for (const word of ["sadd", "zadd", "psetex"]) await follow(word);
  await follow("pexpire code 5");
  assert.match(await say("ttl code"), "expires in");
  await follow("expireat code 5");
  assert.match(await say("ttl code"), "2100");
  assert.match(await say("list"), "(4 keys)");
  await follow("flushdb");
  assert.is(await say("list"), "(0 keys)");
  assert.match(await say("lpush q a"), "job add");
  assert.match(await say("unlink k"), "did you mean del?");
  assert.match(await say("ping"), "did you mean status?");
  for (const word of ["zcount", "lset", "hlen", "eval"])
    assert.not.match(await say(word), "did you");
});

test("an empty list for a pattern names a line that lists the keys", async () => {
  const { run, say } = newPrompt();
  await say("put 'a b:1' v");
  for (const line of ["list *", "list a*", "list 'a b:*'"]) {
    const { text, warning = "" } = await run(line);
    assert.is(text, "(0 keys)");
    assert.match(await say(warning.split("try: ")[1] ?? ""), "(1 key)");
  }
  await say("put *1 v");
  for (const line of ["list *", "list b"]) assert.is((await run(line)).warning, undefined);
});

test("the hint for JSON without quotes has the whole value", async () => {
  const { say } = newPrompt();
  for (const value of ['{"a": 1}', '["a", {"b": "} c"}]', '[1, {"a": 2}]', '{"a":1}']) {
    const hint = /around it: (.*)\)$/.exec(await say(`put j ${value} --ttl 1m`))?.[1];
    await say(`put j ${hint}`);
    assert.is(await say("get j"), value);
  }
  assert.match(await say('put j {"a": 1'), /around it\)$/);
});

test("an option of SET gets the flag that does the same", async () => {
  const { say } = newPrompt();
  for (const option of ["NX", "XX", "EX 60", "px 500", "EXAT 5", "PXAT 5", "KEEPTTL"]) {
    const flag = /use a flag such as (.*)\)$/.exec(await say(`put a 1 ${option}`))?.[1];
    await say(`put a '${option}' ${flag}`);
    assert.is(await say("get a"), option);
  }
  assert.not.match(await say("get a EX"), "--ttl");
});

test("lines that are pasted from a shell or a document get a hint, and comments are skipped", async () => {
  const { run, say } = newPrompt();
  assert.match(await say("kv get n"), "leave out kv");
  assert.match(await say("./kv get n"), "leave out ./kv");
  assert.equal(await run("  # it's a comment"), await run(""));
  for (const line of ["put s “two words”", "get ‘a b’", "txn {“then”: []}"])
    assert.match(await say(line), `straight quotes " and '`);
  await say("put #key “word”");
  assert.is(await say("get #key"), "“word”");
});

test.run();
