/** The commands and flags that a version offers, read from its help. */

import { execFileSync } from "node:child_process";
import { cleanEnvironment, commandLineOf, type ProgramForm } from "../../e2e/executable.ts";

export interface OfferedFlag {
  /** `--output`, and `-o` if the flag has a short form. */
  readonly spellings: readonly string[];
  /** What the help calls the value, such as `TIME`. Null for a switch. */
  readonly value: string | null;
  readonly help: string;
}

export interface OfferedCommand {
  /** The command, and its action if it has actions. */
  readonly words: readonly string[];
  /** The names of the arguments, in capitals. */
  readonly parameters: readonly { readonly name: string; readonly isOptional: boolean }[];
  readonly flags: readonly OfferedFlag[];
}

const leftOut = new Set([
  // These commands do not end by themselves.
  ...["cluster", "watch", "election watch", "bench", "archive"],
  // These commands change the cluster, or need other nodes, a service or the files of a stopped node.
  ...["member", "transfer", "compact", "keyspace", "rebalance", "standby", "series levels"],
  ...["call", "restore", "check", "recover", "move", "repair"],
  // The output of these commands depends on the node, the clock, chance, or earlier programs.
  ...["status", "health", "trace", "series get", "token list", "cert", "secret"],
  // These commands print text for people, which grows with each version.
  ...["help", "completion", "licenses"],
]);

/** These flags name files with certificates or secrets. The node of a run has none. */
const flagsLeftOut = /^--(?:help|ca-file|cert|cert-key|token-file|secret-file)$/;

/** The rows of a help, each split into its usage and its explanation. */
function helpRows(form: ProgramForm, words: readonly string[]): [usage: string, help: string][] {
  const [program, ...args] = commandLineOf(form);
  const options = { encoding: "utf8", env: cleanEnvironment() } as const;
  const text = execFileSync(program, [...args, ...words, "--help"], options);
  return [...text.matchAll(/^ {2}(\S.*?) {2,}(\S.*)$/gm)].map(([, usage = "", help = ""]) => [
    usage,
    help,
  ]);
}

function flagOf([usage, help]: [string, string]): OfferedFlag {
  const spellings = (usage.match(/(?<!\S)-[\w-]+/g) ?? []).toReversed();
  return { spellings, value: /<(.+)>/.exec(usage)?.[1] ?? null, help };
}

function commandOf(usage: string, flags: readonly OfferedFlag[]): OfferedCommand {
  const parts = usage.split(" ");
  const words = parts.filter((part) => /^[a-z]/.test(part));
  const parameters = parts
    .filter((part) => /^[<[A-Z]/.test(part))
    .map((part) => ({
      name: part.replaceAll(/\W/g, "").toUpperCase(),
      isOptional: part.startsWith("["),
    }));
  // A help such as "add, back: …" limits a flag to these actions.
  const fits = ({ help }: OfferedFlag): boolean =>
    /^([a-z, ]+): /
      .exec(help)?.[1]
      ?.split(", ")
      .includes(words.at(-1) ?? "") ?? true;
  return { words, parameters, flags: flags.filter(fits) };
}

export function offeredCommands(form: ProgramForm): OfferedCommand[] {
  return helpRows(form, []).flatMap(([usage]) => {
    const [name = ""] = usage.split(" ");
    if (name.startsWith("-") || leftOut.has(name)) return [];
    const rows = helpRows(form, [name]);
    const flags = rows
      .filter(([each]) => each.startsWith("-"))
      .map(flagOf)
      .filter(({ spellings }) => !spellings.some((each) => flagsLeftOut.test(each)));
    const actions = rows.map(([each]) => each).filter((each) => each.startsWith(`${name} `));
    return (actions.length > 0 ? actions : [usage])
      .map((each) => commandOf(each, flags))
      .filter(({ words }) => !leftOut.has(words.join(" ")));
  });
}
