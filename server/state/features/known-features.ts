/** The features that this version of kv knows. `server/replica/members/features.ts` explains what a feature is. */

import type { Configuration } from "../../raft/configuration.ts";
import type { TransactionCommand, TransactionOperation } from "../commands/transaction.ts";

/**
 * The features that version 1.4.0 enables by itself. Every member knows them, and a replica takes no write until they are in
 * force. So only the replay of older entries (`../earlier/`) and the readers of stored formats ask for one of them.
 */
export const baseline = [
  "batches",
  "deadlines",
  "deno-kv",
  "encrypted-peers",
  "exact-lease-counts",
  "indexes",
  "job-groups",
  "job-options",
  "job-steps",
  "job-turns",
  "joined-results",
  "lasting-requests",
  "node-reports",
  "ordered-calls",
  "read-leases",
  "result-codes",
  "series",
  "series-blocks",
  "step-records",
  "timed-keys",
  "tokens",
  "twin-indexes",
  "unlimited-expiry",
] as const;

/**
 * The values of `--features-of`, oldest first. `test/released/held-upgrade.long.test.ts` goes back to the last release.
 * The last value is this version, because the setting is still there when a node comes back from a later version.
 */
export const heldReleases = ["1.4.0", "2.0.0"] as const;

export type HeldRelease = (typeof heldReleases)[number];

/** The other features, each with the oldest hold that includes it. A name is never removed, and its meaning never changes. */
const firstReleases = {
  /** The log may have commands of the catalog, the cluster more than 16 members, and the peer port frames of shards. */
  keyspaces: "1.4.0",
  /** A keyspace may have several shards. */
  shards: "1.4.0",
  /** The id of a server-sent event may name its cluster, and any member may get it back. It changes no entry. */
  "event-ids": "2.0.0",
  /** The rules of jobs and steps of 2.0. `../earlier/jobs/` has the rules without it. */
  "job-records": "2.0.0",
  /** An index may be unique or have an array field, and can then reject writes. */
  "strict-indexes": "2.0.0",
  /** A transaction may have the condition `unchanged`. */
  "list-conditions": "2.0.0",
  /** A transaction may have the operation `stream`. */
  streams: "2.0.0",
} as const satisfies Record<string, HeldRelease>;

type LaterFeature = keyof typeof firstReleases;

export type Feature = (typeof baseline)[number] | LaterFeature;

const laterFeatures = Object.keys(firstReleases) as readonly LaterFeature[];

export const knownFeatures: readonly Feature[] = [...baseline, ...laterFeatures];

/** The features that a release knows. Null means this version. */
export function featuresOfRelease(release: HeldRelease | null = null): readonly Feature[] {
  if (release === null) return knownFeatures;
  const later: readonly string[] = heldReleases.slice(heldReleases.indexOf(release) + 1);
  return [...baseline, ...laterFeatures.filter((name) => !later.includes(firstReleases[name]))];
}

/** Whether the feature waits until a request needs it. A leader of 1.4.0 enables it no sooner, so it is not in the baseline. */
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

/** The feature without which no node may propose the transaction. Both features come into force together. */
export function featureOfTransaction(transaction: TransactionCommand): Feature | null {
  const { conditions, then, otherwise } = transaction;
  if (then.some(isOnStream) || otherwise.some(isOnStream)) return "streams";
  return conditions.some(({ kind }) => kind === "unchanged") ? "list-conditions" : null;
}

const isOnStream = ({ op }: TransactionOperation): boolean => op === "stream";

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

/** The features of the baseline that `names` lacks. */
export const missingOfBaseline = (names: readonly string[] = []): Feature[] =>
  baseline.filter((name) => !names.includes(name));

const complete = new WeakSet<Features>();

/** Each turn of a replica asks this, so the result is remembered. */
export function hasBaseline(configuration: Pick<Configuration, "features"> | null): boolean {
  const features = featuresIn(configuration);
  if (!complete.has(features) && baseline.every((name) => features.has(name)))
    complete.add(features);
  return complete.has(features);
}

export const isKnownFeature = (name: string): name is Feature =>
  knownFeatures.some((known) => known === name);

/** The maximum number of members without the feature `keyspaces`. */
export const membersWithoutKeyspacesMax = 16;

/** The features that must be in force in a cluster with this many members. */
export const featuresForMembers = (count: number): Feature[] =>
  count > membersWithoutKeyspacesMax ? ["keyspaces"] : [];
