/**
 * A node that starts from options reads no flags and no variables. If it passed over one that places or protects data, the data
 * would end in another directory or cluster, or with less protection. If it obeyed, a test could open the data of a real node.
 * So it does not start.
 */

import type { NodeOptions } from "./options.ts";
import { UsageError } from "./process/exit.ts";
import { camelCase, variableOf, type Environment } from "./config/flag.ts";
import type { NodeFlag } from "./config/node-flags.ts";

interface Given {
  readonly options: NodeOptions;
  readonly hasHttp: boolean;
}

function flagsThatMatter({ options, hasHttp }: Given): readonly NodeFlag[] {
  const isSingle = options.single === true;
  if (isSingle && options.dataDir === undefined) return ["data-dir"];
  return [
    ...(["data-dir", "history", "audit"] as const),
    ...(isSingle ? [] : (["cluster", "follow", "zone"] as const)),
    ...(hasHttp ? (["tls-cert", "tls-client-ca"] as const) : []),
  ];
}

/** Throws a `UsageError` if such a variable is set, and its option is missing. */
export function rejectUnreadVariables(environment: Environment, given: Given): void {
  for (const flag of flagsThatMatter(given)) {
    const [variable, option] = [variableOf(flag), camelCase(flag) as keyof NodeOptions];
    if (!environment[variable] || given.options[option] !== undefined) continue;
    throw new UsageError(
      `${variable} is set, but a node with options does not read it; pass the option \`${option}\`, or unset the variable`,
    );
  }
}

/** Throws a `UsageError` if only the command line of a service names its directory. Other flags may belong to the program. */
export function rejectUnreadDirectory(words: readonly string[], { dataDir }: NodeOptions): void {
  if (dataDir !== undefined || !words.some((word) => /^--?data-dir(?:=|$)/.test(word))) return;
  throw new UsageError(
    "the command line names a data directory, but `serve` with the options of a node reads no flags; pass the option `dataDir`",
  );
}
