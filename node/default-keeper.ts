/**
 * Keeps the replica of `default` running, and connects it with the parts of the node that depend on its members, tokens and
 * catalog. If a standby is promoted, its files begin a new cluster.
 */

import type { Formed, PlannedMember } from "../server/replica/members/formation.ts";
import { flushPhaseOf } from "../server/replica/loop/flush-times.ts";
import type { RoleStatus } from "../server/replica/loop/leadership.ts";
import { must } from "../server/base/assert.ts";
import { Offer, type OfferOptions } from "../server/domains/standby/offer.ts";
import type { CatalogTable } from "../server/state/catalog/catalog-table.ts";
import { becomeCluster, type Promotion } from "./directory/new-cluster.ts";
import type { HttpService } from "./http/http-service.ts";
import type { Peers } from "./peers/peers.ts";
import { DefaultStore, type DefaultStoreOptions } from "../server/app/default-store.ts";
import type { GroupDirectory } from "./directory/group-directory.ts";
import type { NodeDirectory } from "./directory/node-directory.ts";
import { ReplicaKeeper, type GroupWiring } from "./running/replica-keeper.ts";
import type { RunningReplica } from "./running/running-replica.ts";
import type { Replacements } from "./running/server-options.ts";
import { otherMembersError } from "./single/sole-member.ts";
import type { Following } from "./standby/following.ts";
import type { NodeContext } from "./running/node-context.ts";

/** The parts of the node that use the keeper, and so are built after it. */
export interface LaterParts {
  readonly catalog: CatalogTable;
  readonly following: Following;
  readonly http: HttpService;
  readonly peers: Peers;
}

export interface DefaultKeeperOptions extends NodeContext {
  readonly replace: Replacements | undefined;
  readonly store: Omit<DefaultStoreOptions, "failed">;
  readonly offer: Omit<OfferOptions, "failed" | "running">;
  readonly parts: () => LaterParts;
  /** Called when the files are open, before the replica starts. */
  readonly opened: () => void;
  readonly leadershipChanged: (now: RoleStatus) => void;
  /** Called when the cluster has removed this node. */
  readonly retired: (detail: string) => void;
}

export class DefaultKeeper extends ReplicaKeeper {
  readonly store: DefaultStore;
  readonly offer: Offer;
  readonly #options: DefaultKeeperOptions;

  constructor(options: DefaultKeeperOptions) {
    super(options);
    this.#options = options;
    const failed = (error: unknown): void => this.failed(error);
    this.store = new DefaultStore({ ...options.store, failed });
    this.offer = new Offer({ ...options.offer, failed, running: () => this.offered });
  }

  get #directory(): NodeDirectory {
    return must(this.#options.directory(), "the directory is open");
  }

  protected override get files(): GroupDirectory {
    return this.#directory.group;
  }

  protected override wire({ clusterId }: Formed): GroupWiring {
    const { config, hooks, leadershipChanged, opened, replace, retired } = this.#options;
    const { catalog, following, http, peers } = this.#options.parts();
    const { incarnation } = this.#directory.identity;
    opened();
    const network = following.link ?? peers.transport;
    return {
      incarnation,
      flushPhase: flushPhaseOf(config.nodeId, 0),
      tokens: this.store.tokenTable,
      catalog,
      leaderPlan: catalog.leaderPlanOf(0),
      network: replace?.network?.(network) ?? network,
      logStore: replace?.logStore,
      report: () => http.report(),
      oldestCallMs: () => http.oldestCallMs,
      leadershipChanged,
      configurationChanged: (now) => {
        peers.configurationChanged(now);
        hooks?.members(now.committed);
        if (!now.committed.retired.includes(incarnation)) return;
        retired(`the directory of node ${config.nodeId} was removed from cluster ${clusterId}`);
      },
    };
  }

  protected override serve(running: RunningReplica): void {
    const { config, hooks } = this.#options;
    const { following, http, peers } = this.#options.parts();
    const { incarnation } = this.#directory.identity;
    const [self, { clusterId }] = [config.nodeId, running.formed];
    const { configurations } = running.replica;
    // The log may have a member that the file `members` lacks.
    const error = config.isSingle && otherMembersError(config, configurations.current.members);
    if (error) {
      running.stop();
      throw error;
    }
    hooks?.members(configurations.committed);
    if (following.link === null) peers.joined({ self, incarnation, clusterId, configurations });
    http.gate.restarted();
    super.serve(running);
    if (config.isSingle) running.replica.campaignNow();
  }

  /** Makes this standby a cluster of its own. Its replicas must be closed. Returns the id of the new cluster. */
  promote(own: PlannedMember, promotion: Promotion): string {
    this.isReplacing = true;
    this.leave();
    const formed = this.#directory.become((place) => becomeCluster({ ...place, own, promotion }));
    this.isReplacing = false;
    this.start(formed);
    this.#options.parts().peers.transport.dial();
    return formed.clusterId;
  }
}
