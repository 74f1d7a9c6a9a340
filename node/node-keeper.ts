/**
 * Keeps a Raft node running on the files of the data directory. If the running node finds damaged files, they are
 * repaired as at a start, without a restart of the process. If a standby is promoted, its files begin a new cluster.
 */

import {
  formedConfiguration,
  type Formed,
  type PlannedMember,
} from "../server/replica/members/formation.ts";
import type { Backups } from "../server/replica/requests/backups.ts";
import type { NodeStore } from "../server/app/node-store.ts";
import type { RoleStatus } from "../server/replica/loop/leadership.ts";
import type { Node } from "../server/replica/loop/node.ts";
import { ReplicaDiffers } from "../server/replica/loop/replica-comparison.ts";
import { must } from "../server/raft/assert.ts";
import type { Offer, OfferedNode } from "../server/features/standby/offer.ts";
import { limitedDeadlinesOf } from "../server/state/keys/limited-deadlines.ts";
import type { Suspect } from "../storage/directory/group-files.ts";
import { LogDamaged } from "../storage/log/damage.ts";
import { StateDamaged } from "../storage/state/key-value-store.ts";
import { becomeCluster } from "./directory/new-cluster.ts";
import type { HttpService } from "./http-service.ts";
import type { Peers } from "./peers.ts";
import { RunningNode } from "./running/running-node.ts";
import type { LocalReader, Replacements } from "./server-options.ts";
import type { Following } from "./standby/following.ts";
import type { NodeContext } from "./running/node-context.ts";

/** Maximum number of repairs in one process. More damage means that the disk is failing. */
const repairsMax = 8;

/** The parts of the server that outlast a running node. */
export interface LastingParts {
  readonly backups: Backups;
  readonly following: Following;
  readonly http: HttpService;
  readonly offer: Offer;
  readonly peers: Peers;
  readonly store: NodeStore;
}

export interface NodeKeeperOptions extends NodeContext {
  readonly replace: Replacements | undefined;
  readonly parts: () => LastingParts;
  /** Called when the files are open, before the node starts. */
  readonly opened: () => void;
  readonly leadershipChanged: (now: RoleStatus) => void;
  /** Called when the cluster has removed this node. */
  readonly retired: (detail: string) => void;
}

export class NodeKeeper {
  readonly #options: NodeKeeperOptions;
  #running: RunningNode | null = null;
  /** The files are being replaced. */
  #isReplacing = false;
  #repairs = 0;

  constructor(options: NodeKeeperOptions) {
    this.#options = options;
  }

  /** Null before the cluster has formed. */
  get running(): RunningNode | null {
    return this.#running;
  }

  get node(): Node | null {
    return this.#running?.node ?? null;
  }

  /** The running node, as standbys see it. Null before the cluster has formed, and while files are replaced. */
  get offered(): OfferedNode | null {
    return this.#isReplacing ? null : (this.#running?.offered ?? null);
  }

  /** Reads the data of this node at this moment. Null if this node has no data that it can vouch for. */
  reader(): LocalReader | null {
    const { node } = this;
    if (!node || node.info.isDoubted || node.info.repairs?.state) return null;
    return {
      lookup: (query) => this.#reporting(() => node.machine.lookup(query)),
      limitedDeadlines: () => this.#reporting(() => limitedDeadlinesOf(node.machine)),
      appliedTimeMs: node.machine.applied.appliedTimeMs,
      wallMs: this.#options.clock.wallMs(),
    };
  }

  /** If `read` throws, the node handles the failure too, for example with a repair. */
  #reporting<Result>(read: () => Result): Result {
    try {
      return read();
    } catch (error) {
      this.failed(error);
      throw error;
    }
  }

  /** A node reads some rows before it runs, such as its tokens. If they are damaged, the files are repaired. */
  start(formed: Formed, suspect?: Suspect): void {
    try {
      this.#run(formed, suspect);
    } catch (error) {
      const found = suspectOf(error);
      if (!found || this.#repairs >= repairsMax) throw error;
      this.#beginRepair(error as Error);
      this.#leave();
      this.start(formed, found);
    }
  }

  #run(formed: Formed, suspect?: Suspect): void {
    const { clock, config, hooks, log, opened, replace, retired } = this.#options;
    const { following, http, offer, peers, store } = this.#options.parts();
    const { nodeId: self, limits } = config;
    const directory = must(this.#options.directory(), "the directory is open");
    const { incarnation } = directory.identity;
    const { clusterId } = formed;
    const warn = (message: string): void => log.warn(message);
    const group = directory.openGroup(formedConfiguration(formed), { limits, suspect, warn });
    const history = directory.openHistory({ limits, wallMs: () => clock.wallMs(), warn });
    opened();
    const network = following.link ?? peers.transport;
    const running = new RunningNode({
      ...{ self, incarnation, limits, formed, group, history, clock, hooks, log },
      tokens: store.tokenTable,
      network: replace?.network?.(network) ?? network,
      logStore: replace?.logStore,
      followedIndex: () => offer.keptIndex,
      report: () => http.report(),
      oldestCallMs: () => http.calls.oldestMs,
      fatal: (error) => this.failed(error),
      leadershipChanged: (now) => this.#options.leadershipChanged(now),
      configurationChanged: (now) => {
        peers.configurationChanged(now);
        hooks?.members(now.committed);
        if (!now.committed.retired.includes(incarnation)) return;
        const advice = "delete it to join as a new member";
        retired(`the directory of node ${self} was removed from cluster ${clusterId}: ${advice}`);
      },
    });
    this.#running = running;
    const { configurations } = running.node;
    hooks?.members(configurations.committed);
    if (following.link === null) peers.joined({ self, incarnation, clusterId, configurations });
    http.gate.restarted();
    running.start();
    store.formed(running.node, clusterId, running.watches);
  }

  /** Makes this standby, whose last entry is `promotedAt`, a cluster of its own. Returns the id of the new cluster. */
  promote(own: PlannedMember, promotedAt: number): string {
    const features = this.node?.configurations.committed.features ?? [];
    this.#isReplacing = true;
    this.#leave();
    const directory = must(this.#options.directory(), "a standby has a directory");
    const survivor = { own, features, promotedAt };
    const formed = directory.become((place) => becomeCluster({ ...place, ...survivor }));
    this.#isReplacing = false;
    this.start(formed);
    this.#options.parts().peers.transport.dial();
    return formed.clusterId;
  }

  /** Handles an error of the running node. Damaged files are repaired, unless that happens again and again. */
  failed(error: unknown): void {
    const { clock, failed } = this.#options;
    const suspect = suspectOf(error);
    const running = this.#running;
    // Several requests may find one damage.
    if (suspect && this.#isReplacing) return;
    if (!suspect || !running || this.#repairs >= repairsMax) {
      failed(error);
      return;
    }
    this.#isReplacing = true;
    this.#beginRepair(error as Error);
    running.stop();
    clock.soon(() => {
      try {
        this.#leave();
        this.start(running.formed, suspect);
        this.#isReplacing = false;
      } catch (next) {
        failed(next);
      }
    });
  }

  #beginRepair({ message }: Error): void {
    const { hooks, log } = this.#options;
    this.#repairs++;
    hooks?.call("damaged", message);
    log.warn(`${message}; the node stops serving until the damage is repaired`);
  }

  /** Calls `failed` and returns true if the error says that files are damaged. */
  repairs(error: unknown): boolean {
    const isDamage = suspectOf(error) !== null;
    if (isDamage) this.failed(error);
    return isDamage;
  }

  /** Stops the node and closes its files. The ports stay open. */
  #leave(): void {
    const { backups, offer } = this.#options.parts();
    this.#running?.stop();
    offer.end();
    backups.closeAll();
    this.#options.directory()?.leaveGroup();
  }
}

function suspectOf(error: unknown): Suspect | null {
  if (error instanceof LogDamaged) return { part: "log", detail: error.message };
  if (error instanceof StateDamaged) return { part: "state", detail: error.detail };
  if (error instanceof ReplicaDiffers) return { part: "both", detail: error.message };
  return null;
}
