/** Environment variables: detects misspelled variables of kv, and ignores proxy settings. */

import { editDistance } from "../../server/store/format/edit-distance.ts";
import {
  connectionFlags,
  keyspaceFlags,
  outerEndpointsVariable,
  outerKeyspaceVariable,
} from "./endpoints.ts";
import { variableOf, type Environment } from "./flag.ts";
import { nodeFlags } from "./node-flags.ts";
import { UsageError } from "../process/exit.ts";
import { lifelineVariable, localTokenVariable } from "../process/input.ts";
import { pipesVariable } from "../process/private-file.ts";

/** The environment at the start of the process. Commands that kv runs get it unchanged. */
export const givenEnvironment: NodeJS.ProcessEnv = { ...process.env };
// A command that runs while a lock or a job is held needs a token, but never the secret of the nodes.
delete givenEnvironment["KV_SECRET"];

const proxyVariables = ["HTTP_PROXY", "http_proxy", "ALL_PROXY", "all_proxy"];

/**
 * Makes all connections direct, even if a web proxy is set. The nodes are on this machine or in its
 * network, where a proxy often cannot reach them, and a proxy would see every value. The runtimes differ:
 * some use the proxy only for `fetch`, others for all requests. Call this before the first request.
 */
export function ignoreProxies(): void {
  for (const name of proxyVariables) delete process.env[name];
  // Node.js has read the other variables already.
  process.env["NO_PROXY"] = "*";
  process.env["no_proxy"] = "*";
}

/** The variables that a node reads, also inside a program. A standby is a client of its source. */
export const nodeVariables: readonly string[] = [
  ...Object.keys(nodeFlags).map(variableOf),
  ...Object.keys(connectionFlags)
    .filter((flag) => flag !== "endpoints")
    .map(variableOf),
  "KV_SECRET",
  "KV_TOKEN",
  "KV_WARM_UP",
  // A service reads these.
  "KV_METHOD_TIMEOUT",
  "KV_AFTER_METHOD_TIMEOUT",
  "KV_EXIT_IN_METHOD",
];

const variables: readonly string[] = [
  ...nodeVariables,
  ...Object.keys({ ...connectionFlags, ...keyspaceFlags }).map(variableOf),
  // The archiver reads these.
  "KV_KEY_FILE",
  "KV_S3_SSE",
  "KV_S3_SSE_KMS_KEY_ID",
  lifelineVariable,
  localTokenVariable,
  pipesVariable,
  // kv sets these for a command that runs while a lock is held. The command may run kv.
  "KV_LOCK_TOKEN",
  "KV_LOCK_LEASE",
  "KV_ELECTION_TOKEN",
  "KV_ELECTION_LEASE",
  "KV_JOB_ID",
  "KV_JOB_ATTEMPT",
  "KV_JOB_GROUP",
  outerKeyspaceVariable,
  outerEndpointsVariable,
];

/** Kubernetes and Docker set such variables for a service whose name begins with "kv". */
const serviceVariable =
  /_(?:SERVICE_(?:HOST|PORT)(?:_\w+)?|PORT(?:_\d+_(?:TCP|UDP|SCTP)(?:_\w+)?)?)$/;

/** Scripts often use these names for values of their own, so they never stop a command or a node. */
export const scriptVariables: readonly string[] = ["KV_FILE", "KV_PREFIX", "KV_TOKENS", "KV_TTL"];

/** The variables that begin with `KV_` but have no meaning for kv. */
export const unknownNames = (environment: Environment): string[] =>
  Object.keys(environment).filter(
    (name) => name.startsWith("KV_") && !variables.includes(name) && !serviceVariable.test(name),
  );

export interface UnknownVariable {
  readonly name: string;
  /** The line for the log. */
  readonly warning: string;
}

/** The variables that a node reports as having no effect. They may belong to programs around kv. */
export function unknownVariables(environment: Environment): UnknownVariable[] {
  const unknown = unknownNames(environment).map((name) => ({
    name,
    warning: `unknown variable ${name} has no effect; kv --help lists the flags`,
  }));
  if (/^[01]?$/.test(environment["KV_WARM_UP"] ?? "")) return unknown;
  const warning = "this value of KV_WARM_UP has no effect; use 0 or 1";
  return [...unknown, { name: "KV_WARM_UP", warning }];
}

/**
 * Throws a `UsageError` if a variable resembles one of `among`, because its default would count in its place.
 * The variables in `except` are not checked.
 */
export function rejectMisspellings(
  environment: Environment,
  { among = variables, except = [] }: { among?: readonly string[]; except?: readonly string[] },
): void {
  for (const name of unknownNames(environment)) {
    const meant = except.includes(name) || scriptVariables.includes(name) ? null : nearestTo(name);
    if (meant !== null && among.includes(meant))
      throw new UsageError(`unknown variable ${name}; did you mean ${meant}? Correct or unset it`);
  }
}

/** Two changes turn a short name into an unrelated one, such as `KV_TTL` into `KV_HTTP`. */
const misspellingsMax = (name: string): number => (name.length <= 8 ? 1 : 2);

function nearestTo(name: string): string | null {
  const distances = variables.map((known) => ({ known, distance: editDistance(name, known) }));
  const [nearest] = distances.sort((a, b) => a.distance - b.distance);
  if (nearest !== undefined && nearest.distance <= misspellingsMax(name)) return nearest.known;
  // Other tools have many names for this setting, and a wrong one leaves the archive without its key.
  return /^KV_S3_.*(?:KMS|SSE_KEY)/.test(name) ? "KV_S3_SSE_KMS_KEY_ID" : null;
}
