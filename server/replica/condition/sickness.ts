/**
 * Decides whether a node is sick. A bad figure is not enough: most of the other nodes must do far better. So if all disks are
 * slow, or all nodes are busy, no node is sick.
 */

import type { NodeId } from "../../raft/entry.ts";
import type { Pulse } from "./pulse.ts";
import { graceMsOf } from "./vitals.ts";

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
/** A single hiccup delays one pulse in each direction of a link. So one link must have more late pulses than that. */
const latePulsesMin = 3;

const holdsForMost = <T>(all: readonly T[], holds: (each: T) => boolean): boolean =>
  2 * all.filter(holds).length > all.length;

export function sicknessIn(evidence: Evidence, id: NodeId): Sickness | null {
  const { pulses, current, stallMs } = evidence;
  const own = pulses.get(id);
  if (own === undefined) return null;
  const peers = current.flatMap((each) => (each === id ? [] : (pulses.get(each) ?? [])));
  // A single witness may itself be disconnected.
  if (peers.length > 1 && holdsForMost(peers, ({ silent }) => silent.includes(id)))
    return causeOfSilence(own, peers, stallMs);
  const slowness = current.includes(id) ? slownessOf(own, peers, stallMs) : null;
  if (slowness !== null) return slowness;
  if (hasFaultyLinks(pulses, id)) return "network_faulty";
  return own.lacksRoom && holdsForMost(peers, (peer) => !peer.lacksRoom) ? "disk_low" : null;
}

const standsOut = (ms: number, ofPeers: readonly number[]): boolean =>
  ms > 0 && holdsForMost(ofPeers, (peerMs) => factor * peerMs <= ms);

/** Whether a delay of the loop is far longer than on most peers, and longer than disks like theirs explain. */
const isStarved = (delayMs: number, peers: readonly Pulse[]): boolean =>
  standsOut(
    delayMs,
    peers.flatMap((peer) => peer.usualLoopMs ?? []),
  ) && exceedsGrace(delayMs, peers);

const exceedsGrace = (ms: number, peers: readonly Pulse[]): boolean =>
  holdsForMost(peers, (peer) => ms >= graceMsOf(peer.usualSyncMs));

/** A disk or a lack of processor time may block the whole process. Then only its last pulse can tell why. */
function causeOfSilence(last: Pulse, peers: readonly Pulse[], stallMs: number): Sickness {
  if (Math.max(last.longestSyncMs, 2 * last.pendingMs) >= stallMs) return "disk_stalled";
  const wasStarved = isStarved(last.longestLoopMs, peers);
  return slownessOf(last, peers, stallMs) ?? (wasStarved ? "starved" : "unresponsive");
}

function slownessOf(own: Pulse, peers: readonly Pulse[], stallMs: number): Sickness | null {
  // The speed of an idle disk is unknown.
  const writing = peers.filter((peer) => peer.usualSyncMs !== null || peer.pendingMs > 0);
  if (own.pendingMs >= stallMs) {
    const witnesses = writing.length > 0 ? writing : peers;
    const longest = witnesses.map((peer) =>
      Math.max(peer.pendingMs, peer.longestSyncMs, peer.usualSyncMs ?? 0),
    );
    // Earlier versions send no pulses, but their commits show that their disks work.
    const isOvertaken = peers.length === 0 && 2 * own.overtakenMs >= stallMs;
    const isOverdue = exceedsGrace(own.pendingMs - stallMs, witnesses);
    if (isOvertaken || (isOverdue && standsOut(own.pendingMs, longest))) return "disk_stalled";
  }
  const syncs = writing.map((peer) => Math.max(peer.pendingMs, peer.usualSyncMs ?? 0));
  // A slow disk also delays timers and messages, so it is tested before the other causes.
  if (standsOut(own.slowSyncMs, syncs)) return "disk_slow";
  return isStarved(own.slowLoopMs, peers) ? "starved" : null;
}

/** Whether the links to most peers are far worse than the links among those peers. A single link has no end to blame. */
function hasFaultyLinks(pulses: Evidence["pulses"], id: NodeId): boolean {
  const missed = (by: NodeId, of: NodeId): number => {
    const { silent = [], late = [] } = pulses.get(by) ?? {};
    return late.filter((each) => each === of).length + (silent.includes(of) ? latePulsesMin : 0);
  };
  const faultsOf = (a: NodeId, b: NodeId): number => missed(a, b) + missed(b, a);
  const peers = [...pulses.keys()].filter((each) => each !== id);
  if (!peers.some((peer) => faultsOf(id, peer) >= latePulsesMin)) return false;
  return holdsForMost(peers, (peer) => {
    const faults = faultsOf(id, peer);
    if (faults < latePulsesMin - 1) return false;
    return peers.some((other) => other !== peer && factor * faultsOf(peer, other) <= faults);
  });
}

const texts: Readonly<Record<Sickness, string>> = {
  unresponsive:
    "it has stopped responding without closing its connections; check whether its disk hangs, its process is frozen, or its network drops packets",
  disk_stalled: "its disk has stalled, so it counts as down; check the disk, or replace the node",
  starved:
    "its process runs too rarely, or waits for reads of its disk; check its processor limit, its disk, its memory, and other programs on its machine",
  disk_slow:
    "its disk is much slower than the disks of the other nodes; check the disk, or replace the node",
  network_faulty: "its messages to or from the other nodes are lost or late; check its network",
  disk_low: "its disk has too little space; free space there",
};

/** The cause and the remedy, without the name of the node. */
export const sicknessText = (sickness: Sickness): string => texts[sickness];
