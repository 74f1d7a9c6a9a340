/** The answers of `token` at the prompt and in a shell. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { ask } from "../../repl/execute/execute.ts";
import { parseLine } from "../../repl/parse/parser.ts";
import { MemoryStore } from "./memory-store.ts";

test("a token is also revoked by its text, which is not repeated", async () => {
  const store = new MemoryStore();
  const made = await store.tokens.create({ name: "shop", rights: { admin: true } });
  if (!made.ok || made.text === null) throw new Error("the store makes tokens");
  const parsed = parseLine(`token revoke ${made.text}`);
  assert.ok(parsed.ok && parsed.command?.name === "declared");
  const answer = await ask(store, parsed.command);
  assert.ok(answer.ok);
  assert.is(store.tokenTable.count, 0);
  assert.not.match(JSON.stringify(answer), made.text.slice(16));
});

test.run();
