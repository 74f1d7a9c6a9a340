/** The part of `kv restore` that places the keyspaces of a backup on the new nodes, and creates their replicas. */

import { groupIn, type DiskPlace } from "../../node/directory/group-directory.ts";
import { drawIncarnation } from "../../node/directory/node-directory.ts";
import { StartError } from "../../node/process/exit.ts";
import type { ShardDeadlines } from "../../server/domains/keyspaces/held-dates.ts";
import { nodesPhrase } from "../../server/domains/keyspaces/placement/phrases.ts";
import {
  mayHold,
  replicasOnNodeMax,
  withReplicasPlaced,
  type PlacementNode,
} from "../../server/domains/keyspaces/placement/placement.ts";
import { must } from "../../server/base/assert.ts";
import { configuration, type Member } from "../../server/raft/configuration.ts";
import { refuseNewerFeatures } from "../../server/replica/members/features.ts";
import { memberOfShard } from "../../server/replica/shards/steering.ts";
import { parseAddress } from "../../server/socket/address.ts";
import {
  featuresOfCatalog,
  newShard,
  shardsOf,
  withEachShard,
  withFoundingReplicas,
  type Catalog,
  type Keyspace,
  type Shard,
} from "../../server/state/catalog/catalog.ts";
import { counted } from "../../server/store/format/counted.ts";
import {
  seedGroup,
  shardIndexAfterLoss,
  type DeadlineOptions,
} from "../../storage/directory/group-making.ts";
import { writeIdentity } from "../../storage/directory/identity.ts";
import type { TarKeyspace } from "../../storage/snapshots/backup-tar.ts";
import { ageOfBackup } from "../../storage/snapshots/backup-file.ts";
import type { RestoredGroup, RestoreSource } from "./restore-source.ts";

interface NewCluster {
  readonly members: readonly Member[];
  readonly clusterId: string;
  /** Equal for all nodes, because the first index of their logs depends on it. */
  readonly wallMs: number;
}

/** `path` is the directory that has the directories of the nodes. */
export interface KeyspaceMaking extends DiskPlace, NewCluster {
  readonly source: RestoreSource;
  readonly holdsDates?: boolean;
  readonly keepsTtls?: boolean;
  /** Is called once for each shard. */
  readonly noteDeadlines: (shard: ShardDeadlines) => void;
}

/** `isLast` is true for the last replica of a shard. */
export const deadlineOptionsOf = (
  making: KeyspaceMaking,
  restored: RestoredGroup | null,
  { name, isLast }: { readonly name: string; readonly isLast: boolean },
): DeadlineOptions => ({
  holdsDates: making.holdsDates,
  ageMs: making.keepsTtls === true ? undefined : ageOfBackup(restored?.head.madeMs, making.wallMs),
  onDeadlines: (deadlines) => isLast && making.noteDeadlines({ name, deadlines }),
});

/**
 * The catalog of the new cluster, whose shards have no replicas yet. `old` is the catalog in the backup. Its keyspaces that
 * are not in the backup stay, and are missing. Throws a `StartError` if the nodes are too few.
 */
export function plannedCatalog(
  old: Catalog,
  saved: readonly TarKeyspace[],
  { members, clusterId, wallMs }: NewCluster,
): Catalog {
  const missing = old.keyspaces.filter(
    ({ name, isDeleted }) => !isDeleted && !saved.some((each) => each.name === name),
  );
  let nextGroup = Math.max(old.head.nextGroup, ...saved.map(({ id }) => id + 1));
  const shards = saved.flatMap(({ id: keyspace, shardBytes }) =>
    shardBytes.map((_, number) => {
      const place = { group: nextGroup++, keyspace, number, clusterId, wanted: [] };
      return newShard({ ...place, wallMs, features: [] });
    }),
  );
  const restored = saved.map((each): Keyspace => {
    const { shardBytes: _, ...settings } = each;
    return { ...settings, isDeleted: false };
  });
  const kept = missing.flatMap((each) => shardsOf(old, each)).filter((each) => !each.isDeleted);
  const catalog: Catalog = {
    head: { ...old.head, nextGroup },
    keyspaces: [...missing, ...restored].sort((a, b) => a.id - b.id),
    shards: [...kept, ...shards],
    // Each node records its zone when it starts.
    nodes: [],
  };
  const nodes = members.map(({ id, raft }): PlacementNode => {
    const zone = old.nodes.find((node) => node.id === id)?.zone ?? null;
    return { id, zone, host: parseAddress(raft)?.host ?? "", isUp: true, isDrained: false };
  });
  const room = nodes.length * replicasOnNodeMax;
  if (shards.length > room) {
    throw new StartError(
      `the backup has ${shards.length} shards, and a node holds at most ${replicasOnNodeMax}; ` +
        `name at least ${Math.ceil(shards.length / replicasOnNodeMax)} nodes in --cluster`,
    );
  }
  // Every shard gets its first replica before any gets a further one, because the nodes may become full.
  const mostReplicas = Math.max(0, ...restored.map(({ replicas }) => replicas));
  let placed = catalog;
  for (let count = 1; count <= Math.min(mostReplicas, nodes.length); count++) {
    const keyspaces = restored.map((each) => fitted(each, nodes, count));
    placed = withReplicasPlaced({ ...placed, keyspaces }, { clusterId, nodes }, () => true).catalog;
  }
  return { ...placed, keyspaces: catalog.keyspaces };
}

/** The keyspace with at most `count` replicas. Its zones only count if the nodes with these ids were in them. */
function fitted(keyspace: Keyspace, nodes: readonly PlacementNode[], count: number): Keyspace {
  const allowed = nodes.filter((node) => mayHold(node, keyspace)).length;
  const fits = allowed >= Math.min(keyspace.replicas, nodes.length);
  const replicas = Math.min(keyspace.replicas, count);
  return { ...keyspace, replicas, zones: fits ? keyspace.zones : null };
}

/** Creates the replicas that `planned` wants. Returns the catalog that records them, and what to tell the user. */
export async function makeReplicas(making: KeyspaceMaking, planned: Catalog) {
  const { source, clusterId } = making;
  const made = new Map<number, Shard>();
  const lines: string[] = [];
  const features = new Set<string>();
  for (const keyspace of planned.keyspaces) {
    const shards = shardsOf(planned, keyspace);
    if (shards.some((shard) => shard.clusterId !== clusterId)) {
      lines.push(source.missingText(keyspace.name));
      continue;
    }
    let rows = 0;
    for (const shard of shards) {
      await source.read(keyspace.name, shard.number, async (restored) => {
        const founded = await makeShard(making, { name: keyspace.name, shard }, restored);
        made.set(shard.group, founded);
        for (const name of founded.start.features) features.add(name);
        rows += restored.rowCount;
      });
    }
    lines.push(restoredLine(keyspace, shards, rows));
  }
  const catalog = withEachShard(planned, (shard) => made.get(shard.group) ?? shard);
  return {
    catalog,
    lines,
    features: made.size === 0 ? [] : [...features, ...featuresOfCatalog(catalog)],
  };
}

async function makeShard(
  making: KeyspaceMaking,
  { name, shard }: { readonly name: string; readonly shard: Shard },
  restored: RestoredGroup,
): Promise<Shard> {
  const { disk, driver, path, clusterId, wallMs, source } = making;
  const { appliedIndex, appliedTimeMs, configuration: last } = restored.head.applied;
  const before = must(last, "a backup has members");
  refuseNewerFeatures(before);
  const index = shardIndexAfterLoss([{ index: appliedIndex, timeMs: appliedTimeMs }], wallMs);
  const founders = shard.wanted.map((node) => ({ node, incarnation: drawIncarnation() }));
  const members = configuration(founders.map((founder) => memberOfShard(founder, "voter")));
  for (const { node: nodeId, incarnation } of founders) {
    const identity = { nodeId, incarnation, clusterId, members: members.members };
    const group = groupIn({ disk, driver, path: `${path}/node-${nodeId}` }, identity, shard.group);
    const isLast = nodeId === shard.wanted.at(-1);
    const data = restored.sourceFor({ isLast });
    const text = `creating group-${shard.group} of node-${nodeId}`;
    const seed = {
      ...group,
      members,
      index,
      ...deadlineOptionsOf(making, restored, { name, isLast }),
    };
    for (const _ of seedGroup(seed, data)) await source.progress(text);
    writeIdentity(disk, group.directory, identity);
  }
  const start = { index, timeMs: wallMs, features: before.features ?? [] };
  return withFoundingReplicas({ ...shard, start }, founders);
}

function restoredLine(keyspace: Keyspace, shards: readonly Shard[], rows: number): string {
  const { name, replicas, zones } = keyspace;
  const fewest = Math.min(...shards.map(({ wanted }) => wanted.length));
  const where = nodesPhrase(shards.flatMap(({ wanted }) => wanted));
  const spread = shards.length > 1 ? ` in ${shards.length} shards` : "";
  const line = `keyspace ${name} with ${counted(rows, "row", "rows")}${spread}: ${where}`;
  if (fewest < replicas)
    return `${line}; only ${fewest} of its ${replicas} replicas: add nodes, then run kv rebalance`;
  if (zones === null) return line;
  return `${line}; if these are not in its zones (${zones.join(", ")}), run kv rebalance`;
}
