/**
 * Parses a line of the prompt, or the words of a shell command, into a `ReplCommand`:
 *
 *   1. `words.ts`            splits the line at spaces and resolves quotes and escapes
 *   2. `word-arguments.ts`   separates arguments from flags
 *   3. this file             checks the arguments of each command
 *   4. `flags.ts`            checks the values of the flags
 *
 * The JSON of `txn` is not split into words. Every problem names its column and a correction. The names,
 * usage texts and flags of all commands are data in `usage.ts`.
 */

import type { AtomicOperation } from "../../server/store/options.ts";
import { unreachable } from "../../server/raft/assert.ts";
import { valueBytesMax } from "../../server/state/commands/row.ts";
import { parseDuration } from "../../server/store/format/duration.ts";
import { parseInteger } from "../../server/state/commands/integer.ts";
import { transactionOfJson } from "../../server/store/format/transaction-json.ts";
import { contentTypeOf, typedTransaction } from "../../server/store/format/content-type.ts";
import { readFlags, type FlagReader, type GivenFlags } from "./flags.ts";
import { nearestCommand } from "./misspellings.ts";
import { commandNames, exampleOf, familyNamed, type CommandName } from "./usage.ts";
import { modes } from "../../server/store/format/mode.ts";
import { renderKey, renderLine, shorten } from "../../server/store/format/terminal-text.ts";
import type { ReplCommand } from "./question.ts";
import { parseDeclared } from "./declared-words.ts";
import { slipProblem, slipWarning } from "./slips.ts";
import { endOfJson, transactionText } from "./transaction-line.ts";
import { decode, WordArguments } from "./word-arguments.ts";
import {
  splitWords,
  lineBytesMax,
  lineTooLong,
  problemAt,
  type Problem,
  type Word,
} from "./words.ts";

/** `command` is null for an empty or blank line. A `warning` says that a word may not mean what the user thinks. */
export type Parsed =
  | { readonly ok: true; readonly command: ReplCommand | null; readonly warning?: string }
  | Problem;

/** Time and memory are linear in the length of the line. A line over `lineBytesMax` is rejected unread. */
export function parseLine(line: string): Parsed {
  const transaction = transactionText(line);
  if (transaction !== null) return parseTransaction(line, transaction);
  const cut = splitWords(line);
  if (!cut.ok) return cut;
  const [first, ...rest] = cut.words;
  if (first === undefined) return { ok: true, command: null };
  const name = commandName(first);
  if (name === null) return unknownCommand(line, first);
  const words = WordArguments.of(line, name, rest);
  if (!(words instanceof WordArguments)) return words;
  const slip = slipProblem(line, rest);
  if (slip !== null) return slip;
  const parsed = parseCommand(words);
  const warning = slipWarning(line, rest) ?? words.flagWarning();
  return parsed.ok && warning !== null ? { ...parsed, warning } : parsed;
}

/** Parses the words and flags of a shell command, such as `kv put key value`. */
export function parseWords(
  name: CommandName,
  words: readonly (string | Uint8Array)[],
  flags: GivenFlags,
): Parsed {
  return parseCommand(WordArguments.ofShell(name, words, flags));
}

function parseCommand(words: WordArguments): Parsed {
  const { name } = words;
  const family = familyNamed(name);
  if (family !== undefined) return parseDeclared(words, family);
  switch (name) {
    case "put":
      return parsePut(words);
    case "get":
      return ofKey(words, (flags, key) => {
        const wait = flags.wait();
        return { name, key, options: flags.read(), ...(wait === undefined ? {} : { wait }) };
      });
    case "del":
      return ofKey(words, (flags, key) => ({ name, key, options: flags.write() }));
    case "getdel":
      return ofKey(words, (flags, key) => atomic(flags, { op: "getdel", key }));
    case "incr":
      return parseIncrement(words);
    case "max":
    case "min":
      return parseBound(words, name);
    case "append":
      return parseAppend(words);
    case "touch":
      return parseTouch(words);
    case "list":
      return ofPrefix(words, (flags, prefix) => ({ name, options: flags.list(prefix) }));
    case "count":
      return ofPrefix(words, (flags, prefix) => ({
        name,
        options: { ...flags.selection(), ...flags.read(), prefix },
      }));
    case "watch":
      return parseWatch(words);
    case "delrange":
      return parseDeleteRange(words);
    case "txn":
      return words.missing("txn needs JSON", exampleOf(name));
    case "help":
      return parseHelp(words);
    case ".mode":
    case ".timing":
      return parseSetting(words, name);
    case "exit":
      return withFlags(words, 0, () => ({ name }));
    default:
      return unreachable(name as never);
  }
}

/** The command, or the problem if there are more than `count` arguments or a flag has a wrong value. */
function withFlags(
  words: WordArguments,
  count: number,
  read: (flags: FlagReader) => ReplCommand,
): Parsed {
  const tooMany = words.tooMany(count);
  if (tooMany !== null) return tooMany;
  const command = readFlags(words.flags, read);
  return command.ok ? { ok: true, command: command.options } : words.wrongFlag(command);
}

function ofKey(
  words: WordArguments,
  read: (flags: FlagReader, key: string) => ReplCommand,
): Parsed {
  const key = words.key();
  return typeof key === "string" ? withFlags(words, 1, (flags) => read(flags, key)) : key;
}

/** Without a prefix, the command selects all keys. */
function ofPrefix(
  words: WordArguments,
  read: (flags: FlagReader, prefix: string) => ReplCommand,
): Parsed {
  const prefix = words.has(0) ? words.text(0) : "";
  if (typeof prefix !== "string") return prefix;
  return withFlags(words, 1, (flags) => read(flags, prefix));
}

const atomic = (flags: FlagReader, operation: AtomicOperation): ReplCommand => ({
  name: "atomic",
  operation,
  options: flags.once(),
});

function integerAt(words: WordArguments, position: number): bigint | Problem {
  const text = words.texts()[position] ?? "";
  const example = `for example: ${exampleOf(words.name)}`;
  return (
    parseInteger(text) ??
    words.problem(position, [`${renderKey(shorten(text))} is not a 64-bit integer`, example])
  );
}

function parseIncrement(words: WordArguments): Parsed {
  const key = words.key();
  if (typeof key !== "string") return key;
  const by = words.has(1) ? integerAt(words, 1) : 1n;
  if (typeof by !== "bigint") return by;
  return withFlags(words, 2, (flags) =>
    atomic(flags, { op: "incr", key, by, ...flags.increment() }),
  );
}

function parseBound(words: WordArguments, op: "max" | "min"): Parsed {
  const key = words.key();
  if (typeof key !== "string") return key;
  if (!words.has(1)) return words.missing(`${op} needs a number after the key`, exampleOf(op));
  const value = integerAt(words, 1);
  if (typeof value !== "bigint") return value;
  return withFlags(words, 2, (flags) => atomic(flags, { op, key, value }));
}

function parseAppend(words: WordArguments): Parsed {
  const key = words.key();
  if (typeof key !== "string") return key;
  const value = words.bytes(1);
  if (value === null) return words.missing("append needs a value", exampleOf("append"));
  return withFlags(words, 2, (flags) => atomic(flags, { op: "append", key, value }));
}

/** The time is either the word after the key or the flag `--ttl`. */
function parseTouch(words: WordArguments): Parsed {
  const key = words.key();
  if (typeof key !== "string") return key;
  const text = words.texts()[1];
  const given = text === undefined ? undefined : parseDuration(text);
  if (given === null) {
    const detail = `${renderKey(shorten(text ?? ""))} is not a time`;
    return words.problem(1, [detail, `for example: ${exampleOf("touch")}`]);
  }
  if ((given === undefined) !== words.flags.has("ttl")) {
    return words.missing("touch needs exactly one time", exampleOf("touch"));
  }
  return withFlags(words, 2, (flags) => {
    const { ttlMs = given ?? 0 } = flags.ttl();
    return atomic(flags, { op: "touch", key, ttlMs });
  });
}

function parseDeleteRange(words: WordArguments): Parsed {
  const isBounded = words.flags.has("start") || words.flags.has("end");
  if (!words.has(0) && !isBounded) {
    return words.missing("delrange needs a prefix", exampleOf("delrange"));
  }
  return ofPrefix(words, (flags, prefix) => ({
    name: "delrange",
    selection: { ...flags.selection(), ...(words.has(0) ? { prefix } : {}) },
    options: flags.deleteRange(),
  }));
}

function parseWatch(words: WordArguments): Parsed {
  if (words.flags.has("key") && words.has(0)) {
    return words.problem(0, ["a prefix cannot be combined with --key", "use one of them"]);
  }
  return ofPrefix(words, (flags, prefix) => {
    const options = flags.watch();
    return { name: "watch", options: options.key === undefined ? { ...options, prefix } : options };
  });
}

function parseTransaction(line: string, text: string): Parsed {
  const at = line.length - text.length;
  if (line.length > lineBytesMax) return lineTooLong;
  const length = endOfJson(text) ?? text.length;
  let json: unknown;
  try {
    json = JSON.parse(text.slice(0, length));
  } catch (error) {
    const detail = renderLine(error instanceof Error ? error.message : String(error));
    return problemAt(line, at, [`this is not JSON: ${detail}`, `for example: ${exampleOf("txn")}`]);
  }
  const read = transactionOfJson(json);
  if (!read.ok) return problemAt(line, at, [renderLine(read.detail), "nothing was changed"]);
  const words = wordsBehind(line, at + length);
  if (!(words instanceof WordArguments)) return words;
  return withFlags(words, 0, (flags) => ({
    name: "txn",
    transaction: typedTransaction(read.value),
    options: flags.once(),
  }));
}

/** The words after the JSON of a transaction. */
function wordsBehind(line: string, offset: number): WordArguments | Problem {
  // Spaces replace the JSON, so that a problem is reported in the right column.
  const cut = splitWords(" ".repeat(offset) + line.slice(offset));
  return cut.ok ? WordArguments.of(line, "txn", cut.words) : cut;
}

function parsePut(words: WordArguments): Parsed {
  const key = words.key();
  if (typeof key !== "string") return key;
  const value = words.bytes(1);
  if (value === null) {
    return words.missing(
      "put needs a value after the key",
      `${exampleOf("put")}; an empty value is ""`,
    );
  }
  if (value.length > valueBytesMax) {
    return words.problem(1, [
      `the value has ${value.length} bytes, the maximum is ${valueBytesMax}`,
      "nothing was stored; split it over several keys",
    ]);
  }
  return withFlags(words, 2, (flags) => {
    const options = { contentType: contentTypeOf(value), ...flags.write() };
    return { name: "put", key, value, options };
  });
}

function parseHelp(words: WordArguments): Parsed {
  if (!words.has(0)) return { ok: true, command: { name: "help", command: null } };
  const topic = words.text(0);
  if (typeof topic !== "string") return topic;
  const command = toCommandName(topic);
  if (command === null) {
    const known = commandNames.join(", ");
    return words.problem(0, ["there is no such command", `the commands are ${known}`]);
  }
  return withFlags(words, 1, () => ({ name: "help", command }));
}

function parseSetting(words: WordArguments, name: ".mode" | ".timing"): Parsed {
  const [word] = words.texts();
  if (name === ".timing") {
    if (word !== undefined && word !== "on" && word !== "off") {
      return words.problem(0, [`unknown setting ${renderKey(shorten(word))}`, "use on or off"]);
    }
    const isOn = word === undefined ? null : word === "on";
    return withFlags(words, 1, () => ({ name, isOn }));
  }
  const mode = modes.find((each) => each === word) ?? null;
  if (word !== undefined && mode === null) {
    const known = `the modes are ${modes.join(", ")}`;
    return words.problem(0, [`there is no mode ${renderKey(shorten(word))}`, known]);
  }
  return withFlags(words, 1, () => ({ name, mode }));
}

function commandName(word: Word): CommandName | null {
  const text = decode(word.bytes);
  return text === null ? null : toCommandName(text);
}

/** The dot commands are what SQLite's prompt calls them. */
const aliases: ReadonlyMap<string, CommandName> = new Map([
  ["quit", "exit"],
  [".exit", "exit"],
  [".quit", "exit"],
  [".help", "help"],
]);

function toCommandName(text: string): CommandName | null {
  return aliases.get(text) ?? commandNames.find((name) => name === text) ?? null;
}

/** Commands that exist only in a shell. They work with files, most of them while the node is stopped. */
const shellCommands: readonly string[] = [
  "shell",
  "export",
  "import",
  "backup",
  "restore",
  "check",
  "recover",
];

function unknownCommand(line: string, word: Word): Problem {
  const text = decode(word.bytes) ?? "";
  if (shellCommands.includes(text)) {
    return problemAt(line, word.start, [
      `${text} is not a command of the prompt`,
      `in a shell: kv ${text} --help`,
    ]);
  }
  const nearest = nearestCommand(text);
  return problemAt(line, word.start, [
    `there is no command ${renderKey(shorten(decode(word.bytes) ?? "\ufffd"))}`,
    nearest === null
      ? "help lists the commands"
      : `did you mean ${nearest}? help lists all commands`,
  ]);
}
