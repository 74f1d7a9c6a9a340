/** How a flag is declared. The parser, `--help`, completion and the name of the variable follow from the declaration. */

export interface FlagDeclaration {
  /** A name for the value, such as `DIR`. A flag without a value is a switch. */
  readonly value?: string;
  readonly help: string;
  /** Counts if the flag is not given. The help shows it. */
  readonly default?: string | number;
  /** A short description of a long default. The help shows it in place of the value. */
  readonly defaultName?: string;
  /** The letter of the short form. */
  readonly short?: string;
  /** The flag may be given several times. A NUL then separates its values. */
  readonly isList?: true;
  /** The actions of the command that use the flag. With other actions, kv warns that it has no effect. */
  readonly actions?: readonly string[];
}

/** Flags by name without dashes, in the order of the help. */
export type FlagTable = Readonly<Record<string, FlagDeclaration>>;

/** The flags that are given: each value as it was typed, and true for a switch. */
export type FlagValues<Table = FlagTable> = {
  readonly [Name in keyof Table]?: Table[Name] extends { readonly value: string }
    ? string
    : "value" extends keyof Table[Name]
      ? string | true
      : true;
};

/** `text` is the value, and `from` the flag or variable that has it. */
export type Setting = { readonly text: string; readonly from: string };

export type Environment = Readonly<Record<string, string | undefined>>;

/** The environment variable of a flag. */
export const variableOf = (flag: string): string => `KV_${flag.replaceAll("-", "_").toUpperCase()}`;

export const camelCase = (flag: string): string =>
  flag.replaceAll(/-([a-z])/g, (_, letter: string) => letter.toUpperCase());

/** The flag as it is typed, such as `-o, --output <FORMAT>`. */
export function flagUsage(name: string, { short, value }: FlagDeclaration): string {
  const long = value === undefined ? `--${name}` : `--${name} <${value}>`;
  return short === undefined ? long : `-${short}, ${long}`;
}

export function flagHelp(flag: FlagDeclaration): string {
  const shown = flag.defaultName ?? flag.default;
  return shown === undefined ? flag.help : `${flag.help} (default: ${shown})`;
}
