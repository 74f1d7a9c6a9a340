/**
 * # The condition of each node
 *
 * A node can be connected and still make too little progress. Such a node is *sick*. This is the only place that decides it:
 *
 *     replicas ─► vitals.ts ─► pulse.ts ◄─► other nodes
 *                                 └─► sickness.ts ─► leaders, health, probes, metrics, streams, self-repair
 *
 * Each node judges all nodes from the same pulses, because a frozen node cannot speak for itself.
 *
 * A healthy cluster sends few pulses, and needs no timer for them. A slow sync or write, or a late heartbeat, begins an *alert*, which the
 * pulses spread. During an alert, a timer *beats*: it measures the delay of the loop, and sends several pulses a second. Silence
 * is counted in beats, so a node does not blame its peers for a pause of its own.
 *
 * A node from which no pulse has come is never sick, and it is no witness.
 *
 * `peer-activity.ts` records when each peer has last responded, and defines the other words for a peer that does not keep up.
 */

import type { Clock, ReplicaPorts, Timer } from "../../ports.ts";
import type { PeerMessage } from "../../protocol/peer-message.ts";
import type { Member } from "../../raft/configuration.ts";
import type { NodeId } from "../../raft/entry.ts";
import { alertPulseMs, calmPulseMs, isPulse, pulseIn, pulseMessage, type Pulse } from "./pulse.ts";
import { sicknessIn, sicknessText, type Sickness } from "./sickness.ts";
import { hasFastDisk, Vitals } from "./vitals.ts";
import { WallClocks } from "./wall-clocks.ts";

/** The replica of group 0, whose connections carry the pulses. */
export interface Carrier extends Pick<
  ReplicaPorts,
  "clock" | "inform" | "limits" | "network" | "self"
> {
  readonly members: () => readonly Pick<Member, "id" | "role">[];
}

interface Peer {
  readonly pulse: Pulse;
  /** The times at which late pulses have arrived. */
  readonly lateMs: readonly number[];
  /** Beats since the pulse. */
  beats: number;
  /** The connection has ended after a silence. */
  isLost: boolean;
}

/** The last sickness of a node. */
interface Episode {
  readonly sickness: Sickness;
  readonly seenMs: number;
  /** It began within `relapseMs` after the one before. */
  readonly isRelapse: boolean;
  /** The disk was found slow, and has not been fast since. */
  hasSlowDisk: boolean;
}

const relapseMs = 10_000;
const beatMs = 50;
/** An alert ends this long after its last reason. Late pulses count for the same time. */
export const alertMs = 8_000;
/** A heartbeat or a pulse is late after this delay. TCP needs longer to replace a lost packet. */
const lateMsMin = 150;
const stallMsMin = 2_000;
/** After a pause, a node needs at most about this time to connect to its peers again. */
const wakingMs = 3_000;
/** A process that gets a third of a processor is busy, and not starved. */
const busyFactor = 3;

const recent = (timesMs: readonly number[], nowMs: number): number[] =>
  timesMs.filter((atMs) => nowMs - atMs < alertMs);

export class NodeConditions {
  readonly vitals: Vitals;
  readonly #processorMs: () => number;
  readonly #peers = new Map<NodeId, Peer>();
  /** When the last heartbeat, or the last response to one, has arrived from each node. */
  readonly #heartbeatMs = new Map<NodeId, number>();
  /** The peers that have been sent a pulse since `#calmSinceMs`. */
  readonly #told = new Set<NodeId>();
  readonly #episodes = new Map<NodeId, Episode>();
  /** Null without a carrier. */
  #wallClocks: WallClocks | null = null;
  #calmSinceMs = -Infinity;
  #tickedMs = Infinity;
  #wokeMs = -Infinity;
  #lackedRoom = false;
  #carrier: Carrier | null = null;
  #alert: { readonly timer: Timer; endMs: number; pulsedMs: number | null } | null = null;
  #sick: ReadonlyMap<NodeId, Sickness> = new Map();

  /** `processorMs` returns the processor time that the process has used. */
  constructor(clock: Pick<Clock, "monotonicMs">, processorMs: () => number = () => 0) {
    this.vitals = new Vitals(clock);
    this.#processorMs = processorMs;
  }

  /** The nodes that are sick now. */
  get sick(): ReadonlyMap<NodeId, Sickness> {
    return this.#sick;
  }

  /** Adds the nodes whose sickness keeps returning, so that their findings do not come and go. */
  get reported(): ReadonlyMap<NodeId, Sickness> {
    const sinceMs = (this.#carrier?.clock.monotonicMs() ?? Infinity) - relapseMs;
    const reported = new Map(this.#sick);
    for (const [id, { sickness, seenMs, isRelapse }] of this.#episodes)
      if (isRelapse && seenMs > sinceMs) reported.set(id, sickness);
    return reported;
  }

  /** Null if the node is well, or if nothing is known about it. */
  sicknessOf(id: NodeId): Sickness | null {
    return this.#sick.get(id) ?? null;
  }

  /** A node whose disk has stalled counts as down. */
  hasStalled(id: NodeId): boolean {
    return this.#sick.get(id) === "disk_stalled";
  }

  /** Whether this node or a peer lacks disk space. */
  get hasLowDisk(): boolean {
    return this.#lackedRoom || [...this.#peers.values()].some(({ pulse }) => pulse.lacksRoom);
  }

  /** Whether a sync of this node is pending for as long as a stall, however its peers are. */
  get hasHungSync(): boolean {
    return this.vitals.figures.pendingMs >= this.#stallMs;
  }

  /** Grows by the time that the work of this process explains. It stands still while the process is suspended or waits. */
  get busyMs(): number {
    return busyFactor * this.#processorMs();
  }

  /** Whether this process has just been paused for as long as a stall. Its peers may have closed their connections meanwhile. */
  get isWaking(): boolean {
    return (this.#carrier?.clock.monotonicMs() ?? Infinity) - this.#wokeMs < wakingMs;
  }

  /** The agreed time of day (`wall-clocks.ts`), in whole milliseconds. Null while it is unknown, and on a standby. It can go back. */
  timeOfDayMs(): number | null {
    return this.#wallClocks?.timeOfDayMs() ?? null;
  }

  /** The agreed time of day, or the best estimate of it. `ownMs` is the wall clock of this node. */
  agreedWallMs(ownMs: number): number {
    return this.#wallClocks?.estimateMs(ownMs) ?? ownMs;
  }

  /** Whether `agreedWallMs` still lacks the clocks of the other members. Then no job and no alarm is due by it. */
  get awaitsClocks(): boolean {
    return this.#wallClocks?.isAwaited ?? true;
  }

  /** See `WallClocks.peersAhead`. */
  get clocksAhead(): NodeId[] {
    return this.#wallClocks?.peersAhead ?? [];
  }

  /** Call it when the carrier starts as a member. Otherwise its first tick does so. */
  start(carrier: Carrier): void {
    this.#carrier = carrier;
    const wantPulses = (): void => this.#told.clear();
    this.#wallClocks = new WallClocks({ ...carrier, stallMs: this.#stallMs, wantPulses });
    wantPulses();
  }

  /** Call it on each tick of the carrier. */
  tick(carrier: Carrier, nowMs: number): void {
    if (this.#carrier !== carrier) this.start(carrier);
    this.#wallClocks?.tick();
    if (nowMs - this.#tickedMs >= this.#stallMs) this.#wokeMs = nowMs;
    this.#tickedMs = nowMs;
    for (const id of this.#heartbeatMs.keys()) this.#checkHeartbeat(carrier, id, nowMs);
    const { lacksRoom } = this.vitals;
    if (lacksRoom !== this.#lackedRoom || this.vitals.isSuspect(nowMs))
      this.#alertFor(carrier, alertMs);
    this.#lackedRoom = lacksRoom;
    if (this.#alert !== null) {
      this.#send(carrier);
      return;
    }
    if (nowMs - this.#calmSinceMs >= calmPulseMs) {
      this.#calmSinceMs = nowMs;
      this.#told.clear();
    }
    if (this.#send(carrier) || this.#sick.size > 0) this.#judge(carrier);
  }

  /** Call it when the carrier stops. */
  stop(): void {
    this.#alert?.timer.cancel();
    this.#alert = null;
    this.#carrier = null;
    this.#wallClocks = null;
    this.#tickedMs = Infinity;
    this.#peers.clear();
    this.#sick = new Map();
  }

  /** Call it with each message that a member sends to the carrier. */
  receive(from: NodeId, message: PeerMessage): void {
    const carrier = this.#carrier;
    if (carrier === null) return;
    this.#wallClocks?.contacted();
    if (message.type === "heartbeat" || message.type === "heartbeatResponse") {
      const nowMs = carrier.clock.monotonicMs();
      this.#checkHeartbeat(carrier, from, nowMs);
      this.#heartbeatMs.set(from, nowMs);
    } else if (isPulse(message)) {
      const pulse = pulseIn(message);
      if (pulse !== null) this.#take(carrier, from, pulse);
    }
    // The pulse precedes the response to the message, so a new leader knows the clocks of its voters.
    if (!this.#told.has(from)) this.#send(carrier);
  }

  /** The peer may come back as a new process, so only its silence is remembered. */
  disconnected(id: NodeId): void {
    const peer = this.#peers.get(id);
    if (peer !== undefined && this.#isSilent(peer)) peer.isLost = true;
    else this.#peers.delete(id);
    this.#heartbeatMs.delete(id);
    this.#told.delete(id);
    this.#wallClocks?.disconnected(id);
  }

  get #stallMs(): number {
    return Math.max(stallMsMin, 2 * (this.#carrier?.limits.electionTimeoutMs ?? 0));
  }

  #isSilent({ beats }: Peer): boolean {
    const overdueMs = beats * beatMs - this.#stallMs;
    return overdueMs >= 0 && overdueMs >= this.vitals.graceMs;
  }

  #checkHeartbeat(carrier: Carrier, id: NodeId, nowMs: number): void {
    const { heartbeatMs, restHeartbeatMs } = carrier.limits;
    const gapMs = nowMs - (this.#heartbeatMs.get(id) ?? nowMs);
    if (gapMs < Math.max(heartbeatMs, restHeartbeatMs) + lateMsMin) return;
    this.#heartbeatMs.delete(id);
    // A tick would have found the gap earlier, unless this process was paused.
    if (gapMs < 2 * this.#stallMs) this.#alertFor(carrier, alertMs);
  }

  #take(carrier: Carrier, from: NodeId, pulse: Pulse): void {
    const nowMs = carrier.clock.monotonicMs();
    if (pulse.wallMs !== undefined) this.#wallClocks?.heard(from, pulse.wallMs);
    const before = this.#peers.get(from);
    if (before === undefined || pulse.wantsPulse === true) this.#told.delete(from);
    const delayMs = (before?.beats ?? 0) * beatMs - (pulse.afterMs ?? Infinity);
    // Rounded, because the delay is counted in whole beats.
    const isLate = delayMs >= lateMsMin - beatMs / 2 && !this.vitals.hasBulk;
    const lateMs = recent(before?.lateMs ?? [], nowMs);
    if (isLate) lateMs.push(nowMs);
    this.#peers.set(from, { pulse, lateMs, beats: 0, isLost: false });
    // A little less than the sender, or the nodes would prolong each other's alerts for ever.
    this.#alertFor(carrier, isLate ? alertMs : Math.min(alertMs, pulse.alertMs) - alertPulseMs);
    if (this.#sick.size > 0) this.#judge(carrier);
  }

  #alertFor(carrier: Carrier, ms: number): void {
    if (ms <= 0) return;
    const { clock } = carrier;
    let lastMs = clock.monotonicMs();
    if (this.#alert !== null) {
      this.#alert.endMs = Math.max(this.#alert.endMs, lastMs + ms);
      return;
    }
    this.vitals.beginDelay();
    let lastBusyMs = this.busyMs;
    const timer = clock.every(beatMs, () => {
      const [nowMs, busyMs] = [clock.monotonicMs(), this.busyMs];
      this.vitals.delayed(Math.max(0, nowMs - lastMs - beatMs), busyMs - lastBusyMs);
      [lastMs, lastBusyMs] = [nowMs, busyMs];
      this.#beat(carrier, nowMs);
    });
    this.#alert = { timer, endMs: lastMs + ms, pulsedMs: null };
  }

  #beat(carrier: Carrier, nowMs: number): void {
    const alert = this.#alert;
    if (alert === null) return;
    for (const peer of this.#peers.values()) {
      peer.beats++;
      if (this.#isSilent(peer) && !peer.isLost) alert.endMs = nowMs + alertMs;
    }
    if (nowMs >= alert.endMs) {
      alert.timer.cancel();
      this.#alert = null;
    } else if (nowMs - (alert.pulsedMs ?? -Infinity) < alertPulseMs - beatMs / 2) return;
    this.#told.clear();
    this.#send(carrier);
    alert.pulsedMs = nowMs;
    this.#judge(carrier);
  }

  #ownPulse(nowMs: number): Pulse {
    const peers = [...this.#peers];
    const { endMs = nowMs, pulsedMs = null } = this.#alert ?? {};
    return {
      ...this.vitals.figures,
      silent: peers.flatMap(([id, peer]) => (this.#isSilent(peer) ? [id] : [])),
      late: peers.flatMap(([id, { lateMs }]) => recent(lateMs, nowMs).map(() => id)),
      alertMs: Math.max(0, Math.round(endMs - nowMs)),
      afterMs: pulsedMs === null ? null : Math.round(nowMs - pulsedMs),
    };
  }

  /** Returns whether any peer needed a pulse. */
  #send({ clock, members, network, self }: Carrier): boolean {
    let pulse: Pulse | null = null;
    for (const { id } of members()) {
      if (id === self || this.#told.has(id) || !network.isConnected(id)) continue;
      pulse ??= { ...this.#ownPulse(clock.monotonicMs()), wallMs: Math.floor(clock.wallMs()) };
      const isHeard = this.#wallClocks?.isCurrent(id) === true;
      this.#told.add(id);
      network.send(id, pulseMessage(isHeard ? pulse : { ...pulse, wantsPulse: true }));
    }
    if (pulse !== null) network.flush();
    return pulse !== null;
  }

  #judge(carrier: Carrier): void {
    const { clock, members, network, self } = carrier;
    for (const [id, peer] of this.#peers) {
      const isConnected = network.isConnected(id);
      const isMember = members().some((each) => each.id === id);
      if (!isMember || (peer.isLost && isConnected)) this.#peers.delete(id);
      else if (!isConnected) this.disconnected(id);
    }
    const pulses = new Map([[self, this.#ownPulse(clock.monotonicMs())]]);
    const current = [self];
    for (const [id, peer] of this.#peers) {
      pulses.set(id, peer.pulse);
      if (2 * peer.beats * beatMs < this.#stallMs) current.push(id);
    }
    const sick = new Map<NodeId, Sickness>();
    for (const [id, pulse] of pulses) {
      const last = this.#episodes.get(id);
      if (last !== undefined && hasFastDisk(pulse)) last.hasSlowDisk = false;
      const sickness = sicknessIn({ pulses, current, stallMs: this.#stallMs }, id);
      if (sickness !== null) sick.set(id, this.#note(carrier, id, sickness));
    }
    this.#sick = sick;
  }

  /** Records a sickness, and returns the cause to name. */
  #note({ clock, inform }: Carrier, id: NodeId, found: Sickness): Sickness {
    const seenMs = clock.monotonicMs();
    const last = this.#episodes.get(id);
    const isNew = last === undefined || seenMs - last.seenMs > relapseMs;
    const hasSlowDisk = found === "disk_slow" || (!isNew && last.hasSlowDisk);
    // Only the logs measure the disk. Other work on a slow disk blocks the loop, which delays timers and pulses.
    const isSymptom = found === "starved" || found === "network_faulty";
    const sickness = hasSlowDisk && isSymptom ? "disk_slow" : found;
    if (isNew) inform?.(`node ${id} is sick: ${sicknessText(sickness)}`);
    // The witnesses see a recovery at different moments, so a short break is no recovery.
    const isRelapse =
      !isNew &&
      (last.isRelapse || (!this.#sick.has(id) && seenMs - last.seenMs > 2 * alertPulseMs));
    this.#episodes.set(id, { sickness, seenMs, isRelapse, hasSlowDisk });
    return sickness;
  }
}
