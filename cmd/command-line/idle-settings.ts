/** Finds flags and variables that are valid, but have no effect where they are given. */

import { endpointsOf } from "../../node/config/endpoints.ts";
import { scriptVariables, unknownNames } from "../../node/config/environment.ts";
import { variableOf, type Environment } from "../../node/config/flag.ts";
import { UsageError } from "../../node/process/exit.ts";
import type { Invocation, Subcommand } from "./subcommand.ts";

const withoutUnderscores = (name: string): string => name.replaceAll("_", "");

/** The keys of other products' APIs are no keys of an archive. */
const namesArchiveKey = (name: string): boolean =>
  /KEY(?!SPACE)|ENCRYPT|PASSPHRASE/.test(name) && !/_(?:API|ACCESS|S3)_/.test(name);

/** The flag that an unknown variable seems to set. Undefined if the flag is given, or if an argument passes the value on. */
function flagMeantBy(
  [name, value = ""]: readonly [string, string | undefined],
  flags: Subcommand["flags"],
  given: Invocation,
): string | undefined {
  const flag = Object.keys(flags).find(
    (each) => withoutUnderscores(variableOf(each)) === withoutUnderscores(name),
  );
  if (flag === undefined || value === "" || given.flags[flag] !== undefined) return undefined;
  // A misspelling of a variable that kv reads has its own message.
  if (unknownNames({ [variableOf(flag)]: "" }).length === 0) return undefined;
  const texts = [...given.words, ...Object.values(given.flags).flat().map(String)];
  const isPassed = flags[flag]?.value !== undefined && texts.some((text) => text.startsWith(value));
  return isPassed ? undefined : flag;
}

/** Throws a `UsageError` for a variable that seems to change what the command does, but that kv does not read. */
export function rejectIdleVariables(
  { usage, flags }: Subcommand,
  given: Invocation,
  environment: Environment,
): void {
  const isPlainArchiver =
    usage.startsWith("archive ") &&
    given.words[0] === "run" &&
    given.flags["key-file"] === undefined &&
    environment["KV_KEY_FILE"] === undefined;
  for (const name of unknownNames(environment)) {
    if (environment[name] === "") continue;
    if (isPlainArchiver && namesArchiveKey(name)) {
      const advice = "use KV_KEY_FILE, or unset it";
      throw new UsageError(`unknown variable ${name} would not encrypt the archive; ${advice}`);
    }
    const flag = flagMeantBy([name, environment[name]], flags, given);
    if (flag !== undefined && !scriptVariables.includes(name))
      throw new UsageError(`kv does not read ${name}; use --${flag}, or unset the variable`);
  }
}

/** One warning for each harmless setting without an effect. Throws a `UsageError` for a harmful one. */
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
    if (!actions || !isGiven(flag) || actions.includes(given.words[0] ?? "")) continue;
    const meant = `kv ${name} ${actions.join(", ")}`;
    // These flags name data to restore, so `keyspace create` would make an empty keyspace instead.
    if (name === "keyspace") throw new UsageError(`--${flag} is only for ${meant}`);
    idle(`--${flag}`, `; it is for ${meant}`);
  }
  for (const variable of ["KV_PREFIX", "KV_TTL"]) {
    if (flagMeantBy([variable, environment[variable]], flags, given) !== undefined)
      idle(variable, "; kv does not read this variable");
  }
  if (startsNodes) {
    if (isSet("KV_SECRET") && isSet("KV_SECRET_FILE")) idle("KV_SECRET", " beside KV_SECRET_FILE");
    if (name === "cluster" && isSet("KV_NODEID"))
      idle("KV_NODEID", "; kv cluster starts all nodes");
    return warnings;
  }
  if ((name === "backup" || name === "export") && isSet("KV_KEY_FILE"))
    idle("KV_KEY_FILE", `; the output of kv ${name} is not encrypted`);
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
