/** One replica of a shard in this process: its files, its Raft node, and the store that requests use. */

import { ShardStore } from "../../server/app/keyspaces/shard-store.ts";
import type { ReplicaStoreOptions } from "../../server/app/replica-store.ts";
import type { Offer } from "../../server/features/standby/offer.ts";
import type { DiskSpace } from "../../server/ports.ts";
import { formedConfiguration, type Formed } from "../../server/replica/members/formation.ts";
import { Backups } from "../../server/replica/requests/backups.ts";
import type { ReplicaWiring, KeptReplica } from "../../server/replica/shards/replicas.ts";
import { tracedShardEntries } from "../../server/replica/trace/entry-times.ts";
import type { Suspect } from "../../storage/directory/group-files.ts";
import { GroupDirectory, type DiskPlace } from "../directory/group-directory.ts";
import type { Log } from "../process/log.ts";
import { ReplicaKeeper } from "../running/replica-keeper.ts";
import type { NodeContext } from "../running/node-context.ts";
import { RunningReplica } from "../running/running-replica.ts";

export interface ShardKeeperOptions extends Pick<
  NodeContext,
  "clock" | "config" | "failed" | "log" | "shared"
> {
  readonly wiring: ReplicaWiring;
  /** The directory of the node. */
  readonly place: DiskPlace;
  readonly space: DiskSpace;
  /** The offer of group 0 to standbys. */
  readonly offer: () => Offer;
  readonly lowDisks: NonNullable<ReplicaStoreOptions["lowDisks"]>;
  /** The options that the stores of all groups have in common. */
  readonly ofStores: Omit<ReplicaStoreOptions, "plan" | "identityOf" | "failed">;
}

export class ShardKeeper extends ReplicaKeeper implements KeptReplica {
  readonly store: ShardStore;
  readonly backups: Backups;
  readonly offer: Offer;
  readonly log: Log;
  readonly #options: ShardKeeperOptions;
  readonly #directory: GroupDirectory;

  constructor(options: ShardKeeperOptions) {
    super({ ...options, hooks: null });
    const { clock, config, ofStores, place, space, wiring } = options;
    const { group, incarnation, clusterId, members, network } = wiring;
    const identity = { nodeId: config.nodeId, incarnation, clusterId, members };
    this.#options = options;
    this.#directory = new GroupDirectory(place, {
      group,
      space,
      identity: () => identity,
      hasSource: () => this.store.isStandby,
    });
    this.offer = options.offer().forShard({
      group,
      running: () => this.offered,
      failed: (error) => this.failed(error),
    });
    this.log = options.log;
    const ofStore: ReplicaStoreOptions = {
      ...ofStores,
      plan: [],
      lowDisks: options.lowDisks,
      emptyRevision: wiring.emptyRevision,
      identityOf: (peer) => network.identityOf(peer),
      failed: (error) => this.failed(error),
    };
    this.store = new ShardStore(ofStore, wiring.place);
    this.backups = new Backups({
      clock,
      source: () => {
        const [{ running }, own] = [this, wiring.place()];
        if (running === null || own === null) return null;
        const layout = own.shards > 1 ? { shards: own.shards, depth: own.depth } : undefined;
        return { replica: running.replica, store: running.group.backups, layout };
      },
    });
  }

  protected override open(formed: Formed, suspect: Suspect | undefined): RunningReplica {
    const { clock, config, log, shared, wiring } = this.#options;
    const { nodeId: self, limits } = config;
    const { incarnation, network, steer, changed } = wiring;
    const warn = (message: string): void => log.warn(message);
    const group = this.#directory.open(formedConfiguration(formed), { limits, suspect, warn });
    const history = this.#directory.openHistory({ shared, wallMs: () => clock.wallMs(), warn });
    return new RunningReplica({
      self,
      incarnation,
      shared,
      formed,
      group,
      history,
      clock,
      log,
      network,
      steer,
      quotaBytes: wiring.quotaBytes,
      tracedEntries: tracedShardEntries,
      followedIndex: () => this.offer.keptIndex,
      hooks: null,
      logStore: undefined,
      fatal: (error) => this.failed(error),
      configurationChanged: changed,
      leadershipChanged: ({ role, term, leaderId }) => {
        log.debug(
          `${role}, term ${term}, ${leaderId === null ? "no leader" : `leader ${leaderId}`}`,
        );
        changed();
      },
    });
  }

  protected override serve(running: RunningReplica): void {
    running.start();
    this.store.formed(running.replica, running.formed.clusterId, running.watches);
  }

  protected override leave(): void {
    this.running?.stop();
    this.offer.end();
    this.backups.closeAll();
    this.#directory.leave();
  }

  /** Ends all requests and the node. The files stay open. */
  halt(): void {
    this.isEnded = true;
    this.store.waits.stop();
    this.store.endWatches();
    this.offer.end();
    this.running?.stop();
  }

  abandon(): void {
    this.halt();
    this.leave();
  }

  /** Closes the files at the end of the process. Throws if the last flush fails. */
  close(): void {
    this.halt();
    this.backups.closeAll();
    const unsaved = this.isReplacing ? null : (this.running?.saveHistory() ?? null);
    if (unsaved !== null) this.log.warn(`${unsaved}; watchers of this node must start again`);
    this.#directory.close();
  }
}
