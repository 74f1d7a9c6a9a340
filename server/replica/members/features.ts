/**
 * Features make rolling upgrades safe. A feature is anything that changes what is replicated: a new kind of
 * entry, command or operation, or another result of an existing one. A version that does not know the
 * feature could not apply such entries, or would apply them differently, so the cluster uses a feature only
 * when every member knows it:
 *
 *   1. Nodes tell each other which features their version knows when they connect (`PeerIdentity`).
 *   2. When the leader is connected to every member, and all know a feature, it adds the name to the
 *      configuration, by an entry. A few features wait for a request that needs them (`isOnRequest`).
 *   3. From that entry on the feature is in force, at the same place of the log on every replica. It is
 *      never taken back.
 *   4. From then on a node that does not know the feature is refused by the others, and a node that finds it
 *      in its own configuration ends (`refuseNewerFeatures`).
 *
 * The features that version 2.0.0 enables by itself are the *baseline*. Data of an older release, and a new group, lack it:
 *
 *   1. A peer that does not know the baseline is refused (`lackOfBaseline`).
 *   2. So a leader adds it at once, even if members are absent (`Membership.addBaseline`).
 *   3. A replica holds all writes until that entry is committed (`../loop/write-router.ts`). Reads pass.
 *
 * Only an entry switches all replicas at one index, because they stop at different places of the log.
 *
 * A *hold* (`--features-of`) makes a node know only the features of an earlier release. So it stops step 2 as a node of
 * that release does, and the cluster can go back. This works only if every new stored format waits for a feature: also a
 * format of the log, the history, a backup, an archive or its spool.
 *
 * To add a feature:
 *
 *   - Add its name and release to `firstReleases` (`server/state/features/known-features.ts`), with a comment that says what it changes.
 *   - A leader asks `isActive(raft.configurations.newest.committed, name)` before it proposes an entry that
 *     needs the feature.
 *   - A state machine asks `rulesIn` (`server/state/rules.ts`) with its configuration as of the entry
 *     that it applies. That answer is part of the replicated state: no clock and no flag changes it.
 *   - Code that reads what is stored must accept both forms, because entries and rows from before the
 *     feature stay.
 */

import type { PeerIdentity } from "../../protocol/peer-identity.ts";
import type { Network } from "../../ports.ts";
import { membersMax, type Configuration, type Member } from "../../raft/configuration.ts";
import { index, type Index, type NodeId } from "../../raft/entry.ts";
import {
  isActive,
  isKnownFeature,
  isOnRequest,
  knownFeatures,
  membersWithoutKeyspacesMax,
  missingOfBaseline,
} from "../../state/features/known-features.ts";
import { NewerEntry } from "../../state/features/newer-entry.ts";
import type { PeerRejection } from "./rejection-reasons.ts";
import { versionAdvice } from "./version-advice.ts";

/** Features in force that a node with these does not know. */
export const missingFeatures = (
  { features = [] }: Pick<Configuration, "features">,
  known: readonly string[],
): string[] => features.filter((name) => !known.includes(name));

/** Thrown for features in force that this version knows, but that the hold of this node excludes. */
export class ExcludedFeatures extends NewerEntry {
  readonly features: readonly string[];

  constructor(at: Index, features: readonly string[]) {
    super(at);
    this.features = features;
  }
}

/** Throws `NewerEntry` if this node does not know a feature that is in force. */
export function refuseNewerFeatures(
  configuration: Configuration,
  known: readonly string[] = knownFeatures,
): void {
  const missing = missingFeatures(configuration, known);
  if (missing.length === 0) return;
  const at = index(configuration.revision);
  throw missing.every(isKnownFeature) ? new ExcludedFeatures(at, missing) : new NewerEntry(at);
}

/** For node `self`, whose cluster lacks the baseline. Null if the peer knows it. */
export function lackOfBaseline(
  { nodeId, features, featuresOf: hold }: PeerIdentity,
  self: NodeId,
): PeerRejection | null {
  if (missingOfBaseline(features).length === 0) return null;
  const fact = hold ? `with --features-of ${hold}` : "a version of kv before 2.0.0";
  const advice = versionAdvice({ isHeld: Boolean(hold), self });
  const detail = `node ${nodeId} runs ${fact}, which the version of node ${self} does not accept: ${advice}`;
  return { reason: "wrongVersion", detail };
}

export interface FeatureSurvey {
  readonly self: NodeId;
  /** Features that this node's own version knows. */
  readonly known: readonly string[];
  /** Null if there is no connection to that node. */
  readonly identityOf: (id: NodeId) => PeerIdentity | null;
}

/** `features` are the features that this version knows. Default: `knownFeatures`. */
export const featureSurvey = ({
  self,
  network,
  features = knownFeatures,
}: {
  readonly self: NodeId;
  readonly network: Pick<Network, "identityOf">;
  readonly features?: readonly string[];
}): FeatureSurvey => ({ self, known: features, identityOf: (id) => network.identityOf(id) });

/** Null if this node cannot tell, because it is not connected to that member. */
export function featuresOf(
  { id, incarnation }: Member,
  { self, known, identityOf }: FeatureSurvey,
): readonly string[] | null {
  if (id === self) return known;
  const peer = identityOf(id);
  return peer?.incarnation === incarnation ? (peer.features ?? []) : null;
}

/**
 * The configuration with every feature that all members know; null if there is none to add. A member that was added and
 * has not started yet does not count: its version is checked when it connects.
 */
export function withAgreedFeatures(
  configuration: Configuration,
  survey: FeatureSurvey,
): Configuration | null {
  const { features = [] } = configuration;
  const open = survey.known.filter((name) => !features.includes(name) && !isOnRequest(name));
  const added = open.filter((name) => membersLacking(name, configuration, survey).length === 0);
  return added.length === 0 ? null : withAddedFeatures(configuration, added);
}

/** Adds the baseline, which waits for no member. `agreed` has the other features of the same entry. Null if nothing is new. */
export function withBaseline(
  configuration: Configuration,
  agreed: Configuration | null,
): Configuration | null {
  const next = agreed ?? configuration;
  const missing = missingOfBaseline(next.features);
  return missing.length === 0 ? agreed : withAddedFeatures(next, missing);
}

export const withAddedFeatures = (
  configuration: Configuration,
  added: readonly string[],
): Configuration => ({
  ...configuration,
  features: [...(configuration.features ?? []), ...added].sort(),
});

/** The maximum number of members with the features that are in force. */
export const membersMaxOf = (configuration: Configuration): number =>
  isActive(configuration, "keyspaces") ? membersMax : membersWithoutKeyspacesMax;

/** The members that do not know the feature, or are not connected. */
export const membersLacking = (
  feature: string,
  { members }: Configuration,
  survey: FeatureSurvey,
): NodeId[] =>
  members
    .filter((member) => member.incarnation !== "" && !featuresOf(member, survey)?.includes(feature))
    .map(({ id }) => id);

export interface MemberFeatures {
  /** Features that the member's version knows; left out if this node is not connected to it. */
  readonly features?: readonly string[];
  /** Features that others know, and that wait for this member; left out if there are none. */
  readonly holdsBack?: readonly string[];
}

/** Returns the features of each member, for the status. They show why an upgrade is not complete. */
export function featuresByMember(
  { members, features = [] }: Configuration,
  survey: FeatureSurvey,
): ReadonlyMap<NodeId, MemberFeatures> {
  const lists = new Map(members.map((member) => [member.id, featuresOf(member, survey)]));
  const known = new Set([...lists.values()].flatMap((list) => list ?? []));
  const wanted = [...known].filter((name) => !features.includes(name) && !isOnRequest(name)).sort();
  return new Map(
    members.map(({ id, incarnation }): [NodeId, MemberFeatures] => {
      const own = lists.get(id) ?? null;
      const missing = wanted.filter((name) => !(own?.includes(name) ?? false));
      const isAwaited = missing.length > 0 && incarnation !== "";
      return [
        id,
        { ...(own === null ? {} : { features: own }), ...(isAwaited && { holdsBack: missing }) },
      ];
    }),
  );
}
