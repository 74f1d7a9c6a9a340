/**
 * Decides which simulated nodes are connected. The rules are those of the real node: `Roster`, `Formation` and
 * `judgePeer`.
 *
 * - Two members are connected if they accept each other.
 * - A node with an empty data directory contacts the other nodes until the cluster has added it.
 * - A node ends for good when a peer reports that its data directory was removed from the cluster.
 */

import { judgePeer, type Formed } from "../../server/replica/members/formation.ts";
import type { PeerIdentity } from "../../server/protocol/peer-identity.ts";
import { must } from "../../server/base/assert.ts";
import type { SimNetwork } from "../world/network.ts";
import type { SimTime } from "../world/time.ts";
import type { Coverage } from "../world/trace.ts";
import type { Life, SimProcess } from "./process.ts";

/** The parts of a `SimProcess` that decide about its connections. */
export interface MeetingNode extends Pick<SimProcess, "id" | "newcomer"> {
  readonly life: Pick<Life, "replica" | "roster"> | null;
  enter(life: Pick<Life, "replica" | "roster">, run: () => void): void;
  form(formed: Formed): void;
  leave(): void;
}

export interface MeetingOptions {
  readonly time: SimTime;
  readonly coverage: Coverage;
  readonly processes: readonly MeetingNode[];
  readonly network: SimNetwork;
  /** Milliseconds between two attempts to connect. */
  readonly everyMs: number;
}

export class Meetings {
  readonly #world: MeetingOptions;
  /** Increases when the identity or the configuration of a node changes. Older verdicts are then invalid. */
  #version = 0;
  /** Results of `areConnected` by pair of nodes, each with the `#version` for which it is valid. */
  readonly #verdicts = new Map<number, { version: number; isWelcome: boolean }>();

  constructor(world: MeetingOptions) {
    this.#world = world;
  }

  start(): void {
    const { time, everyMs, processes } = this.#world;
    time.at(time.nowMs + everyMs, () => {
      for (const process of processes) {
        if (process.newcomer) this.#knock(process);
        else if (this.#version > processes.length) this.#hearOfRejection(process);
      }
      this.start();
    });
  }

  changed(): void {
    this.#version++;
  }

  /** True if both nodes run and accept each other, and one of them knows the address of the other. */
  areConnected(a: MeetingNode, b: MeetingNode): boolean {
    if (!a.life || !b.life) return false;
    const pair = a.id < b.id ? a.id * 16 + b.id : b.id * 16 + a.id;
    const known = this.#verdicts.get(pair);
    if (known?.version === this.#version) return known.isWelcome;
    const isWelcome = meet(a, b) && meet(b, a) && (dials(a, b) || dials(b, a));
    this.#verdicts.set(pair, { version: this.#version, isWelcome });
    return isWelcome;
  }

  #canReach(a: MeetingNode, b: MeetingNode): boolean {
    const { network } = this.#world;
    if (network.link(a.id, b.id).isCut || network.link(b.id, a.id).isCut) return false;
    return network.isUp(a.id, b.id) && network.isUp(b.id, a.id);
  }

  /**
   * Handles rejections of a member. If its data directory was removed from the cluster, the member ends for good.
   * If the peer's configuration does not name the directory, the member asks to join again.
   */
  #hearOfRejection(process: MeetingNode): void {
    const identity = process.life?.roster.identity;
    if (!identity) return;
    for (const other of this.#world.processes) {
      const { life } = other;
      if (!life || other === process || !this.#canReach(process, other)) continue;
      const rejection = life.roster.judge(identity);
      if (rejection?.reason === "retired") {
        process.leave();
        return;
      }
      const own = identity.members.find(({ id }) => id === process.id);
      if (own === undefined || !dials(process, other)) continue;
      if (rejection?.reason !== "wiped" && rejection?.reason !== "unknownMember") continue;
      const { nodeId: id, incarnation } = identity;
      const { raft, http } = own;
      other.enter(life, () => life.replica.joinRequested({ id, incarnation, raft, http }));
    }
  }

  #knock(process: MeetingNode): void {
    for (const other of this.#world.processes) {
      const { newcomer } = process;
      if (!newcomer) return;
      if (other === process) continue;
      const isThere = this.#canReach(process, other);
      if (isThere && other.life) this.#knockAt(process, other);
      else if (isThere && other.newcomer) this.#meetNewcomer(process, other.newcomer.identity);
      else newcomer.formation.disconnected(other.id);
    }
  }

  #knockAt(process: MeetingNode, member: MeetingNode): void {
    const { formation, identity } = must(process.newcomer, "it waits");
    const life = must(member.life, "the member runs");
    formation.disconnected(member.id);
    const isPlanned = identity.members.some(({ id }) => id === member.id);
    if (!isPlanned && !life.roster.addresses.has(process.id)) return;
    const rejection = life.roster.judge(identity);
    if (rejection?.reason === "retired") {
      process.leave();
    } else if (rejection) {
      const { nodeId: id, incarnation } = identity;
      const { raft, http } = must(
        identity.members.find((planned) => planned.id === id),
        "a node is in its own plan",
      );
      this.#world.coverage.add(`an empty directory is told: ${rejection.reason}`);
      if (rejection.reason === "wrongVersion") return;
      member.enter(life, () => life.replica.joinRequested({ id, incarnation, raft, http }));
    } else {
      this.#meetNewcomer(process, life.roster.identity);
    }
  }

  #meetNewcomer(process: MeetingNode, peer: PeerIdentity): void {
    const { formation, identity } = must(process.newcomer, "it waits");
    if (judgePeer(identity, peer) !== null) return;
    const formed = formation.connected(peer);
    if (!formed) return;
    this.#world.coverage.add("an empty directory is taken in");
    process.form(formed);
  }
}

/** Returns whether `host` accepts `guest`. If it does, it also learns the address of `guest`. */
function meet(host: MeetingNode, guest: MeetingNode): boolean {
  const roster = must(host.life, "it runs").roster;
  const { identity } = must(guest.life, "it runs").roster;
  if (roster.judge(identity) !== null) return false;
  roster.welcome(identity);
  return true;
}

const dials = (a: MeetingNode, b: MeetingNode): boolean =>
  a.life?.roster.addresses.has(b.id) === true;
