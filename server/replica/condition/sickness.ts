/**
 * Decides whether a node is sick. A bad figure is not enough: most of the other nodes must do far better. So if all disks are
 * slow, or all nodes are busy, no node is sick.
 */

import { unreachable } from "../../base/assert.ts";
import type { NodeId } from "../../raft/entry.ts";
import type { Pulse } from "./pulse.ts";

/** Findings and metrics carry these names, so a name never changes. */
export type Sickness =
  | "unresponsive"
  | "disk_stalled"
  | "starved"
  | "disk_slow"
  | "network_faulty"
  | "disk_low";

export interface Evidence {
  /** The last pulse of each node, including the judging node. */
  readonly pulses: ReadonlyMap<NodeId, Pulse>;
  /** The nodes whose pulses describe the present. */
  readonly current: readonly NodeId[];
  /** A sync has stalled after this time. */
  readonly stallMs: number;
}

/** A sick node is at least this many times worse than its peers. */
const factor = 4;
/** A link is faulty if this many of its recent pulses were late. */
const latePulsesMin = 3;

const holdsForMost = <T>(all: readonly T[], holds: (each: T) => boolean): boolean =>
  2 * all.filter(holds).length > all.length;

export function sicknessIn(evidence: Evidence, id: NodeId): Sickness | null {
  const { pulses, current, stallMs } = evidence;
  const own = pulses.get(id);
  if (own === undefined) return null;
  const peers = current.flatMap((each) => (each === id ? [] : (pulses.get(each) ?? [])));
  // A single witness may itself be cut off.
  if (peers.length > 1 && holdsForMost(peers, ({ silent }) => silent.includes(id)))
    // A sync may block the whole process. The node can tell that only between two stalls.
    return Math.max(own.longestSyncMs, 2 * own.pendingMs) >= stallMs
      ? "disk_stalled"
      : "unresponsive";
  if (!current.includes(id)) return null;

  const standsOut = (ms: number, msOf: (peer: Pulse) => number | null): boolean =>
    ms > 0 &&
    holdsForMost(
      peers.flatMap((peer) => msOf(peer) ?? []),
      (peerMs) => factor * peerMs <= ms,
    );
  // Earlier versions send no pulses, but their commits show that their disks work.
  const hasStalled =
    peers.length === 0
      ? 2 * own.overtakenMs >= stallMs
      : standsOut(own.pendingMs, (peer) => Math.max(peer.pendingMs, peer.longestSyncMs));
  if (own.pendingMs >= stallMs && hasStalled) return "disk_stalled";
  if (standsOut(own.slowLoopMs, (peer) => peer.usualLoopMs)) return "starved";
  // A late loop also notices the end of a sync late.
  if (standsOut(own.slowSyncMs, syncMsOf)) return "disk_slow";
  if (hasFaultyLinks(pulses, id)) return "network_faulty";
  return own.lacksRoom && holdsForMost(peers, (peer) => !peer.lacksRoom) ? "disk_low" : null;
}

/** Null for an idle node, because the speed of its disk is unknown. */
const syncMsOf = ({ usualSyncMs, pendingMs }: Pulse): number | null =>
  usualSyncMs === null ? null : Math.max(usualSyncMs, pendingMs);

/** Whether the links to most peers are far worse than the links among those peers. A single link has no end to blame. */
function hasFaultyLinks(pulses: Evidence["pulses"], id: NodeId): boolean {
  const missed = (by: NodeId, of: NodeId): number => {
    const { silent = [], late = [] } = pulses.get(by) ?? {};
    return late.filter((each) => each === of).length + (silent.includes(of) ? latePulsesMin : 0);
  };
  const faultsOf = (a: NodeId, b: NodeId): number => missed(a, b) + missed(b, a);
  const peers = [...pulses.keys()].filter((each) => each !== id);
  return holdsForMost(peers, (peer) => {
    const faults = faultsOf(id, peer);
    if (faults < latePulsesMin) return false;
    return peers.some((other) => other !== peer && factor * faultsOf(peer, other) <= faults);
  });
}

/** The cause and the remedy. */
export function sicknessText(id: NodeId, sickness: Sickness): string {
  switch (sickness) {
    case "unresponsive":
      return `node ${id} has stopped responding without closing its connections; check whether its disk hangs, its process is frozen, or its network drops packets`;
    case "disk_stalled":
      return `the disk of node ${id} has stalled, so the node acknowledges no writes; check the disk, or replace the node`;
    case "starved":
      return `the process of node ${id} runs too rarely; check its processor limit, its memory, and other programs on its machine`;
    case "disk_slow":
      return `the disk of node ${id} is much slower than the disks of the other nodes; check the disk, or replace the node`;
    case "network_faulty":
      return `messages between node ${id} and the other nodes are lost or late; check its network`;
    case "disk_low":
      return `the disk of node ${id} has too little space; free space there`;
    default:
      return unreachable(sickness);
  }
}
