/** Finds flags and variables that are valid, but have no effect where they are given. Scripts may have them, so they are no errors. */

import { isKnownVariable } from "./environment.ts";
import { variableOf } from "./node-config.ts";

export interface GivenCommand {
  /** Empty for the start of a node. */
  readonly name: string;
  readonly action: string | undefined;
  /** The names of the flags that the command has. */
  readonly flags: readonly string[];
  /** The value of a flag. Undefined if the flag is not given. */
  readonly text: (flag: string) => string | undefined;
  readonly environment: Readonly<Record<string, string | undefined>>;
}

/** The actions that use a flag, by command. */
const flagActions: Readonly<Record<string, Readonly<Record<string, readonly string[]>>>> = {
  cert: { out: ["ca", "node"], force: ["ca", "node"], ca: ["node"], host: ["node"] },
  standby: { force: ["promote"] },
};

/** One warning for each setting without an effect. */
export function idleSettings({ name, action, flags, text, environment }: GivenCommand): string[] {
  const isSet = (variable: string): boolean => (environment[variable] ?? "") !== "";
  const isGiven = (flag: string): boolean => text(flag) !== undefined;
  const warnings: string[] = [];
  const idle = (setting: string, why: string): number =>
    warnings.push(`${setting} has no effect${why}`);
  for (const [flag, actions] of Object.entries(flagActions[name] ?? {})) {
    if (isGiven(flag) && !actions.includes(action ?? ""))
      idle(`--${flag}`, `; it is for kv ${name} ${actions.join(", ")}`);
  }
  if (name === "" || name === "cluster") {
    if (isSet("KV_SECRET") && isSet("KV_SECRET_FILE")) idle("KV_SECRET", " beside KV_SECRET_FILE");
    if (name === "cluster" && isSet("KV_NODEID"))
      idle("KV_NODEID", "; kv cluster starts all nodes");
    return warnings;
  }
  for (const flag of flags) {
    const variable = variableOf(flag);
    if (isSet(variable) && !isKnownVariable(variable) && !isGiven(flag))
      idle(variable, `; use --${flag}`);
  }
  if (!flags.includes("endpoints")) return warnings;
  if (isSet("KV_TOKEN") && isSet("KV_TOKEN_FILE") && !isGiven("token-file"))
    idle("KV_TOKEN", " beside KV_TOKEN_FILE");
  if (isGiven("token-file") && isGiven("secret-file"))
    idle("--token-file", " beside --secret-file");
  const isPlain = !(text("endpoints") ?? environment["KV_ENDPOINTS"] ?? "").includes("https://");
  for (const flag of ["ca-file", "cert"]) {
    if (isPlain && isGiven(flag)) idle(`--${flag}`, ", because no endpoint begins with https://");
  }
  return warnings;
}
