/** The texts of `help` at the prompt: all commands, or one command with its actions and flags. */

import { promptUsages, usageOf, type PromptUsage } from "./usage.ts";

const quoting = [
  "Put quotes around a word that contains spaces: 'as it is', or \"with escapes\".",
  'The escapes are \\n \\t \\r \\\\ \\" \\xHH (a byte) \\u{HEX} (a character). An empty value is "".',
];

const aboutFlags = "Flags follow the other words. help COMMAND lists them and shows an example.";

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
