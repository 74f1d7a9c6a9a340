/**
 * Predicts what a split does to the disks, node by node (`directory/restore-room.ts`). One node gets the
 * upload of each shard and makes the first replica. The other nodes get snapshots.
 */

import { machineOf } from "../../server/socket/address.ts";
import {
  costOf,
  historyWarning,
  isWorthTrying,
  sizeText,
  type ShardSize,
} from "../directory/restore-room.ts";
import { nodeIn, type ShownNodes } from "../remote/node-disks.ts";

export interface SplitPlaces {
  readonly children: readonly ShardSize[];
  /** The number of replicas of each child. */
  readonly copies: number;
  /** The nodes that may get replicas. */
  readonly holders: readonly { readonly id: number; readonly zone: string | null }[];
  /** The response of the node that gets the uploads. */
  readonly shown: ShownNodes;
}

export interface RoomVerdict {
  /** Null if the split fits. */
  readonly problem: string | null;
  /** Whether the real run must not try. */
  readonly isHopeless: boolean;
  readonly warnings: readonly string[];
}

export const sumOf = (numbers: readonly number[]): number => numbers.reduce((a, b) => a + b, 0);

export function roomVerdict(places: SplitPlaces): RoomVerdict {
  const { children, copies, shown } = places;
  // A node with a low disk gets no replica.
  const usable = places.holders.filter(({ id }) => nodeIn(shown, id)?.disk?.state !== "low");
  const holders = usable.length >= copies ? usable : places.holders;
  const [lacks, warnings]: [string[], string[]] = [[], []];
  for (const { id, room } of shown.nodes) {
    const isUploader = id === shown.nodeId;
    // The first replica of a shard may leave the node afterwards.
    const count = shardCountMax(id, { ...places, holders }) + Number(isUploader);
    if (count === 0) continue;
    if (room === undefined) {
      warnings.push(
        `the room on node ${id} is checked only roughly, and its history is not; start that node`,
      );
      continue;
    }
    const own =
      count < children.length
        ? children.toSorted((a, b) => a.replicaBytes - b.replicaBytes).slice(-count)
        : children;
    const { missingBytes, historyBytes } = costOf(own, room, isUploader);
    if (missingBytes > 0) lacks.push(`${sizeText(missingBytes)} on node ${id}`);
    else if (historyBytes > 0) warnings.push(historyWarning(id, room, historyBytes));
  }
  const isHopeless = areTooSmall(places) || (lacks.length > 0 && hasNoUploader(places));
  const remedy = lacks.length > 0 ? `free ${lacks.join(", ")}` : "free space";
  const problem = `the disks ${isHopeless ? "have no" : "may have no"} room for the new shards, even without their history; ${remedy}, or add nodes`;
  return { problem: isHopeless || lacks.length > 0 ? problem : null, isHopeless, warnings };
}

/** Replicas spread over zones and hosts first, so a node in a small zone gets more than an equal share. */
function shardCountMax(id: number, { children, copies, holders, shown }: SplitPlaces): number {
  if (!holders.some((each) => each.id === id)) return 0;
  const groupings = [
    Map.groupBy(holders, ({ zone }) => zone),
    Map.groupBy(holders, (each) => machineOf(nodeIn(shown, each.id)?.http ?? "")),
  ];
  const shares = groupings.map((groups) => {
    const own = [...groups.values()].find((nodes) => nodes.some((each) => each.id === id)) ?? [];
    return groups.size === holders.length ? 0 : Math.ceil(copies / groups.size) / own.length;
  });
  return Math.ceil(children.length * Math.max(copies / holders.length, ...shares));
}

/** Whether the disks together cannot even hold the files. */
function areTooSmall({ children, copies, holders, shown }: SplitPlaces): boolean {
  const sizes = children.map(({ bytes }) => bytes);
  const total = sumOf(sizes);
  const rooms = holders.map(({ id }) => {
    const { disk, room } = nodeIn(shown, id) ?? {};
    if (room !== undefined) return room.freeBytes + room.historyBytes;
    return Math.max(0, (disk?.freeBytes ?? Infinity) - Math.max(...sizes));
  });
  return sumOf(rooms.map((bytes) => Math.min(total, bytes))) < copies * total;
}

/** Whether each node gets all shards, and none has room for the last upload beside them. */
function hasNoUploader({ children, copies, shown: { nodes } }: SplitPlaces): boolean {
  const fileBytes = sumOf(children.map(({ bytes }) => bytes)) + (children.at(-1)?.bytes ?? 0);
  return (
    copies === nodes.length && nodes.every(({ room }) => room && !isWorthTrying(room, fileBytes))
  );
}
