/** How a command of `kv` is declared. `cmd/commands.ts` lists the declarations. */

import type { FlagTable, FlagValues } from "../../node/config/flag.ts";

/** The headings of `kv --help`, in their order. */
export const commandGroups = {
  keys: "Keys",
  coordination: "Leases, locks, jobs, series and objects",
  cluster: "The cluster",
  data: "Export, backup and repair",
  tools: "Tools",
} as const;

export type CommandGroup = keyof typeof commandGroups;

export interface Subcommand<Flags = FlagTable> {
  /** The command as it is typed, with names for its arguments. Empty for the start of a node. */
  readonly usage: string;
  readonly help: string;
  /** The heading under which `kv --help` lists the command. Null for the start of a node. */
  readonly group: CommandGroup | null;
  readonly flags: Flags;
  /** The first argument, by name. `usage` is what the help shows in place of the name. */
  readonly actions?: Readonly<Record<string, { readonly usage?: string; readonly help: string }>>;
  /** The values of the first argument, if it is no action. `commands` stands for the names of all commands. */
  readonly choices?: readonly string[] | "commands";
  /** A paragraph of the help, before the flags. */
  readonly details?: string | undefined;
  readonly example?: string;
  /** The last paragraph of the help. */
  readonly footer?: string;
  /** The command starts nodes, so its messages have the format of their log. */
  readonly startsNodes?: true;
  /** Whether the command needs the token and the certificates of a client. Default: if it has `--endpoints`, or starts nodes. */
  asksNodes?(words: readonly string[]): boolean;
  /** Throws a `UsageError` or a `StartError`, or ends the process with its exit code. */
  run(given: Invocation<Flags>): Promise<unknown>;
}

/** A command line that has passed the parser. */
export interface Invocation<Flags = FlagTable> {
  /** The arguments after the name of the command. */
  readonly words: readonly string[];
  /** The number of words after `--`; null if there is no `--`. */
  readonly wordsBehind: number | null;
  readonly flags: FlagValues<Flags>;
  readonly commands: Subcommands;
  /** Prints a warning to standard error. */
  readonly warn: (text: string) => void;
}

/** Commands by name. The start of a node has an empty name. */
export type Subcommands = ReadonlyMap<string, Subcommand>;

/** Gives `run` the names and types of the declared flags. */
export const subcommand = <const Flags extends FlagTable>(command: Subcommand<Flags>): Subcommand =>
  command;

export const namesOfCommands = (commands: Subcommands): string[] =>
  [...commands.keys()].filter((name) => name !== "");

export const commonFlags = {
  help: { short: "h", help: "Show this help" },
  version: { short: "v", help: "Show the version" },
} as const;

/** The flags that the help and the completion of a command offer. */
export const offeredFlags = ({ usage, flags }: Subcommand): FlagTable =>
  usage === "" ? { ...flags, ...commonFlags } : { ...flags, help: commonFlags.help };
