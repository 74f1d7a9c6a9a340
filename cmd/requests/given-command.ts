/** Makes a command of what a shell has given: words, flags, and a value or a transaction from a file or standard input. */

import type { FamilyUsage } from "../../repl/parse/family-usage.ts";
import { existsSync } from "node:fs";
import type { Failure } from "../../server/store/failure.ts";
import { defaultLimits } from "../../server/limits.ts";
import { valueBytesMax } from "../../server/state/commands/row.ts";
import { parseRequestJson } from "../../server/store/format/request-json.ts";
import { requestedTransactionOf } from "../../server/api/operations/requested-transaction.ts";
import {
  parseWords,
  withTransaction,
  type DeclaredQuestion,
  type ParsedWords,
} from "../../repl/parse/declared-words.ts";
import type { GivenFlags } from "../../repl/parse/word-arguments.ts";
import { TextInput } from "../../repl/parse/text-input.ts";
import { UsageError } from "../../node/process/exit.ts";
import { readInput, standardInputName, standardInput } from "../../node/process/input.ts";
import type { CommandWords } from "./child-command.ts";
import { printStderr } from "../../node/process/output.ts";

/** The flags and other options of a command line. */
interface ClientOptions {
  /** The flags that the prompt has too. */
  readonly flags: GivenFlags;
  /** The number of words after `--`; null if there is no `--`. */
  readonly wordsBehind: number | null;
  /** The file with the value. */
  readonly file: string | undefined;
}

export async function givenCommand(
  usage: FamilyUsage,
  words: readonly string[],
  options: ClientOptions,
): Promise<DeclaredQuestion> {
  const { name } = usage;
  if (name === "txn") return transactionCommand(usage, words, options);
  const before = wordsBeforeValue.get(name) ?? wordsBeforeValue.get(`${name} ${words[0]}`);
  const known = before === undefined ? words : await withValue(words, options, before);
  return questionIn(parseWords(usage, known, options.flags));
}

function questionIn(parsed: ParsedWords): DeclaredQuestion {
  if (!parsed.ok) throw new UsageError(`${parsed.detail}; ${parsed.advice}`);
  return parsed.command;
}

/** For each command that takes a value, the number of words between its first word and the value. */
const wordsBeforeValue = new Map([
  ["put", 1],
  ["append", 1],
  ["job add", 2],
  ["job schedule", 3],
  ["stream append", 2],
]);

/**
 * Adds the value after the key, or after the name of the queue, if it comes from a file or from standard input. A word after `--` is always
 * the value itself, even if it is a single dash.
 */
async function withValue(
  words: readonly string[],
  { file, wordsBehind }: ClientOptions,
  before: number,
): Promise<readonly (string | Uint8Array)[]> {
  const [value, ...more] = words.slice(before);
  if (words.length < before) return words;
  const isLiteral = wordsBehind !== null && words.length - wordsBehind <= 1;
  const isNamed = value === standardInputName && !isLiteral;
  if (file !== undefined && value !== undefined) {
    throw new UsageError("--file cannot be combined with a value; use one of them");
  }
  const isPiped = value === undefined && standardInput() === "pipe";
  const source = file ?? (isNamed || isPiped ? standardInputName : null);
  if (source === null) return words;
  const bytes = await readInput(source, { purpose: "a value", bytesMax: valueBytesMax });
  // A script that means a dash would otherwise store an empty value without a sign.
  if (isNamed && bytes.length === 0) printStderr(emptyInput);
  return [...words.slice(0, before), bytes, ...more];
}

const emptyInput =
  "kv: - stands for standard input, which is empty, so the value is empty; for a dash, write -- -";

async function transactionCommand(
  usage: FamilyUsage,
  [word]: readonly string[],
  { flags, file }: ClientOptions,
): Promise<DeclaredQuestion> {
  // A wrong flag is reported before standard input is read.
  const question = questionIn(parseWords(usage, [], flags));
  if (file !== undefined && word !== undefined) {
    throw new UsageError("--file cannot be combined with JSON or another file; use one of them");
  }
  const source = file ?? word ?? standardInputName;
  if (source === standardInputName && process.stdin.isTTY && word === undefined) {
    throw new UsageError("a transaction is missing; usage: kv txn FILE");
  }
  const isObject = word?.trimStart().startsWith("{") === true;
  // Other JSON is no transaction, and the message then says so. But it may be the name of a file.
  const isJson = isObject || (/^\s*[["]/.test(word ?? "") && !existsSync(word ?? ""));
  const bytesMax = defaultLimits.transactionBytesMax;
  const bytes = isJson
    ? Buffer.from(source)
    : new TextInput().push(await readInput(source, { purpose: "a transaction", bytesMax }));
  const shown = isJson ? "the argument" : source === standardInputName ? "standard input" : source;
  if (bytes.length === 0)
    throw new UsageError(`${shown} is empty; it must contain a transaction as JSON`);
  const json = parseRequestJson(bytes);
  const wrong = ({ detail }: Failure) => new UsageError(detail.replace("the body", shown));
  if (!json.ok) throw wrong(json);
  const read = requestedTransactionOf(json.value);
  if (!read.ok) throw wrong(read);
  return withTransaction(question, read.value);
}

/** Splits off the command after `--`. If required words are missing before `--`, it has no special meaning. */
export function cutCommand(
  words: readonly string[],
  wordsBehind: number | null,
  { name, commands }: FamilyUsage,
): { readonly own: readonly string[]; readonly command: CommandWords | null } {
  const action = commands.find((each) => each.name === `${name} ${words[0]}`);
  if (action?.withProgram === undefined || wordsBehind === null)
    return { own: words, command: null };
  const needed = 1 + (action.words?.length ?? 0);
  let at = words.length - wordsBehind;
  const skipsDashes = at < needed;
  if (skipsDashes) at = words.indexOf("--", needed);
  if (at < 0) return { own: words, command: null };
  const [program, ...rest] = words.slice(skipsDashes ? at + 1 : at);
  if (program === undefined)
    throw new UsageError("there is no command after --; add the program to run");
  return { own: words.slice(0, at), command: [program, ...rest] };
}
