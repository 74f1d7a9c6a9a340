/**
 * The commands as data: usage, one line of help, an example, actions and flags. The parser, the help
 * texts, completion and `kv COMMAND --help` read this table, so a command is described only here.
 */

import type { DeclaredCommand, Family } from "../../server/api/operations/command.ts";
import {
  isOptional,
  traitsOf,
  type Field,
  type Traits,
} from "../../server/api/operations/field.ts";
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
      const { label = null, isRepeated, word } = traitsOf(fields[name] as Field);
      const takers = commands.filter((each) => each.flags?.[name] !== undefined);
      const actions = takers.map((each) => each.name.slice(family.length + 1)).join(", ");
      const meaning = flagOwner(family) === null ? `${actions}: ${help}` : help;
      flags[flagNameOf(name)] ??= {
        value: label,
        meaning,
        ...(isRepeated && { isList: true }),
        ...(word === "key" && { isKey: true }),
      };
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
  /** The value is a key. */
  readonly isKey?: true;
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
  put: declaredUsage("put"),
  get: declaredUsage("get"),
  del: declaredUsage("del"),
  list: declaredUsage("list"),
  count: declaredUsage("count"),
  incr: declaredUsage("incr"),
  max: declaredUsage("max"),
  min: declaredUsage("min"),
  append: declaredUsage("append"),
  getdel: declaredUsage("getdel"),
  touch: declaredUsage("touch"),
  delrange: declaredUsage("delrange"),
  watch: declaredUsage("watch"),
  txn: declaredUsage("txn"),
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

/** The flags of each command; a command that is not listed has none. */
export const commandFlags: Readonly<Record<string, Flags>> = Object.fromEntries(
  declared.families.map(({ family }) => [family, declaredFlags(family)]),
);

/** The kind of the first word of a command without actions. */
export function firstWordOf(name: string): Traits["word"] {
  const { words = [], fields = {} } = declared.commands.find((each) => each.name === name) ?? {};
  const first = fields[words[0] ?? ""];
  return first && traitsOf(first).word;
}

/** The required words of a command on one key are arguments even if they look like flags. Returns their number. */
export function keyWordsNeeded(name: string): number {
  if (firstWordOf(name) !== "key") return 0;
  const [{ words = [], fields }] = commandsOf(name) as [DeclaredCommand];
  return words.filter((word) => !isOptional(fields[word] as Field)).length;
}
