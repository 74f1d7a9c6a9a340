/**
 * # Placement
 *
 * Decides which nodes are wanted for each shard. It is a function of the catalog and the nodes, without I/O. Its aims, the
 * most important first:
 *
 *   1. The replicas of a shard are in as many zones as possible. The nodes without a zone count as one zone.
 *   2. They are on as many hosts as possible.
 *   3. The nodes have equal numbers of replicas: of each keyspace, and of all.
 *   4. The nodes lead equal numbers of shards: of each keyspace, and of all. The first wanted node leads.
 *
 * `withReplicasPlaced` moves no replica that may stay. `withReplicasBalanced` also moves replicas for these aims. Neither
 * replaces a node that is down, because it usually returns with its data; `withNodeReplaced` does. No function puts a replica
 * on a node that is down or that lacks the space for it.
 */

import type { NodeId } from "../../../raft/entry.ts";
import {
  votesOn,
  withEachShard,
  type Catalog,
  type Keyspace,
  type Shard,
} from "../../../state/catalog/catalog.ts";
import { evenOut } from "./even-out.ts";

export const replicasOnNodeMax = 64;

/** A new replica has its snapshot and its database on the disk at the same time. */
const spacePerByte = 2;

export interface PlacementNode {
  readonly id: NodeId;
  readonly zone: string | null;
  readonly host: string;
  readonly isUp: boolean;
  readonly isDrained: boolean;
  /** The free space above the watermark. 0 if the disk is low. Default: enough for all shards. */
  readonly spareBytes?: number;
}

/** The members of a cluster. Shards with another `clusterId` are missing, and are left alone. */
export interface Topology {
  readonly clusterId: string;
  readonly nodes: readonly PlacementNode[];
  /** The size of each shard, by its group. Default: 0. */
  readonly shardBytes?: ReadonlyMap<number, number>;
}

export interface Placement {
  /** It is the given object if nothing changes. */
  readonly catalog: Catalog;
  /** The keyspaces with a shard for which too few nodes were found. Such a shard keeps each old node that no other node replaces. */
  readonly lacking: readonly Keyspace[];
}

/**
 * Gives each selected shard as many nodes as its keyspace asks for. A node is replaced if it is no member, is drained, or is
 * outside the zones of the keyspace. A new shard has `wanted: []`.
 */
export function withReplicasPlaced(
  catalog: Catalog,
  topology: Topology,
  selects: (shard: Shard) => boolean,
): Placement {
  const draft = new Draft(catalog, topology);
  const selected = draft.shards.filter(({ shard }) => selects(shard));
  draft.complete(selected);
  draft.chooseLeaders(selected);
  draft.evenOutLeaders(selected.filter(({ shard }) => shard.wanted.length === 0));
  return draft.result(selected);
}

/** Places all shards, with few moves. A shard with a node that is down keeps its nodes, because its move could not end. */
export function withReplicasBalanced(catalog: Catalog, topology: Topology): Placement {
  const draft = new Draft(catalog, topology);
  draft.complete(draft.shards);
  const movable = draft.shards.filter(({ nodes }) => nodes.every(({ isUp }) => isUp));
  draft.spread(movable);
  // A node that was full may have room afterwards.
  do draft.evenOutReplicas(movable, () => true);
  while (draft.spread(movable));
  draft.chooseLeaders(draft.shards);
  draft.evenOutLeaders(draft.shards);
  return draft.result(draft.shards);
}

/** Gives each selected shard another node in place of the node `id`. A shard for which none is found stays as it is. */
export function withNodeReplaced(
  catalog: Catalog,
  topology: Topology,
  { id, selects }: { readonly id: NodeId; readonly selects: (shard: Shard) => boolean },
): Catalog {
  const draft = new Draft(catalog, topology);
  const replaced = draft.shards.filter((each) => selects(each.shard) && draft.replace(each, id));
  draft.chooseLeaders(replaced);
  return draft.result(replaced).catalog;
}

/** Whether the keyspace may have a replica on the node. */
export const mayHold = ({ zone, isDrained }: PlacementNode, { zones }: Keyspace): boolean =>
  !isDrained && (zones === null || (zone !== null && zones.includes(zone)));

/** The shards on each node. */
class Tally {
  readonly #shards = new Map<PlacementNode, Set<DraftShard>>();

  on(node: PlacementNode): Set<DraftShard> {
    const shards = this.#shards.get(node) ?? new Set();
    if (shards.size === 0) this.#shards.set(node, shards);
    return shards;
  }
}

/** The tallies of one keyspace, or of all. */
type Tallies = Readonly<Record<"replicas" | "leaders", Tally>>;

const newTallies = (): Tallies => ({ replicas: new Tally(), leaders: new Tally() });

interface DraftShard {
  readonly shard: Shard;
  readonly keyspace: Keyspace;
  readonly ofKeyspace: Tallies;
  readonly bytes: number;
  /** The members that were wanted before. */
  readonly old: readonly PlacementNode[];
  nodes: readonly PlacementNode[];
  leader: PlacementNode | undefined;
}

/** How many of `others` fail together with the node. The zone counts more than the host. */
export function crowding(node: PlacementNode, others: readonly PlacementNode[]): number {
  let sum = 0;
  for (const { zone, host } of others)
    sum += 16 * Number(zone === node.zone) + Number(host === node.host);
  return sum;
}

/** The first candidate that fails together with the fewest of `others`. */
export const leastCrowded = (
  candidates: readonly PlacementNode[],
  others: readonly PlacementNode[],
): PlacementNode | undefined =>
  candidates.toSorted((a, b) => crowding(a, others) - crowding(b, others))[0];

/** The nodes of the zone or host that has more than half of a group of `size`. Empty if there is no such place. */
export const majorityIn = (
  kind: "zone" | "host",
  nodes: readonly PlacementNode[],
  size = nodes.length,
): readonly PlacementNode[] =>
  [...Map.groupBy(nodes, (node) => node[kind]).values()].find((own) => 2 * own.length > size) ?? [];

const crowdingOfAll = (nodes: readonly PlacementNode[]): number =>
  nodes.reduce((sum, node) => sum + crowding(node, nodes), 0);

/** No placement of that many nodes is less crowded: the zones have equal shares, and so have the hosts. */
function leastCrowding(nodeCount: number, zoneCount: number, hostCount: number): number {
  const pairsIn = (places: number): number => {
    const [share, larger] = [Math.floor(nodeCount / places), nodeCount % places];
    return larger * (share + 1) ** 2 + (places - larger) * share ** 2;
  };
  return 16 * pairsIn(zoneCount) + pairsIn(hostCount);
}

/** The first node with the lowest rank. Earlier numbers of a rank count more. */
function lowest(
  nodes: readonly PlacementNode[],
  rankOf: (node: PlacementNode) => readonly number[],
): PlacementNode | undefined {
  let best: { readonly node: PlacementNode; readonly rank: readonly number[] } | undefined;
  for (const node of nodes) {
    const rank = rankOf(node);
    const difference = best?.rank.map((each, at) => each - (rank[at] ?? 0)).find(Boolean);
    if (best === undefined || (difference ?? 0) > 0) best = { node, rank };
  }
  return best?.node;
}

/** Whether the replica was planned before, so that it costs a copy of its data to move it. */
const isOld = ({ shard }: DraftShard, { id }: PlacementNode): boolean => shard.wanted.includes(id);

/** A placement while it is being changed. */
class Draft {
  readonly shards: readonly DraftShard[];
  readonly #catalog: Catalog;
  /** The nodes that can get replicas. */
  readonly #open: readonly PlacementNode[];
  readonly #all = newTallies();
  /** The size of all shards together. */
  readonly #bytes: number;

  constructor(catalog: Catalog, { clusterId, nodes, shardBytes }: Topology) {
    this.#catalog = catalog;
    this.#open = nodes.filter((node) => node.isUp && !node.isDrained && node.spareBytes !== 0);
    const keyspaces = new Map(
      catalog.keyspaces.map((keyspace) => [keyspace.id, { keyspace, ofKeyspace: newTallies() }]),
    );
    this.shards = catalog.shards.flatMap((shard) => {
      const owner = keyspaces.get(shard.keyspace);
      if (owner === undefined || shard.isDeleted || shard.clusterId !== clusterId) return [];
      const bytes = shardBytes?.get(shard.group) ?? 0;
      const old = shard.wanted.flatMap((id) => nodes.find((node) => node.id === id) ?? []);
      const each: DraftShard = { shard, ...owner, bytes, old, nodes: [], leader: undefined };
      this.#setNodes(each, old);
      if (old[0]?.id === shard.wanted[0]) this.#setLeader(each, old[0]);
      return [each];
    });
    this.#bytes = this.shards.reduce((sum, { bytes }) => sum + bytes, 0);
  }

  /** Returns false if the shard does not have the node, or if no other node can take its place. */
  replace(each: DraftShard, id: NodeId): boolean {
    const others = each.nodes.filter((node) => node.id !== id);
    const best = others.length < each.nodes.length && this.#best(each, others, this.#open);
    if (best) this.#setNodes(each, [...others, best]);
    return Boolean(best);
  }

  /** Drops the nodes that cannot stay, and adds others. */
  complete(shards: readonly DraftShard[]): void {
    for (const each of shards) {
      const allowed = each.nodes.filter((node) => mayHold(node, each.keyspace));
      const up = allowed.filter(({ isUp }) => isUp);
      const kept = this.#filled(each, this.#filled(each, [], up), allowed);
      this.#setNodes(each, this.#filled(each, kept, this.#open));
    }
    this.evenOutReplicas(shards, (each, from) => !isOld(each, from));
  }

  /** Moves replicas to further zones and hosts. Returns whether it has moved one. */
  spread(shards: readonly DraftShard[]): boolean {
    const zoneCount = new Set(this.#open.map(({ zone }) => zone)).size;
    const hostCount = new Set(this.#open.map(({ host }) => host)).size;
    let hasMoved = false;
    for (const each of shards) {
      // The search takes most of the time of a rebalance, in which the node does nothing else.
      if (crowdingOfAll(each.nodes) <= leastCrowding(each.nodes.length, zoneCount, hostCount))
        continue;
      const best = this.#filled(each, [], this.#open);
      if (best.length < each.nodes.length || crowdingOfAll(best) >= crowdingOfAll(each.nodes))
        continue;
      this.#setNodes(each, best);
      hasMoved = true;
    }
    return hasMoved;
  }

  /** `chosen`, and as many of the best candidates as the shard lacks. */
  #filled(
    each: DraftShard,
    chosen: readonly PlacementNode[],
    candidates: readonly PlacementNode[],
  ): readonly PlacementNode[] {
    if (chosen.length >= each.keyspace.replicas) return chosen;
    const best = this.#best(each, chosen, candidates);
    return best === undefined ? chosen : this.#filled(each, [...chosen, best], candidates);
  }

  /** The best further node beside `chosen`. */
  #best(
    each: DraftShard,
    chosen: readonly PlacementNode[],
    candidates: readonly PlacementNode[],
  ): PlacementNode | undefined {
    const free = candidates.filter((node) => !chosen.includes(node) && this.#mayHave(each, node));
    return lowest(free, (node) => [
      crowding(node, chosen),
      Number(!isOld(each, node)),
      Number(!votesOn(each.shard, node.id)),
      each.ofKeyspace.replicas.on(node).size,
      this.#all.replicas.on(node).size,
      Number(node !== each.leader),
      this.#all.leaders.on(node).size,
    ]);
  }

  #mayHave(each: DraftShard, node: PlacementNode): boolean {
    if (!mayHold(node, each.keyspace)) return false;
    if (each.nodes.includes(node)) return true;
    return this.#all.replicas.on(node).size < replicasOnNodeMax && this.#fits(each, node);
  }

  /** Whether the disk has space for the shard, and for the other replicas that are still to arrive there. */
  #fits(each: DraftShard, node: PlacementNode): boolean {
    const { id, spareBytes = Infinity } = node;
    if (spareBytes > spacePerByte * this.#bytes || votesOn(each.shard, id)) return true;
    const arriving = [each, ...this.#all.replicas.on(node)].filter(
      ({ shard }) => !votesOn(shard, id),
    );
    return spareBytes > spacePerByte * arriving.reduce((sum, { bytes }) => sum + bytes, 0);
  }

  evenOutReplicas(
    shards: readonly DraftShard[],
    mayLeave: (each: DraftShard, from: PlacementNode) => boolean,
  ): void {
    const without = ({ nodes }: DraftShard, from: PlacementNode) => nodes.filter((n) => n !== from);
    this.#evenOut("replicas", shards, {
      costOf: (each, from, to) => {
        if (each.nodes.includes(to) || !mayHold(to, each.keyspace) || !mayLeave(each, from))
          return null;
        const others = without(each, from);
        if (crowding(to, others) > crowding(from, others) || !this.#fits(each, to)) return null;
        const copies = Number(isOld(each, from)) - Number(isOld(each, to));
        return 2 * copies + Number(each.leader === from);
      },
      move: (each, from, to) => this.#setNodes(each, [...without(each, from), to]),
    });
  }

  /** Gives a leader to each shard whose planned one has left. */
  chooseLeaders(shards: readonly DraftShard[]): void {
    for (const each of shards.filter(({ leader }) => leader === undefined)) {
      const leader = lowest(each.nodes, (node) => [
        Number(!node.isUp),
        each.ofKeyspace.leaders.on(node).size,
        this.#all.leaders.on(node).size,
      ]);
      this.#setLeader(each, leader);
    }
  }

  evenOutLeaders(shards: readonly DraftShard[]): void {
    this.#evenOut("leaders", shards, {
      costOf: ({ nodes, shard }, from, to) =>
        nodes.includes(to) ? Number(shard.wanted[0] === from.id) : null,
      move: (each, _, to) => this.#setLeader(each, to),
    });
  }

  /** Evens out each keyspace, and then all together without a loss for any. `costOf` is null if a move is not allowed. */
  #evenOut(
    kind: keyof Tallies,
    shards: readonly DraftShard[],
    rules: {
      readonly costOf: (each: DraftShard, from: PlacementNode, to: PlacementNode) => number | null;
      readonly move: (each: DraftShard, from: PlacementNode, to: PlacementNode) => void;
    },
  ): void {
    const movable = new Set(shards);
    const byKeyspace = Map.groupBy(shards, ({ ofKeyspace }) => ofKeyspace);
    const ofSeveral = [...byKeyspace].filter(([, own]) => own.length > 1).map(([each]) => each);
    for (const tallies of [...ofSeveral, this.#all]) {
      const isOfAll = tallies === this.#all;
      const find = (from: PlacementNode, to: PlacementNode): DraftShard | undefined => {
        const isFull = kind === "replicas" && this.#all.replicas.on(to).size >= replicasOnNodeMax;
        if (isFull && !isOfAll) return undefined;
        let [best, lowestCost]: [DraftShard | undefined, number] = [undefined, Infinity];
        for (const each of tallies[kind].on(from)) {
          const cost = movable.has(each) ? rules.costOf(each, from, to) : null;
          if (cost === null || cost >= lowestCost) continue;
          const own = each.ofKeyspace[kind];
          if (!isOfAll || own.on(from).size > own.on(to).size) [best, lowestCost] = [each, cost];
        }
        return best;
      };
      const countOn = (node: PlacementNode): number => tallies[kind].on(node).size;
      evenOut({ places: this.#open, countOn, find, move: rules.move });
    }
  }

  #setNodes(each: DraftShard, nodes: readonly PlacementNode[]): void {
    for (const { replicas } of [each.ofKeyspace, this.#all]) {
      for (const node of each.nodes) replicas.on(node).delete(each);
      for (const node of nodes) replicas.on(node).add(each);
    }
    each.nodes = nodes;
    if (each.leader && !nodes.includes(each.leader)) this.#setLeader(each, undefined);
  }

  #setLeader(each: DraftShard, leader: PlacementNode | undefined): void {
    for (const { leaders } of [each.ofKeyspace, this.#all]) {
      if (each.leader) leaders.on(each.leader).delete(each);
      if (leader) leaders.on(leader).add(each);
    }
    each.leader = leader;
  }

  result(shards: readonly DraftShard[]): Placement {
    const drafts = new Map(shards.map((each) => [each.shard, each]));
    const catalog = withEachShard(this.#catalog, (shard) => {
      const each = drafts.get(shard);
      // A shard for which no node is left keeps those that have its data.
      if (each?.leader === undefined) return shard;
      const { leader, keyspace, old } = each;
      // A replica on a drained node is better than a missing replica.
      const count = Math.max(each.nodes.length, Math.min(old.length, keyspace.replicas));
      const nodes = [...new Set([...each.nodes, ...old])].slice(0, count);
      const others = nodes.filter((node) => node !== leader).map(({ id }) => id);
      const wanted = [leader.id, ...others.sort((a, b) => a - b)];
      const isSame =
        wanted[0] === shard.wanted[0] &&
        wanted.length === shard.wanted.length &&
        wanted.every((id) => shard.wanted.includes(id));
      return isSame ? shard : { ...shard, wanted };
    });
    const short = shards.filter(({ nodes, keyspace }) => nodes.length < keyspace.replicas);
    return { catalog, lacking: [...new Set(short.map(({ keyspace }) => keyspace))] };
  }
}
