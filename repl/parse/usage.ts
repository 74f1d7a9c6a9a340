/**
 * How all commands are typed. It follows from their declarations (`server/app/operations.ts`). The parser, the help texts,
 * completion and `kv COMMAND --help` read it.
 */

import { declared } from "../../server/app/operations.ts";
import { usagesOf, type PromptUsage } from "./family-usage.ts";

export const familyUsages = usagesOf(declared);

const ofPrompt = (usage: string, help: string, example: string): PromptUsage => ({
  name: usage.split(" ")[0] ?? "",
  usage,
  help,
  example,
  commands: [],
  actions: {},
  flags: {},
});

/** By name, in the order of the help. */
export const promptUsages: ReadonlyMap<string, PromptUsage> = new Map(
  [
    ...familyUsages,
    ofPrompt("use [KEYSPACE]", "Change to a keyspace, or show the current one", "use mail"),
    ofPrompt(".mode [MODE]", "Set the output format: text, json or table", ".mode table"),
    ofPrompt(".timing [on|off]", "Show how long each command takes", ".timing on"),
    ofPrompt(".bail [on|off]", "Stop a script or a paste at its first error", ".bail off"),
    ofPrompt("help [COMMAND]", "Show this list, or one command with its flags", "help put"),
    ofPrompt("exit", "Stop kv (also: quit, Ctrl-D)", "exit"),
  ].map((usage) => [usage.name, usage]),
);

export const commandNames: readonly string[] = [...promptUsages.keys()];

/** `name` must be one of `commandNames`. */
export const usageOf = (name: string): PromptUsage => promptUsages.get(name) as PromptUsage;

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
