/**
 * The checks of each Raft group of a simulated cluster (`../checks/checks.ts`), and the one rule that only shards
 * have: no replica is deleted that its group may need.
 */

import { must } from "../../server/base/assert.ts";
import type { Configuration } from "../../server/raft/configuration.ts";
import type { Index, NodeId } from "../../server/raft/entry.ts";
import type { Catalog } from "../../server/state/catalog/catalog.ts";
import type { GroupFiles } from "../../storage/directory/group-files.ts";
import { Checks } from "../checks/checks.ts";
import { emptyShadow, type Looked } from "../checks/shadow.ts";
import { inGroup } from "../process/checked-replica.ts";
import type { SimMachine } from "../state/machine.ts";
import { claim } from "../world/trace.ts";

/** The directory of a group that a node has opened last. */
export interface OpenedDirectory extends Looked {
  life: NonNullable<Looked["life"]> | null;
}

interface Group {
  readonly checks: Checks;
  readonly directories: OpenedDirectory[];
}

export class GroupChecks {
  readonly #groups = new Map<number, Group>();
  /** The newest configuration that a replica has applied. With a full disk, it may be in no log that the checks know. */
  readonly #committed = new Map<number, Configuration>();
  readonly #retired = new Set<string>();
  readonly #deletedGroups = new Set<number>();

  /** `ofCluster` checks group 0. It gets the directories from the machines. */
  constructor(ofCluster: Checks) {
    this.#groups.set(0, { checks: ofCluster, directories: [] });
  }

  /** `formed` has the founders of the group. */
  of(group: number, formed: Configuration): Checks {
    const known = this.#groups.get(group);
    if (known !== undefined) return known.checks;
    const directories: OpenedDirectory[] = [];
    const checks = new Checks(() => directories, formed);
    this.#groups.set(group, { checks, directories });
    return checks;
  }

  /** Called when a node has opened a directory of the group. If a new directory has a state, its node is a founder. */
  opened(
    group: number,
    { id, incarnation, files }: { id: NodeId; incarnation: string; files: GroupFiles<SimMachine> },
  ): OpenedDirectory {
    const { checks, directories } = must(this.#groups.get(group), "the group has checks");
    const known = checks.shadowOf(incarnation);
    const directory = { id, shadow: known ?? emptyShadow(incarnation), life: null };
    const before = directories.findIndex((each) => each.id === id);
    directories[before < 0 ? directories.length : before] = directory;
    if (known !== null) return directory;
    checks.opened(directory.shadow);
    const { applied, point } = files.machine;
    const { configuration, appliedTerm: term } = applied;
    if (configuration === null) return directory;
    checks.founded(id, { point, term, configuration });
    this.committed(group, configuration);
    return directory;
  }

  committed(group: number, configuration: Configuration): void {
    if (configuration.revision <= (this.#committed.get(group)?.revision ?? -1)) return;
    this.#committed.set(group, configuration);
    for (const incarnation of configuration.retired) this.#retired.add(`${group} ${incarnation}`);
  }

  /** Called when a node has acknowledged a write to a client. The entry `revision` must be committed and durable. */
  acknowledged(group: number, id: NodeId, revision: Index): void {
    const { checks } = must(this.#groups.get(group), "the group has checks");
    inGroup(group, () => checks.acknowledged(id, revision));
  }

  /** The node that leads the group, or that led it last. Null before the first election. */
  leaderOf(group: number): NodeId | null {
    return this.#groups.get(group)?.checks.newestLeader?.id ?? null;
  }

  /** Called with each catalog that a node has applied. A later catalog forgets a deleted shard, perhaps before a standby sees it. */
  applied({ shards }: Catalog): void {
    for (const shard of shards) if (shard.isDeleted) this.#deletedGroups.add(shard.group);
  }

  deletes(group: number, incarnation: string): void {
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
    if (group > 0) return this.#committed.get(group) ?? null;
    return this.#groups.get(0)?.checks.configurations.at(-1)?.configuration ?? null;
  }
}
