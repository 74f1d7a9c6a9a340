/**
 * Keeps the node of group 0 running on the files of the data directory, and connects it with the parts of the server. If a
 * standby is promoted, its files begin a new cluster.
 */

import {
  formedConfiguration,
  type Formed,
  type PlannedMember,
} from "../../server/replica/members/formation.ts";
import type { Backups } from "../../server/replica/requests/backups.ts";
import type { ReplicaStore } from "../../server/app/replica-store.ts";
import type { RoleStatus } from "../../server/replica/loop/leadership.ts";
import { must } from "../../server/base/assert.ts";
import type { Offer } from "../../server/features/standby/offer.ts";
import type { CatalogTable } from "../../server/state/catalog/catalog-table.ts";
import type { Suspect } from "../../storage/directory/group-files.ts";
import { becomeCluster, type Promotion } from "../directory/new-cluster.ts";
import type { HttpService } from "../http/http-service.ts";
import type { Peers } from "../peers/peers.ts";
import { ReplicaKeeper } from "./replica-keeper.ts";
import { RunningReplica } from "./running-replica.ts";
import type { Replacements } from "./server-options.ts";
import type { Following } from "../standby/following.ts";
import type { NodeContext } from "./node-context.ts";

/** The parts of the server that outlast a running node. */
export interface LastingParts {
  readonly backups: Backups;
  readonly catalog: CatalogTable;
  readonly following: Following;
  readonly http: HttpService;
  readonly offer: Offer;
  readonly peers: Peers;
  readonly store: ReplicaStore;
}

export interface DefaultKeeperOptions extends NodeContext {
  readonly replace: Replacements | undefined;
  readonly parts: () => LastingParts;
  /** Called when the files are open, before the node starts. */
  readonly opened: () => void;
  readonly leadershipChanged: (now: RoleStatus) => void;
  /** Called when the cluster has removed this node. */
  readonly retired: (detail: string) => void;
}

export class DefaultKeeper extends ReplicaKeeper {
  readonly #options: DefaultKeeperOptions;

  constructor(options: DefaultKeeperOptions) {
    super(options);
    this.#options = options;
  }

  protected override open(formed: Formed, suspect: Suspect | undefined): RunningReplica {
    const { clock, config, hooks, log, opened, replace, retired, shared } = this.#options;
    const { catalog, following, http, offer, peers, store } = this.#options.parts();
    const { nodeId: self, limits } = config;
    const directory = must(this.#options.directory(), "the directory is open");
    const { incarnation } = directory.identity;
    const { clusterId } = formed;
    const warn = (message: string): void => log.warn(message);
    const group = directory.group.open(formedConfiguration(formed), { limits, suspect, warn });
    const history = directory.group.openHistory({ shared, wallMs: () => clock.wallMs(), warn });
    opened();
    const network = following.link ?? peers.transport;
    return new RunningReplica({
      self,
      incarnation,
      shared,
      formed,
      group,
      history,
      clock,
      hooks,
      log,
      tokens: store.tokenTable,
      catalog,
      network: replace?.network?.(network) ?? network,
      logStore: replace?.logStore,
      followedIndex: () => offer.keptIndex,
      report: () => http.report(),
      oldestCallMs: () => http.oldestCallMs,
      fatal: (error) => this.failed(error),
      leadershipChanged: (now) => this.#options.leadershipChanged(now),
      configurationChanged: (now) => {
        peers.configurationChanged(now);
        hooks?.members(now.committed);
        if (!now.committed.retired.includes(incarnation)) return;
        retired(`the directory of node ${self} was removed from cluster ${clusterId}`);
      },
    });
  }

  protected override serve(running: RunningReplica): void {
    const { config, directory, hooks } = this.#options;
    const { following, http, peers, store } = this.#options.parts();
    const { incarnation } = must(directory(), "the directory is open").identity;
    const [self, { clusterId }] = [config.nodeId, running.formed];
    const { configurations } = running.replica;
    hooks?.members(configurations.committed);
    if (following.link === null) peers.joined({ self, incarnation, clusterId, configurations });
    http.gate.restarted();
    running.start();
    store.formed(running.replica, clusterId, running.watches);
  }

  /** Makes this standby a cluster of its own. Its replicas must be closed. Returns the id of the new cluster. */
  promote(own: PlannedMember, promotion: Promotion): string {
    this.isReplacing = true;
    this.leave();
    const directory = must(this.#options.directory(), "a standby has a directory");
    const formed = directory.become((place) => becomeCluster({ ...place, own, promotion }));
    this.isReplacing = false;
    this.start(formed);
    this.#options.parts().peers.transport.dial();
    return formed.clusterId;
  }

  /** The ports stay open. */
  protected override leave(): void {
    const { backups, offer } = this.#options.parts();
    this.running?.stop();
    offer.end();
    backups.closeAll();
    this.#options.directory()?.group.leave();
  }
}
