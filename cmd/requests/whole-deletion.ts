/**
 * `kv delrange ""` deletes all keys, and so does `kv delrange "$PREFIX"` if the variable is not set. Scripts may rely on it,
 * so the command still deletes. But it asks first at a terminal, and prints a warning anywhere else.
 */

import { exitCodes, StartError } from "../../node/process/exit.ts";
import { printStderr } from "../../node/process/output.ts";
import { deletesByEmptyPrefix } from "../../repl/execute/empty-prefix.ts";
import type { DeclaredQuestion } from "../../repl/parse/declared-words.ts";

/** Throws a `StartError` if the user does not agree. */
export async function confirmWholeDeletion(
  question: DeclaredQuestion,
  keyspace: string,
): Promise<void> {
  if (!deletesByEmptyPrefix(question)) return;
  const { limit } = question.values;
  const fact = `an empty prefix selects all keys of the keyspace ${keyspace}`;
  if (!process.stdin.isTTY || !process.stderr.isTTY) {
    return printStderr(`kv: warning: ${fact}; if you mean that, use kv delrange --all`);
  }
  const which = typeof limit === "number" ? `the first ${limit}` : "them all";
  const answer = await lineAfter(`kv: ${fact}. Delete ${which}? [y/N] `);
  if (/^y(?:es)?$/i.test(answer.trim())) return;
  const advice = "give a prefix, or use --all to delete all keys without this question";
  throw new StartError(`nothing was deleted; ${advice}`, exitCodes.refused);
}

/** Empty if the input ends first. */
async function lineAfter(question: string): Promise<string> {
  const { createInterface } = await import("node:readline");
  process.stderr.write(question);
  for await (const line of createInterface({ input: process.stdin, terminal: false })) return line;
  return "";
}
