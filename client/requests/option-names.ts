/**
 * The options of each method, for `option-checks.ts`. Each method declares whether it reads, writes, or deletes a range.
 * So a deletion rejects a new option of a listing, until it obeys that option.
 */

import { jobOptionsInOrder, type JobOption } from "../wire/job-options.ts";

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
const jobGroupNames = ["group", "groupMax"] as const;
const indexQuery = [...read, "equals", "start", "end", "startsWith"] as const;
const indexList = [...indexQuery, "reverse", "limit", "cursor", "once"] as const;
const filter = [...read, "where", "flat", "scanMax"] as const;
const rows = [...range, "after", "limit", "reverse"] as const;
const timesOfSeries = ["from", "to"] as const;

const without = <Name extends string>(names: readonly Name[], others: readonly string[]): Name[] =>
  names.filter((name) => !others.includes(name));

/** Errors list the options of a job in this order. */
const jobOptions = jobOptionsInOrder(
  ...(["delay", "retry", "keysIfFailed", "contentType", "priority", "keep"] as const),
  ...(["id", "at", "keepId"] as const),
);

const jobNames = (applies: (option: JobOption) => boolean = () => true) =>
  jobOptions.filter(applies).map(({ name }) => name);

/** The options of `list` that decide which keys it shows. A new option of `list` is one of them, unless it is excluded here. */
export const selectingNames = without(list, [...read, "oneInstant"]);

export interface Declaration<Name extends string = string> {
  readonly names: readonly Name[];
  /** The outcome of a rejected call. */
  readonly outcome: "not_applied" | undefined;
  /** The unknown options that are rejected even if they are inherited. */
  readonly rejected: readonly string[];
  readonly guards: Guards;
}

/**
 * The options without which a call does more. A call rejects one that is present but not set, because a variable is probably unset
 * by mistake. Each name has the options that can stand in for it.
 */
type Guards = Readonly<Record<string, readonly string[]>>;

const guarded = <Name extends string>(
  declaration: Declaration<Name>,
  guards: Guards,
): Declaration<Name> => ({ ...declaration, guards: { ...declaration.guards, ...guards } });

const conditionGuards = { ifMatch: ["ifNoneMatch"], ifNoneMatch: ["ifMatch"] };
const boundGuards = { prefix: [], start: [], end: [], after: [], revision: [] };

/** Without its `prefix` or its `equals`, a call would select the keys of others. Only a watch has `key` beside `prefix`. */
const selectionGuards = (names: readonly string[]): Guards => ({
  ...(names.includes("prefix") && { prefix: ["key"] }),
  ...(names.includes("equals") && { equals: [] }),
});

function reads<const Name extends string>(names: readonly Name[]): Declaration<Name> {
  return { names, outcome: undefined, rejected: [], guards: selectionGuards(names) };
}

function writes<const Name extends string>(names: readonly Name[]): Declaration<Name> {
  return { names, outcome: "not_applied", rejected: [], guards: selectionGuards(names) };
}

/** With an option of `narrowing`, a read shows only a part of what the deletion would remove. */
function deletesRange<const Name extends string>(
  names: readonly Name[],
  narrowing: readonly string[] = narrowingNames,
): Declaration<Name> {
  return {
    names,
    outcome: "not_applied",
    rejected: without(narrowing, names),
    guards: boundGuards,
  };
}

const listings = {
  list: reads(list),
  keys: reads(list),
  count: reads([...range, ...keyRead]),
  index: reads(["flat", "unique"]),
  "objects.index": reads(["unique"]),
  "index.list": reads(indexList),
  "index.keys": reads(indexList),
  "index.first": reads([...indexQuery, "reverse", "once"]),
  "index.count": reads(indexQuery),
  findMany: reads([...filter, "orderBy", "limit", "cursor"]),
  findFirst: reads([...filter, "orderBy", "cursor"]),
  "count with where": reads(filter),
  totals: reads([...filter, "by", "sum"]),
};

const namesIn = (table: Readonly<Record<string, Declaration>>): string[] => [
  ...new Set(Object.values(table).flatMap(({ names }) => names)),
];

/** The options that narrow a listing or a count, of keys or of an index. */
const narrowingNames = without(namesIn(listings), [
  ...read,
  "oneInstant",
  "reverse",
  "once",
  "scanMax",
  "orderBy",
  "by",
  "sum",
]);

/** `test/client/option-names.test.ts` compares the options with the types. */
export const checkedMethods = {
  ...listings,

  "the selection of deleteRange": deletesRange([...selectingNames, "all", "queues"]),
  deleteRange: deletesRange([...write, "limit"]),
  "the operation deleteRange": deletesRange(["op", ...range, "limit", "all", "queues"]),
  "the selection of series.delete": deletesRange(
    ["prefix", "all"],
    [...timesOfSeries, ...narrowingNames],
  ),
  "series.delete": deletesRange(write, [...timesOfSeries, ...narrowingNames]),
  "objects.delete": deletesRange(call),
  "the selection of queues": deletesRange(["prefix"]),
  "the selection of streams": deletesRange(["prefix"]),
  "queues.delete": deletesRange(call),
  "streams.delete": deletesRange(call),

  put: guarded(
    writes([...conditional, "contentType", "ttl", "lease", "expiresAt"]),
    conditionGuards,
  ),
  delete: guarded(writes(conditional), conditionGuards),
  update: writes([...call, "ttl", "contentType", "expiresAt"]),
  incr: writes([...write, "min", "max", "ttl"]),
  touch: writes(write),
  getAndDelete: writes(write),
  commit: writes(write),
  transact: writes([...call, "onlyTx"]),
  "job.commit with a function": writes(call),
  "tx.put": writes(["ttl", "expiresAt", "lease", "contentType"]),
  "tx.findMany": writes(["where", "flat", "orderBy", "limit"]),
  "tx.findFirst": writes(["where", "flat", "orderBy"]),
  "tx.count": writes(["where", "flat"]),
  updateMany: guarded(writes([...call, "where", "flat", "all", "id", "scanMax"]), { id: [] }),
  "tx.list of a store": writes([...range, "reverse", "limit"]),
  "tx.list of an index": writes(["equals", "start", "end", "startsWith", "reverse", "limit"]),
  "the operation incr": writes(["op", "key", "by", "min", "max", "ttl"]),
  "the operation max": writes(["op", "key", "value"]),
  "the operation min": writes(["op", "key", "value"]),
  "the operation range": writes(["op", ...range, "limit"]),
  lease: writes(call),
  lock: writes(waiting),
  campaign: writes(waiting),
  "a change of the members": guarded(writes([...call, "revision"]), { revision: [] }),
  "cluster.transferLeadership": writes(call),
  "cluster.createKeyspace": writes([
    ...call,
    "replicas",
    "maxBytes",
    "zones",
    "shards",
    "shardDepth",
  ]),
  "cluster.compact": writes(call),
  "jobs.add": writes([...without(jobNames(), jobGroupNames), "output", ...jobGroupNames, ...call]),
  "jobs.with": writes(jobNames(({ name }) => name !== "id")),
  "tx.cancel": writes(["children"]),
  "jobs.take": writes(waiting),
  "jobs.cancel": writes([...call, "running", "finished", "children"]),
  "jobs.retryFailed": guarded(writes([...call, "id"]), { id: [] }),
  "jobs.delete": writes(call),
  "jobs.rerun": writes(call),
  "jobs.records": writes([...call, "all", "bytes"]),
  "jobs.pause": writes(call),
  "jobs.resume": writes(call),
  "jobs.limit": writes(call),
  "jobs.groupLimit": writes(call),
  "group.limit": writes(call),
  "group.pause": writes(call),
  "group.resume": writes(call),
  "group.delete": writes(call),
  "jobs.concurrency": writes(call),
  "the rate of jobs.limit": writes(["max", "per"]),
  "jobs.schedule": writes([...call, ...jobNames((each) => each.isOfSchedules === true), "catchUp"]),
  "the times of jobs.schedule": writes(["cron", "timeZone", "every", "overlap"]),
  "jobs.unschedule": writes(call),
  "jobs.signal": writes(call),
  "job.step": writes(["retry", "expect"]),
  "job.waitFor": reads(["timeout", "schema"]),
  "job.children": writes(jobNames((each) => !each.isNotOfChildren)),
  "job.giveBack": writes(["delay", "tried", "error"]),
  "job.finish": writes(["result"]),
  "job.commit": writes([...call, "result"]),
  "stream.append": writes(write),
  "stream.create": writes(write),
  "stream.close": writes(write),
  "stream.delete": writes(write),
  "series.lengthen": writes(write),
  migrateAll: writes([...call, "after", "flat"]),
  "objects.migrateAll": writes([...call, "after"]),
  "objects.retry": writes(call),
  "objects.discard": writes(call),
  "rows.list": writes(rows),
  "index.create": writes([...call, "wait"]),
  "index.deleteMatches": writes([...indexQuery, "reverse", "limit"]),
  "index.drop": writes(call),

  get: reads([...keyRead, "wait", "after"]),
  getMany: reads(keyRead),
  history: reads([...keyRead, "limit"]),
  mirror: reads([...range, ...call, "bytesMax", "onError"]),
  watch: reads(call),
  live: reads([...call, "where", "flat", "orderBy", "limit", "cursor", "scanMax"]),
  "index.status": reads(call),
  connect: reads([
    ...(["timeout", "token", "signal", "idempotencyKeys", "discover", "eachNodeOnce"] as const),
    ...(["warn", "onRequest", "fetch", "keyspace", "longReadTimeout", "sharedRevisions"] as const),
    "sharedRequests",
  ]),
  "the selection of watch": guarded(reads(watched), { key: range }),
  "the selection of a typed watch": guarded(reads(watched), { key: range }),
  "cluster.backup": reads([...call, "keyspaces", "level", "displaceHistory"]),
  leader: reads(call),
  shards: reads(call),
  request: reads(write),
  remote: reads(write),
  open: reads(call),
  follow: reads(call),
  "jobs.work": reads([
    ...call,
    "ttl",
    "concurrency",
    "timeout",
    "isolation",
    "onError",
    "onLost",
    "onRepeat",
  ]),
  "jobs.get": reads(call),
  "jobs.list": guarded(reads([...call, "limit", "group"]), { group: [] }),
  "jobs.list of ended jobs": guarded(reads([...call, "limit", "id", "group", "since", "until"]), {
    id: [],
    group: [],
  }),
  "jobs.result": reads([...call, "wait"]),
  "jobs.status": reads(call),
  "jobs.groups": reads(call),
  "group.status": reads(call),
  "jobs.schedules": reads(call),
  "jobs.progress": reads(call),
  stream: reads(["keep", "ttl", "expiresAt"]),
  "queues.list": reads(call),
  "streams.list": reads(call),
  "stream.info": reads(call),
  "stream.read": reads([...call, "after", "live", "level", "maxStale"]),
  "series.get": reads([...read, ...timesOfSeries, "points"]),
  "the selection of series.get": reads(["prefix"]),
  "the selection of series.list": reads(["prefix"]),
  "series.list": reads(read),
  "series.levels": reads(read),
  "objects.list": reads([...call, "after", "limit"]),
  "objects.rows": reads([...call, ...rows]),
  "objects.pending": reads(call),
  "objects.failed": reads(call),
  changes: guarded(reads([...call, "id", "since"]), { id: [] }),
  simulate: reads([...call, "seeds", "nodes", "objects", "keyspace"]),
  keyvStore: reads(["prefix"]),
  sessionStore: reads(["prefix", "ttl", "expiry"]),
  database: reads(["prefix", "transaction"]),
  secondaryStorage: reads(["prefix", "expiry"]),
  openKv: reads(["database", "expiry"]),
} satisfies Record<string, Declaration>;

export type CheckedMethod = keyof typeof checkedMethods;

export const namesOf = (method: CheckedMethod): readonly string[] => checkedMethods[method].names;

/** The options that a copy takes over from a prototype. A class may use the excluded names for its own members. */
export const inheritedNames = without(namesIn(checkedMethods), [
  ...["expiresAt", "keyspace", "flat", "equals", "cursor", "displaceHistory", "sharedRequests"],
  ...["value", "expiry", "database", "seeds", "nodes", "objects", "once", "startsWith"],
  ...["keep", "live"],
  ...jobGroupNames,
]);
