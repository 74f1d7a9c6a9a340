/** The answers of `token` at the prompt and in a shell. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { ask } from "../../repl/execute/question.ts";
import { executeLine } from "../../repl/execute/execute.ts";
import { parseLine } from "../../repl/parse/parser.ts";
import { PromptStore } from "./prompt-store.ts";

test("a token is also revoked by its text, which is not repeated", async () => {
  const store = new PromptStore();
  const made = await store.tokens.create({ name: "shop", rights: { admin: true } });
  if (!made.ok || made.text === null) throw new Error("the store makes tokens");
  const parsed = parseLine(`token revoke ${made.text}`);
  assert.ok(parsed.ok && parsed.command?.name === "declared");
  const answer = await ask(store, parsed.command);
  assert.ok(answer.ok);
  assert.is(store.tokenTable.count, 0);
  assert.not.match(JSON.stringify(answer), made.text.slice(16));
});

test("a second token of a name tells how to revoke only the first", async () => {
  const store = new PromptStore();
  const made = { id: "a".repeat(12), sha256: "a".repeat(64) };
  await store.tokens.create({ name: "mail", rights: { admin: true }, made });
  const options = { columns: null };
  const { warning = "" } = await executeLine(store, "token create mail --admin", options);
  assert.match(warning, /: kv token revoke a{12}$/);
  const revoked = await executeLine(store, "token revoke mail", options);
  assert.match(revoked.warning ?? "", "all 2 tokens with this name");
});

test.run();
