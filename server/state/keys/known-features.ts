/** The features that this version of kv knows. `server/replica/members/features.ts` explains what a feature is. */

import type { Configuration } from "../../raft/configuration.ts";

/** A name is never removed, and its meaning never changes. */
export const knownFeatures = [
  /** Stored results contain rejections as codes instead of sentences. */
  "result-codes",
  /** Every member checks the tokens of HTTP requests, so the cluster may have some. */
  "tokens",
  /** Nodes with a shared secret encrypt their connections. A node that cannot is no longer accepted. */
  "encrypted-peers",
  /** Members tell each other about their load, for `/v1/nodes`. */
  "node-reports",
  /** The log may have commands of the second state machine, the series. */
  "series",
  /** The log may have writes to databases of Deno KV. */
  "deno-kv",
  /** Only time deletes an idempotency key. Large results are stored apart, and a key may have a short life. */
  "lasting-requests",
  /** The database has a second copy of each index. Earlier versions cannot open it. */
  "twin-indexes",
  /** The number of keys with a time to live is no longer limited to `deadlinesMax`. */
  "unlimited-expiry",
  /** The log may have batches: independent transactions that share an entry. */
  "batches",
  /** Voters promise the leader a read lease, so that it can answer reads with `level=lease` without a message. */
  "read-leases",
  /** New values of series are appended in blocks and merged later, and pages are packed. */
  "series-blocks",
  /** A key that a lease has already does not count again when it is put, so that put succeeds on a full lease. */
  "exact-lease-counts",
  /** The calls of a request can have an entry each. The log may have entries that fail after a result that was too large. */
  "ordered-calls",
  /** Successive entries of a chain store their results in one record. */
  "joined-results",
  /** A transaction may have the operation `nextJobs`, which finishes jobs and takes the next ones. */
  "job-steps",
  /** Jobs have lanes, an index by id, a pause and a rate limit. A transaction may have `putJob` and `finishJob`. */
  "job-options",
  /** A deadline may be a date, a put may keep it, and `touch` may remove it. `expire` may name its keys. */
  "deadlines",
  /** The state machine orders new jobs, counts their lost leases, and decides when a job or a schedule has its turn. */
  "job-turns",
  /** Every member stores a timed idempotency key under the same name (`api/access/key-scope.ts`), so clients may send them. */
  "timed-keys",
  /** The log may have commands for indexes of values, and every write keeps these indexes. */
  "indexes",
  /** The log may have commands of the catalog, the cluster more than 16 members, and the peer port frames of shards. */
  "keyspaces",
  /** A keyspace may have several shards. An earlier version would take the first one for the whole keyspace. */
  "shards",
] as const satisfies readonly string[];

export type Feature = (typeof knownFeatures)[number];

/** Whether the feature waits until a request needs it. Until then, the cluster can go back to an earlier version. */
export const isOnRequest = (name: string): boolean => name === "keyspaces" || name === "shards";

/** The features that come into force by themselves. */
export const automaticFeatures: readonly Feature[] = knownFeatures.filter(
  (name) => !isOnRequest(name),
);

/** Whether the feature is in force. `configuration` is null if the log has no configuration entry yet. */
export const isActive = (
  configuration: Pick<Configuration, "features"> | null,
  feature: Feature,
): boolean => configuration?.features?.includes(feature) ?? false;

/** The features in force at an entry of the log. */
export type Features = ReadonlySet<Feature>;

export const noFeatures: Features = new Set();

const featureSets = new WeakMap<readonly string[], Features>();

/** Builds one set for each configuration, so that applying an entry does not allocate a set. */
export function featuresIn(configuration: Pick<Configuration, "features"> | null): Features {
  const names = configuration?.features;
  if (names === undefined) return noFeatures;
  let features = featureSets.get(names);
  if (features === undefined) featureSets.set(names, (features = new Set(names.filter(isKnown))));
  return features;
}

const isKnown = (name: string): name is Feature => knownFeatures.some((known) => known === name);

/** Versions without the feature `keyspaces` accept at most this many members. */
export const membersWithoutKeyspacesMax = 16;

/** The features that must be in force in a cluster with this many members. */
export const featuresForMembers = (count: number): Feature[] =>
  count > membersWithoutKeyspacesMax ? ["keyspaces"] : [];
