/** What must hold for every Raft group of a simulated cluster, and what the simulator knows of each. */

import type { Configuration } from "../../server/raft/configuration.ts";
import type { NodeId } from "../../server/raft/entry.ts";
import type { Catalog, ReplicaId } from "../../server/state/catalog/catalog.ts";
import type { AppliedPoint } from "../state/machine.ts";
import { claim } from "../world/trace.ts";

export class GroupChecks {
  /** By group and index. */
  readonly #points = new Map<string, string>();
  /** By group and term. */
  readonly #leaders = new Map<string, string>();
  /** The leader of the newest term, by group. */
  readonly #newestLeaders = new Map<number, { readonly term: number; readonly node: NodeId }>();
  /** The newest configuration that a replica has applied. */
  readonly #committed = new Map<number, Configuration>();
  readonly #retired = new Set<string>();
  readonly #deletedGroups = new Set<number>();

  applied(group: number, point: AppliedPoint, configuration: Configuration | null): void {
    const [place, text] = [`${group} ${point.index}`, JSON.stringify(point)];
    const known = this.#points.get(place) ?? text;
    claim(known === text, () => `group ${group} has applied ${known} and ${text}`);
    this.#points.set(place, text);
    if (configuration !== null) this.committed(group, configuration);
  }

  committed(group: number, configuration: Configuration): void {
    if (configuration.revision <= (this.#committed.get(group)?.revision ?? -1)) return;
    this.#committed.set(group, configuration);
    for (const incarnation of configuration.retired) this.#retired.add(`${group} ${incarnation}`);
  }

  leads(group: number, term: number, { node, incarnation: replica }: ReplicaId): void {
    const known = this.#leaders.get(`${group} ${term}`) ?? replica;
    claim(known === replica, () => `term ${term} of group ${group} has two leaders`);
    this.#leaders.set(`${group} ${term}`, replica);
    if (term > (this.#newestLeaders.get(group)?.term ?? 0))
      this.#newestLeaders.set(group, { term, node });
  }

  /** The node that leads the group, or that led it last. Null before the first election. */
  leaderOf(group: number): NodeId | null {
    return this.#newestLeaders.get(group)?.node ?? null;
  }

  /** `catalog` is that of the node, so all that it says is committed. */
  deletes(
    group: number,
    { incarnation, catalog }: { incarnation: string; catalog: Catalog },
  ): void {
    for (const shard of catalog.shards) if (shard.isDeleted) this.#deletedGroups.add(shard.group);
    claim(
      this.#deletedGroups.has(group) || this.isRetired(group, incarnation),
      () => `replica ${incarnation} of group ${group} is deleted, but the group may need it`,
    );
  }

  isRetired(group: number, incarnation: string): boolean {
    return this.#retired.has(`${group} ${incarnation}`);
  }

  /** Null until the group has applied a configuration. */
  configurationOf(group: number): Configuration | null {
    return this.#committed.get(group) ?? null;
  }
}
