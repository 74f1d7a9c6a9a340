/** How the commands of one family are typed. It follows from their declarations, and does not need the list of all domains. */

import { flagNameOf } from "../../server/store/format/flag-name.ts";
import type { DeclaredCommand, Family } from "../../server/api/operations/command.ts";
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
  /** The first word. */
  readonly name: string;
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

export interface FamilyUsage extends PromptUsage {
  readonly family: Family;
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

/** The usage of each family, in the order of the declarations. */
export function usagesOf(declared: {
  readonly families: readonly Family[];
  readonly commands: readonly DeclaredCommand[];
}): FamilyUsage[] {
  const byFamily = Map.groupBy(declared.commands, ({ name }) => name.split(" ")[0]);
  return declared.families.map((each) => usageOfFamily(each, byFamily.get(each.family) ?? []));
}

function usageOfFamily(family: Family, commands: readonly DeclaredCommand[]): FamilyUsage {
  const actions = commands
    .filter((command) => actionOf(command) !== "")
    .map(
      (command) =>
        [actionOf(command), { usage: commandUsage(command), help: command.help ?? "" }] as const,
    );
  const withFlags = commands.filter(({ flags }) => flags !== undefined);
  const [first] = commands.filter((command) => actionOf(command) === "").flatMap(wordFields);
  // A start of the program makes many usages, and most starts read the flags of one.
  let flags: PromptUsage["flags"] | undefined;
  return {
    name: family.family,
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
