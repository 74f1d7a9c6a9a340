/** Environment variables: detects misspelled variables of kv, and ignores proxy settings. */

import { editDistance } from "../../server/store/format/edit-distance.ts";
import { connectionFlags, keyspaceFlags } from "./endpoints.ts";
import { variableOf, type Environment } from "./flag.ts";
import { nodeFlags } from "./node-flags.ts";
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

const variables: readonly string[] = [
  ...Object.keys({ ...nodeFlags, ...connectionFlags, ...keyspaceFlags }).map(variableOf),
  "KV_SECRET",
  "KV_TOKEN",
  "KV_WARM_UP",
  // A service reads these.
  "KV_METHOD_TIMEOUT",
  "KV_AFTER_METHOD_TIMEOUT",
  "KV_EXIT_IN_METHOD",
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
];

export const isKnownVariable = (name: string): boolean => variables.includes(name);

/** Kubernetes and Docker set such variables for a service whose name begins with "kv". */
const serviceVariable =
  /_(?:SERVICE_(?:HOST|PORT)(?:_\w+)?|PORT(?:_\d+_(?:TCP|UDP|SCTP)(?:_\w+)?)?)$/;

export interface UnknownVariable {
  readonly name: string;
  /** The line for the log. */
  readonly warning: string;
  /** Whether it is similar to a variable of kv. */
  readonly isMisspelled: boolean;
}

/** Variables that begin with `KV_` but have no meaning for kv. */
export function unknownVariables(environment: Environment): UnknownVariable[] {
  const names = Object.keys(environment).filter(
    (name) => name.startsWith("KV_") && !isKnownVariable(name) && !serviceVariable.test(name),
  );
  const unknown = names.map((name) => {
    const meant = nearestTo(name);
    const advice = meant === null ? "kv --help lists the flags" : `did you mean ${meant}?`;
    const warning = `unknown variable ${name} has no effect; ${advice}`;
    return { name, warning, isMisspelled: meant !== null };
  });
  if (/^[01]?$/.test(environment["KV_WARM_UP"] ?? "")) return unknown;
  const warning = "this value of KV_WARM_UP has no effect; use 0 or 1";
  return [...unknown, { name: "KV_WARM_UP", warning, isMisspelled: false }];
}

/** Warns only of variables similar to those of kv. Others may belong to programs around kv. */
export const misspellingWarnings = (
  environment: Environment,
  except: readonly string[] = [],
): string[] =>
  unknownVariables(environment)
    .filter(({ name, isMisspelled }) => isMisspelled && !except.includes(name))
    .map(({ warning }) => warning);

const misspellingsMax = 2;

function nearestTo(name: string): string | null {
  const distances = variables.map((known) => ({ known, distance: editDistance(name, known) }));
  const [nearest] = distances.sort((a, b) => a.distance - b.distance);
  if (nearest !== undefined && nearest.distance <= misspellingsMax) return nearest.known;
  // Other tools have many names for this setting, and a wrong one leaves the archive without its key.
  return /^KV_S3_.*(?:KMS|SSE_KEY)/.test(name) ? "KV_S3_SSE_KMS_KEY_ID" : null;
}
