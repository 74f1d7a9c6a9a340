/** `use` at the prompt. */

import { PassThrough, Readable } from "node:stream";
import { text as textOf } from "node:stream/consumers";
import { test } from "uvu";
import * as assert from "uvu/assert";
import type { PromptKeyspaces } from "../../repl/execute/keyspace.ts";
import { completer } from "../../repl/terminal/completion.ts";
import { LineExecutor } from "../../repl/line-executor.ts";
import { runPipe } from "../../repl/repl.ts";
import { PromptStore } from "./prompt-store.ts";

function promptWithMail(isFirst = false) {
  const [plain, mail] = [new PromptStore(), { name: "mail", store: new PromptStore() }];
  const open: PromptKeyspaces["open"] = async (name) =>
    name === "mail"
      ? { ok: true, ...mail }
      : { ok: false, code: "no_keyspace", detail: `no ${name}` };
  const executor = new LineExecutor(plain, undefined, isFirst ? { first: mail, open } : { open });
  const run = async (...lines: string[]): Promise<(string | null)[]> => {
    const texts: (string | null)[] = [];
    for (const line of lines) texts.push((await executor.execute(line, { columns: null })).text);
    return texts;
  };
  const keys = (): string[][] => [plain, mail.store].map(({ rows }) => [...rows.keys()]);
  return { executor, run, keys, open, plain, mail: mail.store };
}

test("use changes the keyspace of later commands, and the prompt shows it", async () => {
  const { executor, run, keys } = promptWithMail();
  const shown = (): string => executor.keyspace.shownIn("kv[1 leader]> ");
  assert.equal(await run("use", "use mail", "use"), [
    "keyspace default",
    "keyspace mail",
    "keyspace mail",
  ]);
  assert.is(shown(), "kv[1 leader] mail> ");
  await run(
    "put a 1",
    "txn {",
    '"then": [{"op": "put", "key": "b", "value": ""}]}',
    "use default",
    "put c 1",
  );
  assert.is(shown(), "kv[1 leader]> ");
  assert.equal(keys(), [["c"], ["a", "b"]]);
});

test("an unknown name is one line, and the keyspace stays", async () => {
  const { executor, run, keys } = promptWithMail(true);
  const { text, failure } = await executor.execute("use male", { columns: null });
  assert.equal([text, failure], ["error: no male", "no_keyspace"]);
  assert.match(String(await run("use default now")), /use takes one argument/);
  await run("put a 1");
  assert.equal(keys(), [[], ["a"]]);
  assert.equal(await run(".mode json", "use"), ["mode json", '{"keyspace":"mail"}']);
});

test("a pipe executes no line after a `use` that has failed", async () => {
  for (const failing of ["use male", "use mail now", 'use "mail', "txn {\nuse mail\n"]) {
    const { keys, open, plain } = promptWithMail();
    const input = Readable.from([
      Buffer.from(`.bail off\nput a 1\nwrong\nput b 1\n${failing}\nput c 1\nput d 1`),
    ]);
    const output = new PassThrough();
    assert.is(await runPipe({ store: plain, keyspaces: { open }, input, output }), "end");
    assert.equal(keys(), [["a", "b"], []], failing);
    assert.match(
      await textOf(output.end()),
      /\nno further line is executed, because this one has failed\n$/,
    );
  }
});

test("compact concerns the keyspace", async () => {
  const { run, plain } = promptWithMail(true);
  const wrong = () => Promise.reject(new Error("default was asked"));
  Object.assign(plain, { send: wrong, compact: wrong });
  assert.equal(await run("compact"), await promptWithMail().run("compact"));
});

test("commands about the cluster do not go to the keyspace", async () => {
  const { run, mail } = promptWithMail(true);
  const wrong = () => Promise.reject(new Error("the keyspace was asked"));
  Object.assign(mail, { send: wrong, status: wrong });
  const lines = ["status", "member list"];
  assert.equal(await run(...lines), await promptWithMail().run(...lines));
});

test("Tab completes the names that the cluster lists", async () => {
  const { executor, plain } = promptWithMail(true);
  const complete = completer(plain, undefined, (signal) => executor.keyspace.names(signal));
  const answer = { ok: true, bytes: Buffer.from('{"keyspaces":[{"name":"mail"}]}') };
  Object.assign(plain, { send: async () => answer });
  assert.equal((await complete("use "))?.candidates, ["default", "mail"]);
  assert.is((await complete("use m"))?.text, "mail ");
  answer.ok = false;
  assert.equal((await complete("use "))?.candidates, ["default"]);
});

test.run();
