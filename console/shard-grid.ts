/** The grid of shards and nodes as plain data: its columns, its rows, and one sentence about all of it. */

import { amountText, bytesText, countText } from "./format.ts";

/** The answer to `GET /v1/keyspaces?details`. */
export interface ReplicaLayout {
  readonly keyspaces: readonly LayoutKeyspace[];
  readonly nodes: readonly LayoutNode[];
  readonly moves: readonly LayoutMove[];
  readonly problems: readonly string[];
  readonly warnings: readonly string[];
  readonly notes?: readonly string[] | undefined;
}

interface LayoutKeyspace {
  readonly name: string;
  readonly state: string;
  readonly lostShards?: readonly number[] | undefined;
  readonly maxBytes: number | null;
  readonly shards: readonly LayoutShard[];
}

interface LayoutShard {
  readonly shard: number;
  readonly leader: number | null;
  readonly hasMajority: boolean;
  /** Only one of several shards has it. */
  readonly keys?: number | undefined;
  readonly replicas: readonly LayoutReplica[];
}

interface LayoutReplica {
  readonly node: number;
  readonly role: string;
  readonly isWanted: boolean;
  readonly isLate?: boolean | undefined;
  readonly lag: number | null;
  readonly bytes: number | null;
}

export interface LayoutNode {
  readonly id: number;
  readonly zone: string | null;
  readonly isUp: boolean;
  readonly isDrained: boolean;
}

interface LayoutMove {
  readonly keyspace: string;
  readonly shard: number;
  readonly from: readonly number[];
  readonly to: readonly number[];
  readonly obstacle: string | null;
}

export const replicaSigns = { leader: "L", follower: "F", joining: "+", leaving: "−", down: "×" };

/** A replica in the grid. */
export interface ReplicaBadge {
  readonly kind: keyof typeof replicaSigns;
  readonly sign: string;
  /** Such as `node 2: follower, 61 kB, lag 3`. */
  readonly text: string;
}

export interface GridRow {
  readonly keyspace: string;
  /** With the number of the shard, if the keyspace has several. */
  readonly label: string;
  readonly state: string;
  readonly tone: "good" | "warn" | "bad";
  readonly leader: number | null;
  readonly size: string;
  /** The used part of the quota, in which 1 is full. Null without a quota or a size. */
  readonly used: number | null;
  /** The largest lag, and its node. */
  readonly lag: string;
  readonly badges: ReadonlyMap<number, ReplicaBadge>;
}

/** The columns: zones by name, and the nodes without a zone last. A removed node stays for as long as a shard names it. */
export function zoneColumns({ nodes, keyspaces }: ReplicaLayout): [string | null, LayoutNode[]][] {
  const all = new Map(nodes.map((node) => [node.id, node]));
  for (const { node: id } of keyspaces.flatMap(({ shards }) =>
    shards.flatMap((each) => each.replicas),
  )) {
    if (!all.has(id)) all.set(id, { id, zone: null, isUp: false, isDrained: false });
  }
  const sorted = [...all.values()].sort((a, b) => a.id - b.id);
  const zones = [...new Set(sorted.flatMap(({ zone }) => zone ?? []))].sort();
  return [...zones, null]
    .map((zone): [string | null, LayoutNode[]] => [
      zone,
      sorted.filter((node) => node.zone === zone),
    ])
    .filter(([, own]) => own.length > 0);
}

const shardLabel = (name: string, shard: number, shards: number): string =>
  shards > 1 ? `${name} ${shard}` : name;

/** Gives a row to a keyspace whose shards are gone. */
const noShard: LayoutShard = { shard: 0, leader: null, hasMajority: false, replicas: [] };

export function gridRows({ keyspaces, moves }: ReplicaLayout): GridRow[] {
  const targets = new Map(moves.map(({ keyspace, shard, to }) => [`${keyspace} ${shard}`, to]));
  return keyspaces.flatMap((keyspace) =>
    (keyspace.shards.length > 0 ? keyspace.shards : [noShard]).map((shard) =>
      rowOfShard(keyspace, shard, targets.get(`${keyspace.name} ${shard.shard}`)),
    ),
  );
}

/** `to` has the nodes that get a replica. It is undefined unless the shard moves. */
function rowOfShard(keyspace: LayoutKeyspace, shard: LayoutShard, to?: readonly number[]): GridRow {
  const { name, maxBytes, shards } = keyspace;
  const { leader, replicas } = shard;
  const sizes = replicas.flatMap(({ bytes }) => bytes ?? []);
  // The size on the leader decides whether a write is rejected.
  const bytes =
    replicas.find(({ node }) => node === leader)?.bytes ??
    (sizes.length > 0 ? Math.max(...sizes) : null);
  const quota = maxBytes === null ? null : maxBytes / Math.max(1, shards.length);
  const used = bytes === null || quota === null ? null : bytes / quota;
  const keys = shard.keys === undefined ? "" : `${amountText(shard.keys, "key")}, `;
  const badges = new Map(replicas.map((each) => [each.node, badgeOf(each, to)]));
  const [tone, state] = conditionOf(keyspace, shard, {
    isFull: (used ?? 0) > 1,
    isMoving: to !== undefined,
    down: [...badges.values()].filter(({ kind }) => kind === "down").length,
  });
  return {
    keyspace: name,
    label: shardLabel(name, shard.shard, shards.length),
    state,
    tone,
    leader,
    used,
    badges,
    size:
      keys + (bytes === null ? "–" : bytesText(bytes)) + (quota ? ` of ${bytesText(quota)}` : ""),
    lag: leader === null ? "–" : lagText(replicas),
  };
}

function lagText(replicas: readonly LayoutReplica[]): string {
  const [slowest] = replicas.toSorted((a, b) => (b.lag ?? 0) - (a.lag ?? 0));
  if (slowest?.lag) return `${countText(slowest.lag)} on node ${slowest.node}`;
  const unknown = replicas.find(({ lag }) => lag === null);
  return unknown ? `unknown on node ${unknown.node}` : "0";
}

function conditionOf(
  { state, shards, lostShards }: LayoutKeyspace,
  { shard, leader, hasMajority, replicas }: LayoutShard,
  found: { readonly isFull: boolean; readonly isMoving: boolean; readonly down: number },
): [GridRow["tone"], string] {
  if (lostShards?.includes(shard)) return ["bad", "lost"];
  // The other shards of a missing keyspace may be restored already.
  if (state === "missing" && (shards.length < 2 || replicas.length === 0)) return ["bad", state];
  if (state === "deleting" || state === "forming") return ["warn", state];
  if (!hasMajority) return ["bad", "no majority"];
  if (leader === null && replicas.some(({ isLate }) => isLate)) return ["warn", "leader unknown"];
  if (leader === null) return ["bad", found.down > 0 ? "leader not reachable" : "no leader"];
  if (found.isFull) return ["warn", "full"];
  if (found.down > 0) return ["warn", `${found.down} down`];
  return ["good", found.isMoving ? "moving" : "ready"];
}

function badgeOf(replica: LayoutReplica, to: readonly number[] = []): ReplicaBadge {
  const { node, role, isLate, lag, bytes } = replica;
  const kind = kindOfReplica(replica, to.includes(node));
  const isLeavingLeader = kind === "leaving" && role === "leader";
  const parts = [
    isLate ? "reports late" : kind === "down" && role === "absent" ? "does not run" : kind,
    isLeavingLeader && role,
    bytes !== null && bytesText(bytes),
    lag !== null && lag > 0 && `lag ${countText(lag)}`,
  ];
  const sign = (isLeavingLeader ? replicaSigns.leader : "") + replicaSigns[kind];
  return { kind, sign, text: `node ${node}: ${parts.filter(Boolean).join(", ")}` };
}

function kindOfReplica(
  { role, isWanted, isLate }: LayoutReplica,
  isNew: boolean,
): ReplicaBadge["kind"] {
  if (role === "down") return "down";
  if (!isWanted) return "leaving";
  if (role === "leader") return "leader";
  if (isNew || role === "learner") return "joining";
  return role === "absent" && !isLate ? "down" : "follower";
}

/** At most `max` rows. If some are left out, those with a fault come first. */
export function rowsWithin(rows: readonly GridRow[], max: number): readonly GridRow[] {
  if (rows.length <= max) return rows;
  const rankOf = ({ tone }: GridRow): number => ["bad", "warn", "good"].indexOf(tone);
  return rows.toSorted((a, b) => rankOf(a) - rankOf(b)).slice(0, max);
}

/** For each move: the shard, the nodes that lose and get a replica, and the obstacle. */
export function moveRows({
  keyspaces,
  moves,
}: ReplicaLayout): (readonly [string, string, string, string | null])[] {
  const counts = new Map(keyspaces.map(({ name, shards }) => [name, shards.length]));
  const nodesText = (ids: readonly number[]): string =>
    ids.length === 0 ? "–" : `node${ids.length === 1 ? "" : "s"} ${ids.join(", ")}`;
  return moves.map(({ keyspace, shard, from, to, obstacle }) => [
    shardLabel(keyspace, shard, counts.get(keyspace) ?? 1),
    nodesText(from),
    nodesText(to),
    obstacle,
  ]);
}

export function gridHeadline(
  layout: ReplicaLayout,
  rows: readonly GridRow[],
): readonly [tone: GridRow["tone"], text: string] {
  const { keyspaces, moves, problems, warnings } = layout;
  const countOf = (tone: GridRow["tone"]): number =>
    new Set(rows.filter((row) => row.tone === tone).map(({ keyspace }) => keyspace)).size;
  const all = amountText(keyspaces.length, "keyspace");
  const [bad, warn] = [countOf("bad"), countOf("warn")];
  if (bad > 0) return ["bad", `${bad} of ${all} ${bad === 1 ? "does" : "do"} not serve`];
  if (warn > 0) return ["warn", `${warn} of ${all} ${warn === 1 ? "needs" : "need"} attention`];
  const serve = keyspaces.length === 1 ? "The only keyspace serves" : `All ${all} serve`;
  const isCalm =
    problems.length + warnings.length === 0 && moves.every(({ obstacle }) => obstacle === null);
  const moving = moves.length > 0 ? `, ${amountText(moves.length, "move")} under way` : "";
  return [isCalm ? "good" : "warn", serve + moving];
}
