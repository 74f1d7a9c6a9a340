/**
 * The findings of `kv health` about keyspaces. A *problem* fails the check: a shard does not serve, or the replicas of the
 * asked node lag, so that no other node should be stopped. A *warning* does not. Keyspaces with the same finding share a line,
 * and so do shards of one keyspace.
 */

import type { NodeId } from "../../raft/entry.ts";
import {
  hasLostMajority,
  votesOn,
  type Keyspace,
  type Shard,
} from "../../state/catalog/catalog.ts";
import { restoreCommandOf } from "../../state/catalog/shard-words.ts";
import type { KeyspaceHealth } from "../../store/keyspaces.ts";
import { copiesOf } from "./copies.ts";
import { keyspacesPhrase, nodesAre, nodesPhrase, shardsPhrase } from "./phrases.ts";
import { mayHold, type PlacementNode } from "./placement.ts";
import {
  hasMajority,
  isServing,
  keptOn,
  keyspaceDetails,
  replicaOn,
  silentVoters,
  type ShardSurvey,
} from "./shard-survey.ts";
import { skewOf, skewText } from "./skew.ts";
import { nodeIn } from "./topology.ts";
import { groupedBy } from "../../state/commands/grouped.ts";

export function keyspaceHealth(survey: ShardSurvey, self: NodeId): KeyspaceHealth {
  const { catalog, reports } = survey;
  const keyspaces = new Map(catalog.keyspaces.map((each) => [each.id, each]));
  const [problems, warnings] = [new Findings(), new Findings()];
  for (const shard of catalog.shards) {
    const keyspace = keyspaces.get(shard.keyspace);
    if (shard.isDeleted || keyspace === undefined) continue;
    const outage = outageOf(survey, shard);
    problems.add(keyspace, shard, outage ?? ownLag(survey, shard, self));
    if (outage !== null) continue;
    warnings.add(keyspace, shard, lossOf(survey, shard, keyspace));
    warnings.add(keyspace, shard, concentrationOf(survey, shard, keyspace));
  }
  const ofSkew = catalog.keyspaces.flatMap((keyspace) => {
    const { name, shardDepth, isDeleted } = keyspace;
    if (shardDepth === undefined || isDeleted) return [];
    const skew = skewOf(keyspaceDetails(survey, keyspace));
    return skew === null ? [] : [`keyspace ${name}: ${skewText(skew, shardDepth)}`];
  });
  const ofDirectories = [...reports]
    .sort(([a], [b]) => a - b)
    .flatMap(([id, report]) => report.problems.map((text) => `node ${id}: ${text}`));
  return { problems: problems.lines, warnings: [...warnings.lines, ...ofSkew, ...ofDirectories] };
}

class Findings {
  readonly #all: { readonly keyspace: Keyspace; readonly shard: Shard; readonly text: string }[] =
    [];

  add(keyspace: Keyspace, shard: Shard, text: string | null): void {
    if (text !== null) this.#all.push({ keyspace, shard, text });
  }

  get lines(): string[] {
    return [...groupedBy(this.#all, ({ text }) => text)].flatMap(([text, same]) => {
      const groups = groupedBy(same, ({ keyspace }) => (keyspace.shardDepth ? keyspace : null));
      return [...groups].map(([sharded, own]) => {
        const names = keyspacesPhrase(own.map(({ keyspace }) => keyspace.name));
        const shards = sharded ? `, ${shardsPhrase(own.map(({ shard }) => shard.number))}` : "";
        return `${names}${shards}: ${text}`;
      });
    });
  }
}

function outageOf(survey: ShardSurvey, shard: Shard): string | null {
  if (shard.clusterId !== survey.topology.clusterId)
    return "missing in this cluster; use kv keyspace restore, or kv keyspace delete";
  if (shard.revision === 0) {
    const down = shard.wanted.filter((id) => !survey.reports.has(id));
    return down.length === 0 ? "still forming" : `cannot form, because ${nodesAre(down, "down")}`;
  }
  if (hasMajority(survey, shard)) return null;
  const silent = silentVoters(survey, shard);
  if (2 * silent.length < shard.voters.length) return "no leader";
  const down = silent.filter((id) => nodeIn(survey.topology, id) && !survey.reports.has(id));
  const lost = silent.filter((id) => !down.includes(id));
  if (2 * lost.length < shard.voters.length)
    return `no majority, because ${nodesAre(down, "down")}`;
  const kept = lost.filter((id) => !votesOn(shard, id) && keptOn(survey, shard, id));
  const state = kept.length > 0 ? "no longer belong to it" : "are lost or damaged";
  const remedy = restoreFromNewest(survey, shard) ?? "see kv keyspace restore";
  const first =
    down.length > 0
      ? `${nodesAre(down, "down")}, and may have a newer copy: start ${down.length > 1 ? "them" : "it"} first; `
      : "";
  return `no majority, because the replicas of ${nodesPhrase(lost)} ${state}; ${first}${remedy}`;
}

/** Null if no node that answers has a copy, or if the cluster does not count the shard as lost yet. */
function restoreFromNewest(survey: ShardSurvey, shard: Shard): string | null {
  const [newest] = copiesOf(survey, shard);
  if (newest === undefined || !hasLostMajority(shard)) return null;
  const command = `${restoreCommandOf(survey.catalog, shard, newest.node)} --force`;
  return `of the nodes that answer, node ${newest.node} has the newest copy: keep its group-${shard.group}, and run ${command}`;
}

/** A replica that only takes the place of a working one is no problem. */
function ownLag(survey: ShardSurvey, shard: Shard, self: NodeId): string | null {
  if (!shard.wanted.includes(self) || isServing(survey, shard, self)) return null;
  const serving = shard.voters.filter(({ node }) => isServing(survey, shard, node));
  if (serving.length >= shard.wanted.length) return null;
  const isRunning = replicaOn(survey, shard, self) !== undefined;
  return `the replica on node ${self} ${isRunning ? "has not caught up yet" : "does not run"}`;
}

function lossOf(survey: ShardSurvey, { wanted }: Shard, { replicas }: Keyspace): string | null {
  const members = wanted.filter((id) => nodeIn(survey.topology, id) !== undefined);
  if (members.length < replicas)
    return `only ${members.length} of ${replicas} replicas; add a node if none is free, and run kv rebalance`;
  const down = wanted.filter((id) => !survey.reports.has(id));
  return down.length === 0 ? null : `fewer copies, because ${nodesAre(down, "down")}`;
}

/** If all nodes that may have the keyspace are in one zone, or on one host, the operator knows the risk. */
function concentrationOf({ topology }: ShardSurvey, { wanted }: Shard, keyspace: Keyspace) {
  if (wanted.length === 1) return null;
  const nodes = wanted.flatMap((id) => nodeIn(topology, id) ?? []);
  const allowed = topology.nodes.filter((node) => mayHold(node, keyspace));
  for (const kind of ["zone", "host"] as const) {
    const placeOf = (node: PlacementNode) => node[kind];
    const places = new Set(allowed.map(placeOf)).size;
    const [place] =
      [...groupedBy(nodes, placeOf)].find(([, own]) => 2 * own.length > wanted.length) ?? [];
    if (place === undefined || places < 2) continue;
    const where = place === null ? "the nodes without a zone have" : `${kind} ${place} has`;
    const advice = places < 3 ? `use three ${kind}s` : "run kv rebalance";
    return `${where} a majority of the replicas; ${advice}`;
  }
  return null;
}
