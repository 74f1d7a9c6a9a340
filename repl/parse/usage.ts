/**
 * How the commands are typed. It follows from their declarations (`server/app/operations.ts`). The parser, the help texts,
 * completion and `kv COMMAND --help` read it.
 */

import { flagNameOf } from "../../server/store/format/flag-name.ts";
import type { DeclaredCommand, Family } from "../../server/api/operations/command.ts";
import { declared } from "../../server/app/operations.ts";
import { isOptional, traitsOf, type Field, type Traits } from "../../server/store/field.ts";

export interface PromptFlag {
  /** A name for the value. A flag without one takes no value. */
  readonly value?: string;
  /** The flag may be given several times. A NUL then separates its values. */
  readonly isList?: true;
  /** The value is a key. */
  readonly isKey?: true;
  /** Completion offers these words as the value. */
  readonly offeredWords?: readonly string[];
  readonly help: string;
}

export interface PromptUsage extends Pick<Family, "help" | "example"> {
  readonly usage: string;
  /** Missing for a command that concerns only the prompt. */
  readonly family?: Family;
  /** The actions of the family, or its only command. */
  readonly commands: readonly DeclaredCommand[];
  /** By name. `usage` is such as `lock release NAME TOKEN`. */
  readonly actions: Readonly<Record<string, { readonly usage: string; readonly help: string }>>;
  /** By name, without dashes. */
  readonly flags: Readonly<Record<string, PromptFlag>>;
  /** The command that has all flags of the family, if only one has flags. */
  readonly flagOwner?: string | undefined;
  /** The kind of the first word of a command without actions. */
  readonly firstWord?: Traits["word"];
}

const wordFields = ({ words = [], fields }: DeclaredCommand): Field[] =>
  words.map((name) => fields[name] as Field);

/** A command with its words, such as `job back QUEUE TOKEN`. */
export function commandUsage(command: DeclaredCommand): string {
  const words = wordFields(command).map(traitsOf);
  return [
    command.name,
    ...words.map(({ label, isRepeated }) => (isRepeated ? `${label} …` : label)),
  ].join(" ");
}

const actionOf = ({ name }: DeclaredCommand): string => name.split(" ")[1] ?? "";

/** Such as `add, back: the first text. list: the second text`. */
function helpByActions(commands: readonly DeclaredCommand[], name: string): string {
  const takers = commands.filter(({ flags }) => flags?.[name] !== undefined);
  return [...Map.groupBy(takers, ({ flags }) => flags?.[name])]
    .map(([help, same]) => `${same.map(actionOf).join(", ")}: ${help}`)
    .join(". ");
}

/** If several commands have flags, the help of each flag names its actions. */
function flagsOf(commands: readonly DeclaredCommand[]): PromptUsage["flags"] {
  const flags: Record<string, PromptFlag> = {};
  for (const { flags: own = {}, fields } of commands) {
    for (const [name, help = ""] of Object.entries(own)) {
      const { label, isRepeated, word, offeredWords } = traitsOf(fields[name] as Field);
      flags[flagNameOf(name)] ??= {
        help: commands.length > 1 ? helpByActions(commands, name) : help,
        ...(label !== undefined && { value: label }),
        ...(isRepeated && { isList: true }),
        ...(word === "key" && { isKey: true }),
        ...(offeredWords && { offeredWords }),
      };
    }
  }
  return flags;
}

/** Such as `list [PREFIX]`, or `lease ACTION …` for a family with actions. */
function familyUsage(name: string, commands: readonly DeclaredCommand[]): string {
  const only = commands.find((command) => command.name === name);
  if (only === undefined) return `${name} ACTION …`;
  const wordOf = (field: Field) =>
    isOptional(field) ? `[${traitsOf(field).label}]` : traitsOf(field).label;
  return [name, ...wordFields(only).map(wordOf)].join(" ");
}

const commandsByFamily = Map.groupBy(declared.commands, ({ name }) => name.split(" ")[0]);

function usageOfFamily(family: Family): PromptUsage {
  const commands = commandsByFamily.get(family.family) ?? [];
  const actions = commands
    .filter((command) => actionOf(command) !== "")
    .map(
      (command) =>
        [actionOf(command), { usage: commandUsage(command), help: command.help ?? "" }] as const,
    );
  const withFlags = commands.filter(({ flags }) => flags !== undefined);
  const [first] = commands.filter((command) => actionOf(command) === "").flatMap(wordFields);
  // Every start of the program makes all usages, and most starts read the flags of one.
  let flags: PromptUsage["flags"] | undefined;
  return {
    usage: familyUsage(family.family, commands),
    ...family,
    family,
    commands,
    actions: Object.fromEntries(actions),
    get flags() {
      return (flags ??= flagsOf(withFlags));
    },
    flagOwner: withFlags.length === 1 ? withFlags[0]?.name : undefined,
    firstWord: first && traitsOf(first).word,
  };
}

const ofPrompt = (usage: string, help: string, example: string): PromptUsage => ({
  usage,
  help,
  example,
  commands: [],
  actions: {},
  flags: {},
});

/** By name, in the order of the help. */
export const promptUsages: ReadonlyMap<string, PromptUsage> = new Map([
  ...declared.families.map((family) => [family.family, usageOfFamily(family)] as const),
  ["use", ofPrompt("use [KEYSPACE]", "Change to a keyspace, or show the current one", "use mail")],
  [".mode", ofPrompt(".mode [MODE]", "Set the output format: text, json or table", ".mode table")],
  [".timing", ofPrompt(".timing [on|off]", "Show how long each command takes", ".timing on")],
  [".bail", ofPrompt(".bail [on|off]", "Stop a script or a paste at its first error", ".bail off")],
  ["help", ofPrompt("help [COMMAND]", "Show this list, or one command with its flags", "help put")],
  ["exit", ofPrompt("exit", "Stop kv (also: quit, Ctrl-D)", "exit")],
]);

export const commandNames: readonly string[] = [...promptUsages.keys()];

/** `name` must be one of `commandNames`. */
export const usageOf = (name: string): PromptUsage => promptUsages.get(name) as PromptUsage;

/** The words that completion offers at this position after a command without actions. */
export function offeredWordsAt({ commands }: PromptUsage, position: number): readonly string[] {
  const field = commands.length === 1 ? commands.flatMap(wordFields)[position] : undefined;
  return (field && traitsOf(field).offeredWords) ?? [];
}

/** The required words of a command on one key are arguments even if they look like flags. Returns their number. */
export function keyWordsNeeded({ firstWord, commands }: PromptUsage): number {
  if (firstWord !== "key") return 0;
  return commands.flatMap(wordFields).filter((field) => !isOptional(field)).length;
}

const quoting = [
  "Put quotes around a word that contains spaces: 'as it is', or \"with escapes\".",
  'The escapes are \\n \\t \\r \\\\ \\" \\xHH (a byte) \\u{HEX} (a character). An empty value is "".',
];

const aboutFlags = "Flags follow the other words. help COMMAND lists them and shows an example.";

/** The texts of `help` at the prompt: all commands, or one command with its actions and flags. */
export function helpText(name: string | null): string {
  if (name === null)
    return [...Array.from(promptUsages.values(), helpLine), aboutFlags, ...quoting].join("\n");
  const command = usageOf(name);
  return [
    helpLine(command),
    ...actionLines(command),
    ...flagLines(command),
    ...(name === "put" ? quoting : []),
    `Example: ${command.example}`,
  ].join("\n");
}

const helpLine = ({ usage, help }: PromptUsage): string => `${usage.padEnd(20)}${help}`;

function actionLines(command: PromptUsage): string[] {
  const actions = Object.values(command.actions);
  const width = Math.max(...actions.map(({ usage }) => usage.length)) + 2;
  return actions.map(({ usage, help }) => `  ${usage.padEnd(width)}${help}`);
}

function flagLines({ flags, actions, flagOwner }: PromptUsage): string[] {
  const lines = Object.entries(flags).map(([name, { value, help }]) => {
    const form = value === undefined ? `--${name}` : `--${name} ${value}`;
    return `  ${form.padEnd(26)}${help}`;
  });
  if (Object.keys(actions).length === 0 || lines.length === 0) return lines;
  return [flagOwner === undefined ? "Flags:" : `Flags of ${flagOwner}:`, ...lines];
}
