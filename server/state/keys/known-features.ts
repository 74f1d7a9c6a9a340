/** The features that this version of kv knows. `server/replica/members/features.ts` explains what a feature is. */

import type { Configuration } from "../../raft/configuration.ts";

/**
 * The values of `--features-of`, oldest first. `test/released/held-upgrade.long.test.ts` goes back to the last release.
 * The last value is this version, because the setting is still there when a node comes back from a later version.
 */
export const heldReleases = ["1.1.0", "1.2.0", "1.3.0", "1.4.0", "2.0.0"] as const;

export type HeldRelease = (typeof heldReleases)[number];

/** The first release that knows each feature. A name is never removed, and its meaning never changes. */
const firstReleases = {
  /** Stored results contain rejections as codes instead of sentences. */
  "result-codes": "0.2.0",
  /** Every member checks the tokens of HTTP requests, so the cluster may have some. */
  tokens: "0.2.0",
  /** Nodes with a shared secret encrypt their connections. A node that cannot is no longer accepted. */
  "encrypted-peers": "0.2.0",
  /** Members tell each other about their load, for `/v1/nodes`. */
  "node-reports": "0.2.0",
  /** The log may have commands of the second state machine, the series. */
  series: "0.2.0",
  /** The log may have writes to databases of Deno KV. */
  "deno-kv": "0.2.0",
  /** Only time deletes an idempotency key. Large results are stored apart, and a key may have a short life. */
  "lasting-requests": "0.3.0",
  /** The database has a second copy of each index. Earlier versions cannot open it. */
  "twin-indexes": "0.3.0",
  /** The number of keys with a time to live is no longer limited to `deadlinesMax`. */
  "unlimited-expiry": "0.3.0",
  /** The log may have batches: independent transactions that share an entry. */
  batches: "0.3.0",
  /** Voters promise the leader a read lease, so that it can answer reads with `level=lease` without a message. */
  "read-leases": "0.3.0",
  /** New values of series are appended in blocks and merged later, and pages are packed. */
  "series-blocks": "0.3.0",
  /** A key that a lease has already does not count again when it is put, so that put succeeds on a full lease. */
  "exact-lease-counts": "1.0.0",
  /** The calls of a request can have an entry each. The log may have entries that fail after a result that was too large. */
  "ordered-calls": "1.0.0",
  /** Successive entries of a chain store their results in one record. */
  "joined-results": "1.0.0",
  /** A transaction may have the operation `nextJobs`, which finishes jobs and takes the next ones. */
  "job-steps": "1.0.0",
  /** Jobs have lanes, an index by id, a pause and a rate limit. A transaction may have `putJob` and `finishJob`. */
  "job-options": "1.1.0",
  /** A deadline may be a date, a put may keep it, and `touch` may remove it. `expire` may name its keys. */
  deadlines: "1.2.0",
  /** The state machine orders new jobs, counts their lost leases, and decides when a job or a schedule has its turn. */
  "job-turns": "1.2.0",
  /** Every member stores a timed idempotency key under the same name (`api/access/key-scope.ts`), so clients may send them. */
  "timed-keys": "1.2.0",
  /** The log may have commands for indexes of values, and every write keeps these indexes. */
  indexes: "1.2.0",
  /** Jobs may have groups, which take turns. A token may name the lane of a group. */
  "job-groups": "1.4.0",
  /** Jobs may have records of their steps, be suspended, and report to a parent. A transaction may have `appendStep`. */
  "step-records": "1.4.0",
  /** A child that finishes with the placeholder of a result reports to its parent when the result has come, or is lost. */
  "late-child-results": "2.0.0",
  /** The log may have commands of the catalog, the cluster more than 16 members, and the peer port frames of shards. */
  keyspaces: "0.3.0",
  /** A keyspace may have several shards. An earlier version would take the first one for the whole keyspace. */
  shards: "0.3.0",
} as const satisfies Record<string, "0.2.0" | "0.3.0" | "1.0.0" | HeldRelease>;

export type Feature = keyof typeof firstReleases;

export const knownFeatures = Object.keys(firstReleases) as readonly Feature[];

/** The features that a release knows. Null means this version. */
export function featuresOfRelease(release: HeldRelease | null = null): readonly Feature[] {
  if (release === null) return knownFeatures;
  const later: readonly string[] = heldReleases.slice(heldReleases.indexOf(release) + 1);
  return knownFeatures.filter((name) => !later.includes(firstReleases[name]));
}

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
  if (features === undefined)
    featureSets.set(names, (features = new Set(names.filter(isKnownFeature))));
  return features;
}

export const isKnownFeature = (name: string): name is Feature =>
  knownFeatures.some((known) => known === name);

/** Versions without the feature `keyspaces` accept at most this many members. */
export const membersWithoutKeyspacesMax = 16;

/** The features that must be in force in a cluster with this many members. */
export const featuresForMembers = (count: number): Feature[] =>
  count > membersWithoutKeyspacesMax ? ["keyspaces"] : [];
