/** Finds flags and variables that are valid, but have no effect where they are given. Scripts may have them, so they are no errors. */

import { endpointsOf } from "../../node/config/endpoints.ts";
import { isKnownVariable } from "../../node/config/environment.ts";
import { variableOf, type Environment } from "../../node/config/flag.ts";
import type { Invocation, Subcommand } from "./subcommand.ts";

/** One warning for each setting without an effect. */
export function idleSettings(
  { usage, flags, startsNodes }: Subcommand,
  given: Invocation,
  environment: Environment,
): string[] {
  const [name] = usage.split(" ");
  const isSet = (variable: string): boolean => (environment[variable] ?? "") !== "";
  const isGiven = (flag: string): boolean => given.flags[flag] !== undefined;
  const warnings: string[] = [];
  const idle = (setting: string, why: string): number =>
    warnings.push(`${setting} has no effect${why}`);
  for (const [flag, { actions }] of Object.entries(flags)) {
    if (actions && isGiven(flag) && !actions.includes(given.words[0] ?? ""))
      idle(`--${flag}`, `; it is for kv ${name} ${actions.join(", ")}`);
  }
  if (startsNodes) {
    if (isSet("KV_SECRET") && isSet("KV_SECRET_FILE")) idle("KV_SECRET", " beside KV_SECRET_FILE");
    if (name === "cluster" && isSet("KV_NODEID"))
      idle("KV_NODEID", "; kv cluster starts all nodes");
    return warnings;
  }
  for (const flag of Object.keys(flags)) {
    const variable = variableOf(flag);
    if (isSet(variable) && !isKnownVariable(variable) && !isGiven(flag))
      idle(variable, `; use --${flag}`);
  }
  if (!("endpoints" in flags)) return warnings;
  if (isSet("KV_TOKEN") && isSet("KV_TOKEN_FILE") && !isGiven("token-file"))
    idle("KV_TOKEN", " beside KV_TOKEN_FILE");
  if (isGiven("token-file") && isGiven("secret-file"))
    idle("--token-file", " beside --secret-file");
  const isPlain = (): boolean =>
    endpointsOf(given.flags["endpoints"]?.toString()).every((url) => url.startsWith("http:"));
  for (const flag of ["ca-file", "cert"]) {
    if (isGiven(flag) && isPlain()) idle(`--${flag}`, ", because no endpoint begins with https://");
  }
  return warnings;
}
