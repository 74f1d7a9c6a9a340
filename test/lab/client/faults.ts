/** The faults of a run, one after the other, and what they excuse. */

import type { SimProcess } from "../../../lab/process/process.ts";
import { stallMsMax, type SimConnection, type SimConnections } from "./connections.ts";
import type { Site } from "./site.ts";

/** Faults of one node. A client needs the other nodes to go on. */
export const nodeFaults = ["freeze", "kill", "isolate"] as const;
export const clientFaults = [...nodeFaults, "silence", "stall", "replace"] as const;
/** Only aims have `outage` and `long-outage`, in which all nodes lose their power at once, and `lose`, in which responses are lost. */
export type ClientFault = (typeof clientFaults)[number] | "outage" | "long-outage" | "lose";

/** Every wait goes on within this time after a new leader stands. */
const resumeMs = 5_000;
/** A stream is left after 15 seconds without a line, if only its own connection is dead. */
const afterSilenceMs = 20_000;
/** If no node leads for this time, a call with the default timeout may not get through. */
const longOutageMs = 6_000;
/** A client keeps a free connection for this time, and a call takes at most the same time again. */
const deadConnectionMs = 60_000;

export class ClientFaults {
  readonly #site: Site;
  readonly #connections: SimConnections;
  /** The node that is frozen, isolated or down. */
  #away: SimProcess | null = null;
  /** The leader that a majority follows, and the time at which it was elected. */
  #standing: { readonly leader: SimProcess | null; readonly sinceMs: number };
  /** The last time at which a node fault began, or a stall ended. */
  #strikeMs = -Infinity;
  /** The last time at which a node was away, no node led, or connections stalled or lost responses. */
  #troubleMs = -Infinity;
  #longOutageMs = -Infinity;
  /** The last time at which a node has started again, without its history of changes. */
  restartMs = -Infinity;
  readonly #silencesMs: number[] = [];
  /** When the newest of the silent connections was opened. */
  #silentOpenedMs = -Infinity;

  constructor(site: Site, connections: SimConnections) {
    this.#site = site;
    this.#connections = connections;
    this.#standing = { leader: site.cluster.currentLeader, sinceMs: this.#nowMs };
  }

  get #nowMs(): number {
    return this.#connections.time.nowMs;
  }

  /** Begins a fault that lasts for `ms`. Call the result after this time. Without `chosen`, it mostly strikes the leader. */
  begin(fault: ClientFault, ms: number, chosen?: SimProcess): () => void {
    const { cluster } = this.#site;
    const random = this.#connections.random.stream("faults");
    const node = chosen ?? (random.float() < 0.7 ? cluster.leader : random.pick(cluster.machines));
    switch (fault) {
      case "freeze":
        node.pause(ms);
        return this.#takeAway(node, () => {});
      case "kill":
        // After a power failure, no kernel is left to reset the connections.
        if (random.float() < 0.2) this.#silence([...this.#connections.open]);
        this.#site.kill(node);
        return this.#takeAway(node, () => {
          this.restartMs = this.#nowMs;
          this.#site.restart(node);
        });
      case "outage":
      case "long-outage":
        for (const each of cluster.machines) this.#site.kill(each);
        return this.#takeAway(node, () => {
          this.restartMs = this.#nowMs;
          for (const each of cluster.machines) this.#site.restart(each);
        });
      case "isolate":
        cluster.network.partition([
          cluster.machines.filter((each) => each !== node).map(({ id }) => id),
        ]);
        return this.#takeAway(node, () => cluster.healAll());
      case "silence":
        this.#silence(this.#someConnections());
        break;
      case "stall":
        this.#connections.stallsUntilMs = this.#nowMs + ms;
        this.#strikeMs = this.#troubleMs = this.#nowMs + ms + stallMsMax;
        break;
      case "lose":
        this.#connections.losesUntilMs = this.#strikeMs = this.#troubleMs = this.#nowMs + ms;
        break;
      case "replace":
        this.#site.replace();
    }
    return () => {};
  }

  #takeAway(node: SimProcess, giveBack: () => void): () => void {
    this.#away = node;
    this.#strikeMs = Math.max(this.#strikeMs, this.#nowMs);
    return () => {
      giveBack();
      this.#away = null;
    };
  }

  #someConnections(): SimConnection[] {
    const { open } = this.#connections;
    const random = this.#connections.random.stream("faults");
    const share = random.pick([0.5, 1]);
    return [...open].filter(() => random.float() < share);
  }

  #silence(connections: readonly SimConnection[]): void {
    for (const connection of connections) {
      connection.isSilent = true;
      this.#silentOpenedMs = Math.max(this.#silentOpenedMs, connection.openedMs);
    }
    this.#silencesMs.push(this.#nowMs);
  }

  /** Call after each event. */
  look(): void {
    const nowMs = this.#nowMs;
    const { currentLeader } = this.#site.cluster;
    const leader = currentLeader === this.#away ? null : currentLeader;
    if (leader !== this.#standing.leader) this.#standing = { leader, sinceMs: nowMs };
    if (leader === null || this.#away !== null) this.#troubleMs = Math.max(this.#troubleMs, nowMs);
    if (leader === null && nowMs - this.#standing.sinceMs > longOutageMs)
      this.#longOutageMs = nowMs;
  }

  /** The time by which a wait has to go on, if it has had a reason to since `sinceMs`. */
  dueMs(sinceMs: number): number {
    if (this.#standing.leader === null) return Infinity;
    const servesMs = Math.max(sinceMs, this.#standing.sinceMs, this.#strikeMs);
    const silenceMs = this.#silencesMs.at(-1) ?? -Infinity;
    return Math.max(servesMs + resumeMs, silenceMs + afterSilenceMs);
  }

  /** Whether there was any fault from `sinceMs` on. */
  hasStruck(sinceMs: number): boolean {
    return Math.max(this.#troubleMs, ...this.#silencesMs) >= sinceMs;
  }

  /** Whether a call may fail that began at `sinceMs`. It has to survive one loss of the connections that were kept. */
  excusesCall(sinceMs: number): boolean {
    // The client takes silence on a new connection for a slow node, and does not add to its load.
    if (this.#silentOpenedMs >= sinceMs) return true;
    // A node needs a moment after its return until it answers.
    return this.#troubleMs >= sinceMs - 1_000 || this.#wasSilencedTwice(sinceMs);
  }

  /** Whether a wait may fail that began at `sinceMs`. It has to survive the loss of a node too. */
  excusesWait(sinceMs: number): boolean {
    return this.#longOutageMs >= sinceMs || this.#wasSilencedTwice(sinceMs);
  }

  #wasSilencedTwice(sinceMs: number): boolean {
    const [before = -Infinity, last = -Infinity] = [
      this.#silencesMs.at(-2),
      this.#silencesMs.at(-1),
    ];
    return last >= sinceMs && before >= sinceMs - deadConnectionMs;
  }
}
