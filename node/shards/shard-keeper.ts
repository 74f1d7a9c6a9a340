/** One replica of a shard in this process: its directory, its store, and its connection to the catalog. */

import { ShardStore } from "../../server/app/keyspaces/shard-store.ts";
import type { ReplicaStoreOptions } from "../../server/app/replica-store.ts";
import type { Offer } from "../../server/domains/standby/offer.ts";
import type { ReservedSpace } from "../../storage/disk/reserved-space.ts";
import { leadershipText } from "../../server/replica/loop/leadership.ts";
import type { BackupSource } from "../../server/replica/requests/backups.ts";
import type { ReplicaWiring, KeptReplica } from "../../server/replica/shards/replicas.ts";
import { tracedShardEntries } from "../../server/replica/trace/entry-times.ts";
import { GroupDirectory, type DiskPlace } from "../directory/group-directory.ts";
import {
  ReplicaKeeper,
  type CommonStoreOptions,
  type GroupWiring,
} from "../running/replica-keeper.ts";
import { flushPhaseOf } from "../../server/replica/loop/flush-times.ts";
import type { NodeContext } from "../running/node-context.ts";

export interface ShardKeeperOptions extends Omit<NodeContext, "hooks"> {
  readonly wiring: ReplicaWiring;
  /** The directory of the node. */
  readonly place: DiskPlace;
  readonly space: ReservedSpace;
  /** The offer of group 0 to standbys. */
  readonly offer: Offer;
  readonly lowDisks: NonNullable<ReplicaStoreOptions["lowDisks"]>;
  readonly ofStores: CommonStoreOptions;
}

export class ShardKeeper extends ReplicaKeeper implements KeptReplica {
  readonly store: ShardStore;
  readonly offer: Offer;
  protected readonly files: GroupDirectory;
  readonly #wiring: ReplicaWiring;
  readonly #flushPhase: number;

  constructor(options: ShardKeeperOptions) {
    super({ ...options, hooks: null });
    const { config, ofStores, place, space, wiring } = options;
    const { group, incarnation, clusterId, members, network } = wiring;
    const identity = { nodeId: config.nodeId, incarnation, clusterId, members };
    this.#wiring = wiring;
    this.#flushPhase = flushPhaseOf(config.nodeId, group);
    this.files = new GroupDirectory(place, {
      group,
      space,
      identity: () => identity,
      hasSource: () => this.store.isStandby,
    });
    this.offer = options.offer.forShard({
      group,
      running: () => this.offered,
      failed: (error) => this.failed(error),
    });
    const ofStore: ReplicaStoreOptions = {
      ...ofStores,
      plan: [],
      lowDisks: options.lowDisks,
      emptyRevision: wiring.emptyRevision,
      identityOf: (peer) => network.identityOf(peer),
      failed: (error) => this.failed(error),
    };
    this.store = new ShardStore(ofStore, wiring.place);
  }

  protected override wire(): GroupWiring {
    const { incarnation, leaderPlan, network, quotaBytes, steer, changed } = this.#wiring;
    return {
      incarnation,
      network,
      steer,
      leaderPlan,
      quotaBytes,
      flushPhase: this.#flushPhase,
      tracedEntries: tracedShardEntries,
      configurationChanged: changed,
      leadershipChanged: (now) => {
        if (now.role === "leader") this.log.info(leadershipText(now));
        else this.log.debug(leadershipText(now));
        changed();
      },
    };
  }

  protected override backupSource(): BackupSource | null {
    const [source, own] = [super.backupSource(), this.#wiring.place()];
    if (source === null || own === null) return null;
    return own.shards > 1
      ? { ...source, layout: { shards: own.shards, depth: own.depth } }
      : source;
  }

  abandon(): void {
    this.halt();
    this.leave();
  }

  /** Closes the files at the end of the process. Throws if the last flush fails. */
  close(): void {
    this.finish();
    this.files.close();
  }
}
