/**
 * The commands as data: usage, one line of help, an example, actions and flags. The parser, the help
 * texts, completion and `kv COMMAND --help` read this table, so a command is described only here.
 */

import type { DeclaredCommand, Family } from "../../server/api/operations/command.ts";
import { traitsOf, type Field } from "../../server/api/operations/field.ts";
import { declared } from "../../server/app/operations.ts";

export const familyNamed = (name: string): Family | undefined =>
  declared.families.find(({ family }) => family === name);

/** The actions of a family, or its only command. */
export const commandsOf = (family: string): DeclaredCommand[] =>
  declared.commands.filter(({ name }) => name.split(" ")[0] === family);

export const flagNameOf = (field: string): string =>
  field.replaceAll("_", "-").replaceAll(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`);

/** The words of a command as its help shows them, such as `QUEUE TOKEN`. */
export const wordsUsage = ({ words = [], fields }: DeclaredCommand): string =>
  words
    .map((name) => traitsOf(fields[name] as Field))
    .map(({ label, isRepeated }) => (isRepeated ? `${label} …` : label))
    .join(" ");

/** The command of a family that has all of its flags. Null if several commands have flags. */
export function flagOwner(family: string): string | null {
  const [owner, other] = commandsOf(family).filter(({ flags }) => flags !== undefined);
  return owner !== undefined && other === undefined ? owner.name : null;
}

/** The flags of all commands of a family. If several commands have flags, the help of each flag names its actions. */
function declaredFlags(family: string): Flags {
  const flags: Record<string, Flag> = {};
  const commands = commandsOf(family);
  for (const { flags: own = {}, fields } of commands) {
    for (const [name, help = ""] of Object.entries(own)) {
      const { label = null, isRepeated } = traitsOf(fields[name] as Field);
      const takers = commands.filter((each) => each.flags?.[name] !== undefined);
      const actions = takers.map((each) => each.name.slice(family.length + 1)).join(", ");
      const meaning = flagOwner(family) === null ? `${actions}: ${help}` : help;
      flags[flagNameOf(name)] ??= { value: label, meaning, ...(isRepeated && { isList: true }) };
    }
  }
  return flags;
}

/** The actions of a command, by name; an empty object if the command has none. */
export function actionsOf(family: string): Readonly<Record<string, Action>> {
  const actions = commandsOf(family)
    .filter(({ name }) => name !== family)
    .map((command) => [
      command.name.slice(family.length + 1),
      { words: wordsUsage(command), meaning: command.help ?? "" },
    ]);
  return Object.fromEntries(actions) as Record<string, Action>;
}

function declaredUsage(name: string): Usage {
  const { usage, help, example } = familyNamed(name) as Family;
  return { usage, meaning: help, example };
}

export interface Flag {
  /** A name for the flag's value; null if the flag has no value. */
  readonly value: string | null;
  /** The flag may be given several times. A NUL then separates its values. */
  readonly isList?: true;
  readonly meaning: string;
}

/** Flags by name, without dashes. */
export type Flags = Readonly<Record<string, Flag>>;

/** The first word after commands such as `lock`. */
export interface Action {
  /** Names of the words that follow the action. */
  readonly words: string;
  readonly meaning: string;
}

interface Usage {
  readonly usage: string;
  readonly meaning: string;
  readonly example: string;
}

const usages = {
  put: {
    usage: "put KEY VALUE",
    meaning: "Store a value",
    example: 'put greeting "hello world"',
  },
  get: { usage: "get KEY", meaning: "Show the value of a key", example: "get greeting" },
  del: { usage: "del KEY", meaning: "Delete a key", example: "del greeting --if-match 12" },
  list: {
    usage: "list [PREFIX]",
    meaning: "List keys and values",
    example: "list user/ --limit 10 --reverse",
  },
  count: { usage: "count [PREFIX]", meaning: "Count keys", example: "count user/" },
  incr: {
    usage: "incr KEY [BY]",
    meaning: "Add to a number (default: 1) and show the result",
    example: "incr stock -1 --min 0",
  },
  max: {
    usage: "max KEY NUMBER",
    meaning: "Raise a number to at least NUMBER",
    example: "max record 42",
  },
  min: {
    usage: "min KEY NUMBER",
    meaning: "Lower a number to at most NUMBER",
    example: "min lowest -3",
  },
  append: {
    usage: "append KEY VALUE",
    meaning: "Append to the value of a key",
    example: "append log ' and more'",
  },
  getdel: {
    usage: "getdel KEY",
    meaning: "Show the value of a key and delete the key",
    example: "getdel job/7",
  },
  touch: {
    usage: "touch KEY TIME",
    meaning: "Set the time to live of a key",
    example: "touch job/7 30s",
  },
  delrange: {
    usage: "delrange PREFIX",
    meaning: "Delete all keys with a prefix",
    example: "delrange user/",
  },
  watch: {
    usage: "watch [PREFIX]",
    meaning: "Show changes until Ctrl-C",
    example: "watch user/ --since 12",
  },
  txn: {
    usage: "txn JSON",
    meaning: "Run a transaction; the JSON may continue over several lines",
    example: 'txn {"then": [{"op": "incr", "key": "visits"}]}',
  },
  lease: declaredUsage("lease"),
  lock: declaredUsage("lock"),
  election: declaredUsage("election"),
  job: declaredUsage("job"),
  series: declaredUsage("series"),
  status: declaredUsage("status"),
  member: declaredUsage("member"),
  transfer: declaredUsage("transfer"),
  token: declaredUsage("token"),
  compact: declaredUsage("compact"),
  trace: declaredUsage("trace"),
  ".mode": {
    usage: ".mode [MODE]",
    meaning: "Set the output format: text, json or table",
    example: ".mode table",
  },
  ".timing": {
    usage: ".timing [on|off]",
    meaning: "Show how long each command takes",
    example: ".timing on",
  },
  help: {
    usage: "help [COMMAND]",
    meaning: "Show this list, or one command with its flags",
    example: "help put",
  },
  exit: { usage: "exit", meaning: "Stop kv (also: quit, Ctrl-D)", example: "exit" },
} as const satisfies Readonly<Record<string, Usage>>;

export type CommandName = keyof typeof usages;

export const commandNames = Object.keys(usages) as readonly CommandName[];

export const usageOf = (command: CommandName): Usage => usages[command];

export const exampleOf = (command: CommandName): string => usages[command].example;

/** The actions of a command in one line, such as `acquire NAME, show NAME, release NAME TOKEN`. */
export const actionForms = (command: string): string =>
  Object.entries(actionsOf(command))
    .map(([action, { words }]) => `${action} ${words}`.trimEnd())
    .join(", ");

const conditions: Flags = {
  "if-match": {
    value: "REVISION",
    meaning: "Write only if the key has this revision (*: if it exists)",
  },
  "if-none-match": {
    value: "REVISION",
    meaning: "Write only if the key has another revision (*: if it does not exist)",
  },
};
const reading: Flags = {
  level: { value: "LEVEL", meaning: "Consistency: linearizable, lease or local" },
  "min-revision": { value: "REVISION", meaning: "Read data that includes this revision" },
  "max-stale": { value: "TIME", meaning: "Accept data that is at most this old, such as 5s" },
};
const bounds: Flags = {
  start: { value: "KEY", meaning: "Only keys from this one on" },
  end: { value: "KEY", meaning: "Only keys before this one" },
};
const limit: Flag = { value: "COUNT", meaning: "Maximum number of keys" };
const once: Flags = {
  "idempotency-key": {
    value: "KEY",
    meaning: "Execute the write once, even if it is repeated with this key",
  },
};

/** The flags of each command; a command that is not listed has none. */
export const commandFlags: Readonly<Record<string, Flags>> = {
  ...Object.fromEntries(declared.families.map(({ family }) => [family, declaredFlags(family)])),
  put: {
    ttl: { value: "TIME", meaning: "Expire after this time, such as 30s" },
    lease: { value: "ID", meaning: "Expire with this lease" },
    ...conditions,
    "content-type": { value: "TYPE", meaning: "Media type of the value, such as text/plain" },
    ...once,
  },
  get: {
    wait: { value: "TIME", meaning: "Wait for a change, at most this long, such as 30s" },
    after: { value: "REVISION", meaning: "With --wait: a change after this revision" },
    ...reading,
  },
  del: { ...conditions, ...once },
  list: {
    ...bounds,
    limit,
    after: { value: "KEY", meaning: "Continue a listing after this key" },
    reverse: { value: null, meaning: "List in descending order" },
    "keys-only": { value: null, meaning: "Show keys without values" },
    delimiter: { value: "TEXT", meaning: "Group keys by their text up to this delimiter" },
    ...reading,
  },
  count: { ...bounds, ...reading },
  incr: {
    min: { value: "NUMBER", meaning: "Reject the change if the result is below this number" },
    max: { value: "NUMBER", meaning: "Reject the change if the result is above this number" },
    ttl: { value: "TIME", meaning: "Time to live of the key, if this command creates it" },
    ...once,
  },
  max: once,
  min: once,
  append: once,
  getdel: once,
  touch: { ttl: { value: "TIME", meaning: "The time, instead of a word after the key" }, ...once },
  delrange: { ...bounds, limit, ...once },
  watch: {
    key: { value: "KEY", meaning: "Watch only this key" },
    ...bounds,
    since: { value: "REVISION", meaning: "Begin with the changes after this revision" },
    prev: { value: null, meaning: "Show the previous value too" },
  },
  txn: once,
};
