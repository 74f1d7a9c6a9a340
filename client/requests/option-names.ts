/**
 * Finds options that a call would ignore, in programs that no compiler has checked. A misspelled `prefix` would select
 * all keys, and a misspelled condition would not hold a write back.
 *
 * An ignored option gets one warning, and the call continues, because released programs pass one object to several
 * functions. There are three exceptions:
 *
 * - The methods in `strictMethods` reject options of which the library knows no name. The methods in `exactMethods` reject
 *   every unknown option.
 * - A deletion rejects a guard, such as `dryRun`, and an option with which a read shows only a part of the deleted data.
 * - A client with `strictOptions` rejects every option that it would ignore.
 */

import { badArgument } from "../values/error.ts";
import { warnOnce, type Warn } from "../values/warning.ts";
import { ownOptionFor } from "./foreign-options.ts";
import { isGuard, isSet } from "./deletion-guards.ts";

const call = ["signal"] as const;
const write = [...call, "idempotencyKey"] as const;
const read = [...call, "level", "minRevision", "maxStale"] as const;
const range = ["prefix", "start", "end"] as const;
const conditional = [...write, "ifMatch", "ifNoneMatch"] as const;
const keyRead = [...read, "revision"] as const;
const list = [
  ...range,
  ...keyRead,
  "after",
  "reverse",
  "limit",
  "delimiter",
  "oneInstant",
] as const;
const watched = [...range, ...call, "key", "since", "prev"] as const;
const waiting = [...call, "ttl", "wait"] as const;
const ofJob = ["retry", "keysIfFailed", "contentType", "priority", "keepResult"] as const;

const without = <Name extends string>(names: readonly Name[], others: readonly string[]): Name[] =>
  names.filter((name) => !others.includes(name));

/** The options of `list` that decide which keys it shows. A new option of `list` is one of them, unless it is excluded here. */
export const selectingNames = without(list, [...read, "oneInstant"]);

const ofKeyWrites = {
  put: [...conditional, "contentType", "ttl", "lease", "expiresAt"],
  delete: conditional,
  update: [...call, "ttl", "contentType", "expiresAt"],
  incr: [...write, "min", "max", "ttl"],
  touch: write,
  getAndDelete: write,
  deleteRange: [...write, "limit"],
  "the selection of deleteRange": selectingNames,
  commit: write,
  "the commit of a deletion": write,
} as const;

const ofKeyReads = {
  get: [...keyRead, "wait", "after"],
  getMany: keyRead,
  history: [...keyRead, "limit"],
  list,
  keys: list,
  count: [...range, ...keyRead],
  mirror: [...range, ...call, "bytesMax", "onError"],
  watch: call,
} as const;

const ofOtherWrites = {
  "the operation incr": ["op", "key", "by", "min", "max", "ttl"],
  lease: call,
  lock: waiting,
  campaign: waiting,
  "a change of the members": [...call, "revision"],
  "cluster.transferLeadership": call,
  "cluster.compact": call,
  "jobs.add": ["delay", ...ofJob, "id", "at", "keepId", "idUntil"],
  "jobs.take": waiting,
  "jobs.cancel": [...call, "running", "finished"],
  "jobs.retryFailed": [...call, "id"],
  "jobs.pause": call,
  "jobs.resume": call,
  "jobs.limit": call,
  "jobs.concurrency": call,
  "the rate of jobs.limit": ["max", "per"],
  "jobs.schedule": [...call, ...ofJob, "catchUp"],
  "the times of jobs.schedule": ["cron", "timeZone", "every", "overlap"],
  "jobs.unschedule": call,
  "job.giveBack": ["delay", "tried", "error"],
  "job.finish": ["result"],
  "job.commit": [...call, "result"],
  "series.delete": write,
  "the selection of series.delete": ["prefix"],
  "series.lengthen": write,
  "objects.delete": call,
  "objects.retry": call,
  "objects.discard": call,
  "rows.list": [...range, "after", "limit", "reverse"],
} as const;

const indexQuery = [...read, "equals", "start", "end"] as const;
const indexList = [...indexQuery, "reverse", "limit", "cursor"] as const;
const ofIndexWrites = { "index.create": [...call, "wait"], "index.drop": call } as const;
const ofIndexes = {
  ...ofIndexWrites,
  index: ["flat"],
  "index.status": call,
  "index.list": indexList,
  "index.keys": indexList,
  "index.first": [...indexQuery, "reverse"],
  "index.count": indexQuery,
} as const;

/** The options of each call. `test/client/option-names.test.ts` compares them with the types. */
export const optionNames = {
  ...ofKeyWrites,
  ...ofKeyReads,
  ...ofOtherWrites,
  ...ofIndexes,
  connect: [
    ...(["timeout", "token", "signal", "idempotencyKeys", "discover", "eachNodeOnce"] as const),
    ...(["warn", "onRequest", "fetch", "keyspace", "longReadTimeout", "sharedRevisions"] as const),
    "strictOptions",
    "edition",
  ],
  "the selection of watch": watched,
  "the selection of a typed watch": watched,
  "cluster.backup": [...call, "keyspaces", "level", "displaceHistory"],
  leader: call,
  shards: call,
  request: write,
  remote: write,
  open: call,
  follow: call,
  "jobs.work": [...call, "ttl", "concurrency", "timeout", "isolation", "onError", "onLost"],
  "jobs.get": call,
  "jobs.list": [...call, "limit"],
  "jobs.result": [...call, "wait"],
  "jobs.status": call,
  "jobs.schedules": call,
  "series.get": [...read, "from", "to", "points"],
  "series.list": read,
  "series.levels": read,
  "objects.list": [...call, "after", "limit"],
  "objects.rows": [...call, ...ofOtherWrites["rows.list"]],
  "objects.pending": call,
  "objects.failed": call,
  changes: [...call, "id", "since"],
} as const;

type Method = keyof typeof optionNames;
export type { Method as CheckedMethod };

/** No released program loses a call by these rejections. Adding an older method here would break programs. */
const strictMethods: ReadonlySet<Method> = new Set<Method>([
  ...(["put", "list", "keys", "count", "mirror", "history", "shards", "remote"] as const),
  ...(["the selection of deleteRange", "the selection of watch"] as const),
  ...(["objects.list", "objects.rows", "objects.pending", "objects.failed"] as const),
  ...(["objects.delete", "objects.retry", "objects.discard"] as const),
]);

/** These calls reject every unknown option, because they would change other jobs, use other times or find other values without it. */
const exactMethods: ReadonlySet<Method> = new Set<Method>([
  ...(["jobs.retryFailed", "jobs.schedule", "job.commit"] as const),
  ...(["the times of jobs.schedule", "the rate of jobs.limit"] as const),
  ...(Object.keys(ofIndexes) as Method[]),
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

const timesOfSeries = without(optionNames["series.get"], [...read, "points"]);

/** With these options, a read shows only a part of what the deletion would remove. */
const narrowingNames: Partial<Record<Method, readonly string[]>> = {
  "series.delete": timesOfSeries,
  "the selection of series.delete": without([...timesOfSeries, ...selectingNames], ["reverse"]),
  // A loop may pass the options of `objects.list` to the deletion of each listed object.
  "objects.delete": without(optionNames["objects.rows"], [
    ...optionNames["objects.list"],
    "reverse",
  ]),
};

/** `expiresAt` is left out, because a call such as `deleteRange({ expiresAt })` must not pass as one with shared options. */
const namesIn = (table: Readonly<Record<string, readonly string[]>>): string[] =>
  Object.values(table)
    .flat()
    .filter((name) => name !== "expiresAt");

/**
 * Calls about keys are stricter: `list({ from: "a" })` must not list all keys because series have that option.
 * `put(key, value, { revision })` must not ignore `revision`, which is an option of reads.
 */
const keyNames = [...namesIn(ofKeyWrites), ...namesIn(ofKeyReads), "since", "prev"].filter(
  (name) => name !== "revision",
);
/** `keyspace` of `connect` and the options of indexes are left out, so that a call such as `objects.list({ equals })` is rejected. */
export const allOptionNames = without(namesIn(optionNames), [
  "keyspace",
  "edition",
  "flat",
  "equals",
  "cursor",
  "displaceHistory",
]);

/** The `warn` of each client with `strictOptions`. */
const strictClients = new WeakSet<Warn>();

/** Returns a `warn` with which `checkOptions` rejects all unknown options. It is a new function, because clients may share `warn`. */
export function withStrictOptions(warn: Warn): Warn {
  const own: Warn = (message) => warn(message);
  strictClients.add(own);
  return own;
}

/**
 * Returns the options for the call: an empty object if the argument is no object of options, such as the index that `map`
 * passes. Calls `warn` once for each option that `method` ignores. The exceptions above throw `bad_request` instead.
 */
export function checkOptions<T extends object>(method: Method, options: T, warn?: Warn): T {
  const given: unknown = options;
  const isExact = exactMethods.has(method);
  const isStrict = isExact || strictMethods.has(method);
  if (typeof given === "number" && keyDeletions.has(method)) {
    const remedy = `if the number is an index, use the callback (each) => kv.${method}(each)`;
    const detail = `${method} takes an object of options, not a number; ${adviceFor(method)}; ${remedy}`;
    throw badArgument(detail, "options", { outcome: "not_applied" });
  }
  if (typeof given !== "object" || given === null || (Array.isArray(given) && !isStrict)) {
    const detail = isExact
      ? `${method} takes an object; ${adviceFor(method)}`
      : 'options are an object, such as { prefix: "user/" } or { ttl: "30s" }';
    if (isStrict || hasStrictOptions(warn))
      throw badArgument(detail, "options", { outcome: outcomeOf(method) });
    if (warn !== undefined) warnOnce(warn, `kv: ${method} ignores an argument; ${detail}`);
    return {} as T;
  }
  const names: readonly string[] = optionNames[method];
  for (const name of Object.keys(options)) {
    if (names.includes(name)) continue;
    const advice =
      name === "keyspace"
        ? "call the method on kv.keyspace(name) instead"
        : adviceFor(method, name);
    const isShared = hasKnownName(method, options);
    const value = options[name as keyof T];
    const isUnset = value === undefined;
    // A call that names a keyspace must not read or change another keyspace.
    const namesKeyspace = name === "keyspace" && !isUnset;
    // In a shared object, a name such as `revision` may be meant for another call.
    const isOfOtherCall = isShared && allOptionNames.includes(name);
    const guardsDeletion = deletions.has(method) && isGuard(name, value) && !isOfOtherCall;
    const narrows = isSet(value) && narrowingNames[method]?.includes(name) === true;
    const isNeverIgnored =
      guardsDeletion || narrows || (!isUnset && (isExact || hasStrictOptions(warn)));
    if (isNeverIgnored || ((isStrict || namesKeyspace) && !isShared)) {
      const detail = `there is no option \`${name}\` in ${method}; ${advice}`;
      throw badArgument(detail, name, { outcome: outcomeOf(method) });
    }
    if (warn === undefined || (isShared && isUnset)) continue;
    warnOnce(warn, `kv: ${method} ignores the option \`${name}\`; ${advice}`);
  }
  return options;
}

/** Gives one warning about an argument that a call cannot use. With `strictOptions`, it throws `bad_request` instead. */
export function ignoreArgument(
  {
    method,
    field,
    outcome,
  }: { readonly method: string; readonly field: string; readonly outcome?: "not_applied" },
  detail: string,
  warn: Warn,
): void {
  if (hasStrictOptions(warn)) throw badArgument(detail, field, { outcome });
  warnOnce(warn, `kv: ${method} ignores an argument; ${detail}`);
}

const hasStrictOptions = (warn: Warn | undefined): boolean =>
  warn !== undefined && strictClients.has(warn);

/** `unknownName` is the option that the method does not have. */
function adviceFor(method: Method, unknownName = ""): string {
  const names: readonly string[] = optionNames[method];
  const all = `its options are ${names.join(", ")}`;
  const meant = ownOptionFor(unknownName, names);
  if (meant !== undefined) return `use ${meant}; ${all}`;
  const times: readonly string[] = optionNames["the times of jobs.schedule"];
  if (method === "jobs.schedule" && times.includes(unknownName))
    return `it belongs in the second argument, with the times; ${all}`;
  // BullMQ takes the name of a job first, and then its data.
  return method === "jobs.add" ? `${all}; the data of a job belongs in the first argument` : all;
}

function hasKnownName(method: Method, options: object): boolean {
  // Programs pass their whole configuration.
  if (method === "connect") return true;
  const known = method in ofKeyWrites || method in ofKeyReads ? keyNames : allOptionNames;
  return [...known, ...optionNames[method]].some((name) => name in options);
}

const outcomeOf = (method: Method): "not_applied" | undefined =>
  method in ofKeyWrites || method in ofOtherWrites || method in ofIndexWrites
    ? "not_applied"
    : undefined;
