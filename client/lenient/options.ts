/**
 * The rules for options without an edition. An ignored option gets one warning, and the call continues, because released
 * programs pass one object to several functions. There are three exceptions:
 *
 * - The methods in `strictMethods` reject options of which the library knows no name. The methods in `exactMethods` reject
 *   every unknown option.
 * - A deletion rejects a guard, such as `dryRun`, and an option with which a read shows only a part of the deleted data.
 * - A client with `strictOptions` rejects every option that it would ignore.
 */

import {
  adviceFor,
  checkOptions,
  exactOptions,
  objectAdvice,
  rejection,
  rejectNarrowing,
  unknownOption,
  warnOfArgument,
  warnOfOption,
} from "../requests/option-checks.ts";
import { namesWithoutEdition, type CheckedMethod as Method } from "../requests/option-names.ts";
import type { OptionRules } from "../requests/rules.ts";
import type { Warn } from "../values/warning.ts";
import { isGuard, newIndexFilter, withoutIndex } from "./deletion-guards.ts";

/** No released program loses a call by these rejections. Adding an older method here would break programs. */
const strictMethods: ReadonlySet<Method> = new Set<Method>([
  ...(["put", "list", "keys", "count", "mirror", "history", "shards", "remote"] as const),
  ...(["the selection of deleteRange", "the selection of watch"] as const),
  ...(["objects.list", "objects.rows", "objects.pending", "objects.failed"] as const),
  ...(["objects.delete", "objects.retry", "objects.discard"] as const),
]);

/** These calls reject every unknown option, because they would change other jobs or use other times without it. */
const exactMethods: ReadonlySet<Method> = new Set<Method>([
  "jobs.retryFailed",
  "jobs.schedule",
  "job.commit",
]);

/** In these calls, a number in place of the options can only mean a revision or a limit. */
const keyDeletions: ReadonlySet<Method> = new Set<Method>([
  "delete",
  "getAndDelete",
  "deleteRange",
]);
const deletions: ReadonlySet<Method> = new Set<Method>([
  ...keyDeletions,
  ...(["the selection of deleteRange", "the commit of a deletion", "series.delete"] as const),
  ...(["objects.delete", "objects.discard", "cluster.compact", "a change of the members"] as const),
  "the selection of series.delete",
]);

/** Calls about keys know only the `keyNames`: `list({ from: "a" })` must not list all keys because series have that option. */
const keyMethods: ReadonlySet<Method> = new Set<Method>([
  ...keyDeletions,
  ...(["put", "update", "incr", "touch", "commit", "the commit of a deletion"] as const),
  ...(["get", "getMany", "history", "list", "keys", "count", "mirror", "watch"] as const),
  "the selection of deleteRange",
]);

/** The names by which 1.2.0 recognizes a shared object. They are frozen, because a further name would turn a rejection into a warning. */
const keyNames = [
  ...["signal", "idempotencyKey", "ifMatch", "ifNoneMatch", "contentType", "ttl", "lease"],
  ...["min", "max", "limit", "prefix", "start", "end", "after", "reverse", "delimiter", "level"],
  ...["minRevision", "maxStale", "wait", "oneInstant", "bytesMax", "onError", "since", "prev"],
];
const sharedNames = [
  ...keyNames,
  ...["revision", "op", "key", "by", "delay", "retry", "keysIfFailed", "priority", "keepResult"],
  ...["id", "at", "keepId", "idUntil", "running", "finished", "per", "catchUp", "cron"],
  ...["timeZone", "every", "overlap", "tried", "error", "result", "timeout", "token"],
  ...["idempotencyKeys", "discover", "eachNodeOnce", "warn", "onRequest", "fetch"],
  ...["longReadTimeout", "sharedRevisions", "strictOptions", "keyspaces", "concurrency"],
  ...["isolation", "onLost", "from", "to", "points"],
];

export function lenientOptions(warn: Warn, strictOptions: boolean): OptionRules {
  const ofClient = { warn, strictOptions };
  const silent = { warn: undefined, strictOptions: false };
  return {
    check: (method, options) => check(method, options, ofClient),
    precheck: (method, options) => check(method, options, silent),
    ignore: strictOptions
      ? exactOptions.ignore
      : ({ method }, detail) => warnOfArgument(method, detail, warn),
    withoutIndex,
    newIndexFilter,
  };
}

function check<T extends object>(
  method: Method,
  options: T,
  { warn, strictOptions }: { readonly warn: Warn | undefined; readonly strictOptions: boolean },
): T {
  if (exactMethods.has(method)) return checkOptions(method, options);
  const given: unknown = options;
  const isStrict = strictMethods.has(method);
  if (typeof given === "number" && keyDeletions.has(method)) {
    const remedy = `if the number is an index, use the callback (each) => kv.${method}(each)`;
    const detail = `${method} takes an object of options, not a number; ${adviceFor(method)}; ${remedy}`;
    throw rejection(method, detail, "options");
  }
  if (typeof given !== "object" || given === null || (Array.isArray(given) && !isStrict)) {
    if (isStrict || strictOptions) throw rejection(method, objectAdvice, "options");
    if (warn !== undefined) warnOfArgument(method, objectAdvice, warn);
    return {} as T;
  }
  rejectNarrowing(method, options);
  const names = namesWithoutEdition(method);
  for (const name of Object.keys(options)) {
    // With these rules, the value of `edition` is no edition of kv.
    if (names.includes(name) && name !== "edition") continue;
    const isShared = hasKnownName(method, options);
    const value = options[name as keyof T];
    const isUnset = value === undefined;
    // A call that names a keyspace must not read or change another keyspace.
    const namesKeyspace = name === "keyspace" && !isUnset;
    // In a shared object, a name such as `revision` may be meant for another call.
    const isOfOtherCall = isShared && sharedNames.includes(name);
    const guardsDeletion = deletions.has(method) && isGuard(name, value) && !isOfOtherCall;
    const isNeverIgnored = guardsDeletion || (!isUnset && strictOptions);
    if (isNeverIgnored || ((isStrict || namesKeyspace) && !isShared))
      throw unknownOption(method, name);
    if (warn !== undefined && !(isShared && isUnset)) warnOfOption(method, name, warn);
  }
  return options;
}

function hasKnownName(method: Method, options: object): boolean {
  // Programs pass their whole configuration.
  if (method === "connect") return true;
  const known = keyMethods.has(method) ? keyNames : sharedNames;
  return [...known, ...namesWithoutEdition(method)].some((name) => name in options);
}
