/** What must hold for every Raft group of a simulated cluster, and what the simulator knows of each. */

import type { AppliedPoint } from "../../../lab/state/machine.ts";
import { claim } from "../../../lab/world/trace.ts";
import type { Configuration } from "../../../server/raft/configuration.ts";
import type { Catalog } from "../../../server/state/catalog/catalog.ts";

export class GroupChecks {
  /** By group and index. */
  readonly #points = new Map<string, string>();
  /** By group and term. */
  readonly #leaders = new Map<string, string>();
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

  leads(group: number, term: number, replica: string): void {
    const known = this.#leaders.get(`${group} ${term}`) ?? replica;
    claim(known === replica, () => `term ${term} of group ${group} has two leaders`);
    this.#leaders.set(`${group} ${term}`, replica);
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
