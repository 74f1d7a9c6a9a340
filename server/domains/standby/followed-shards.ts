/**
 * # The shards of a standby
 *
 * Group 0 brings the catalog of the source. This file makes the standby's directories follow it:
 *
 *   shard is chosen and formed    a directory with the source's group, a replica on it, and a `Standby` that feeds it
 *   keyspace is deleted           the directory is deleted
 *   shard is restored             the directory is set aside (`kept-copies.ts`). The shard is another group, and is copied anew
 *   shard is not chosen           a directory of it is kept, and does not run
 *
 * The replicas never vote, and the catalog does not name them. Each has a prefix of its shard's log, and no stream waits for
 * another. So the shards of a standby are not of one instant.
 */

import type { KeptCopies, ReplicaDirectories, Timer } from "../../ports.ts";
import { index } from "../../raft/entry.ts";
import type { Replicas, KeptReplica, ReplicasOptions } from "../../replica/shards/replicas.ts";
import { memberOfShard } from "../../replica/shards/steering.ts";
import type { CatalogTable } from "../../state/catalog/catalog-table.ts";
import { keyspaceNames, type Shard } from "../../state/catalog/catalog.ts";
import { lackOfStandby, messageWarningOf, type FollowedShardInfo } from "../../store/standby.ts";
import { isReplaced, keptCopyWarning, obstacleOfKept, originIn } from "./kept-copies.ts";
import type { OfferedReplica } from "./offer.ts";
import { progressOf, shardWarning } from "./progress.ts";
import { hasDeliveries } from "./recent-deliveries.ts";
import { SettledEntries, type RunningShard, type SettledStore } from "./settled-entries.ts";
import type { StandbyOptions } from "./standby-options.ts";
import { Standby } from "./standby.ts";

export interface FollowingReplica extends KeptReplica {
  /** Null while its files are replaced. */
  readonly offered: Pick<OfferedReplica, "replica" | "log"> | null;
}

export interface FollowedShardsOptions extends Pick<
  ReplicasOptions<KeptReplica>,
  "clock" | "fatal" | "warn"
> {
  /** The id of the source. */
  readonly clusterId: string;
  readonly table: CatalogTable;
  /** Whether `table` is at least as new as it has ever been here. After a start, group 0 applies its log again. */
  readonly isCatalogCurrent: () => boolean;
  readonly replicas: Pick<
    Replicas<FollowingReplica>,
    "abandon" | "at" | "delete" | "isStopped" | "open" | "problemOf"
  >;
  readonly directories: ReplicaDirectories;
  readonly keptCopies: KeptCopies;
  /** The names of the keyspaces to follow. Null: all. */
  readonly chosen: readonly string[] | null;
  readonly shardsMax: number;
  /** Default: a restart forgets which entries are settled. */
  readonly settledStore?: SettledStore;
  /** Set while the standby must not connect. */
  readonly rest: () => "suspended" | "off" | null;
  readonly streamOf: (
    keyspace: string,
    shard: Shard,
  ) => Pick<StandbyOptions, "source" | "addresses" | "differs" | "featuresOf" | "pace" | "log">;
}

interface ChosenShard {
  readonly keyspace: string;
  readonly shard: Shard;
}

/** Time between two looks at the directories. */
const retryMs = 500;
/** Time between two attempts to open a replica, which may take long. */
const reopenMs = 3_000;
/** All shards together ask for their newest entries at most once in this time, because each question is a request. */
const questionMs = 12;

export class FollowedShards {
  readonly #options: FollowedShardsOptions;
  /** By group. */
  readonly #links = new Map<number, Standby>();
  /** Groups whose replica could not be started: the reason, and when it is tried again by the monotonic clock. */
  readonly #failures = new Map<number, { readonly detail: string; readonly againMs: number }>();
  /** The groups whose directories are known to have their origin. */
  readonly #noted = new Set<number>();
  readonly #settled: SettledEntries;
  #chosen: readonly ChosenShard[] = [];
  /** Runs only if the source has keyspaces. */
  #retries: Timer | null = null;
  /** The last warnings about keyspaces that are not followed. */
  #logged: readonly string[] = [];
  /** The warning about chosen keyspaces that do not fit, if there are any. */
  #overLimit: readonly string[] = [];
  #isScheduled = false;
  #isClosed = false;

  constructor(options: FollowedShardsOptions) {
    this.#options = options;
    this.#settled = new SettledEntries(options.clock, options.settledStore);
  }

  get links(): readonly Standby[] {
    return [...this.#links.values()];
  }

  /** The network of the replica of this group. */
  linkOf(group: number): Standby | undefined {
    return this.#links.get(group);
  }

  /** Call it when the catalog has changed. It acts later. */
  follow(): void {
    const { clock, fatal } = this.#options;
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    clock.soon(() => {
      this.#isScheduled = false;
      try {
        this.#follow();
      } catch (error) {
        fatal(error);
      }
    });
  }

  /** Ends the streams. The replicas continue to run. */
  close(): void {
    this.#isClosed = true;
    this.#retries?.cancel();
    for (const link of this.links) link.close();
  }

  /** Whether a promotion would find every replica that is on the disk. */
  get isSettled(): boolean {
    const { directories, isCatalogCurrent } = this.#options;
    const isTried = ({ shard: { group } }: ChosenShard) =>
      this.#links.has(group) || this.#failures.has(group);
    const onDisk = directories.groups();
    const held = this.#choice(onDisk).filter(({ shard }) => onDisk.includes(shard.group));
    return isCatalogCurrent() && held.every(isTried);
  }

  /** Closes all replicas for a promotion, and deletes those without data. Returns the groups that can be promoted. */
  release(): number[] {
    const { replicas } = this.#options;
    const promoted = this.#chosen.filter(({ shard }) => this.#isComplete(shard));
    this.close();
    for (const { shard } of this.#chosen) {
      const last = replicas.at(shard.group)?.offered?.log.lastIndex ?? Infinity;
      if (last <= shard.start.index) replicas.delete(shard.group);
      else replicas.abandon(shard.group);
    }
    return promoted.map(({ shard }) => shard.group);
  }

  /** The keyspaces of which a shard could not be promoted now. */
  get missing(): string[] {
    return keyspacesWithout(this.#options.table, (shard) => this.#isComplete(shard));
  }

  /** The keyspaces that have keys with a date. */
  get dated(): string[] {
    const { replicas, table } = this.#options;
    return keyspacesWithout(
      table,
      ({ group }) => (replicas.at(group)?.offered?.replica.expiryState.dates ?? "none") === "none",
    );
  }

  /** The warning that a promotion can lose or double messages between shards. Null if no keyspace with several shards has a directory here. */
  get messageWarning(): string | null {
    const { directories, isCatalogCurrent, table } = this.#options;
    const onDisk = directories.groups();
    if (!isCatalogCurrent()) return onDisk.length > 1 ? messageWarningOf([]) : null;
    const names = keyspaceNames(table.current).filter((name) => {
      const shards = table.find(name)?.shards ?? [];
      return shards.length > 1 && shards.some(({ group }) => onDisk.includes(group));
    });
    return names.length === 0 ? null : messageWarningOf(names);
  }

  /** The keyspaces whose objects have recently sent messages or jobs between shards, or may have done so. It reads the logs. */
  get delivering(): string[] {
    const { table } = this.#options;
    this.#settle();
    return keyspaceNames(table.current).filter((name) => {
      const shards = table.find(name)?.shards ?? [];
      const running = this.#running(shards);
      const complete = running.filter(({ shard }) => this.#isComplete(shard));
      if (complete.length > 1 && complete.some((each) => this.#settled.hasUnknown(each)))
        return true;
      return shards.length > 1 && running.some(({ log }) => hasDeliveries(log));
    });
  }

  #running(shards: readonly Shard[]): RunningShard[] {
    return shards.flatMap((shard) => {
      const offered = this.#options.replicas.at(shard.group)?.offered;
      return offered ? { shard, replica: offered.replica, log: offered.log } : [];
    });
  }

  #settle(): void {
    const { table } = this.#options;
    for (const name of new Set(this.#chosen.map(({ keyspace }) => keyspace))) {
      const shards = table.find(name)?.shards ?? [];
      const running = this.#running(shards);
      if (shards.length > 1 && running.length === shards.length) this.#settled.advance(running);
    }
  }

  #isComplete({ group, start }: Shard): boolean {
    const { replica, log } = this.#options.replicas.at(group)?.offered ?? {};
    return replica?.info.repairs === null && (log?.lastIndex ?? 0) > start.index;
  }

  get infos(): FollowedShardInfo[] {
    const { replicas, rest } = this.#options;
    return this.#chosen.map(({ keyspace, shard: { group, number, start } }) => {
      const status = this.#links.get(group)?.status ?? {
        state: rest() ?? "connecting",
        source: "",
        receivedBytes: 0,
        copies: 0,
        sourceIndex: index(0),
        appliedIndex: index(0),
        problem: this.#failures.get(group)?.detail ?? null,
      };
      const replica = replicas.at(group)?.offered?.replica;
      return { keyspace, shard: number, ...progressOf(status, replica, start.index) };
    });
  }

  /** The findings of `kv health`. */
  get warnings(): string[] {
    return [...this.#overLimit, ...this.infos.flatMap((info) => shardWarning(info) ?? [])];
  }

  #follow(): void {
    const { clock, directories, isCatalogCurrent, replicas, table } = this.#options;
    const { nextGroup } = table.current.head;
    if (this.#isClosed || replicas.isStopped || nextGroup === 1) return;
    this.#retries ??= clock.every(retryMs, () => this.follow());
    const onDisk = directories.groups();
    // An origin never changes, so an old catalog can tell it too.
    for (const group of onDisk) this.#noteOrigin(group);
    if (!isCatalogCurrent()) return;
    this.#chosen = this.#choice(onDisk);
    for (const [group, link] of this.#links) {
      const isChosen = this.#chosen.some(({ shard }) => shard.group === group);
      if (isChosen && replicas.at(group) !== null) continue;
      link.close();
      this.#links.delete(group);
      if (isChosen) this.#noteFailure(group);
      else replicas.abandon(group);
    }
    for (const group of onDisk) {
      // The catalog forgets a deleted shard, and never uses its number again.
      if (table.shard(group)?.isDeleted ?? group < nextGroup) this.#end(group);
    }
    for (const each of this.#chosen) {
      const { group } = each.shard;
      const isDue = (this.#failures.get(group)?.againMs ?? 0) <= clock.monotonicMs();
      if (this.#links.has(group) || !isDue) continue;
      this.#start(each, onDisk.includes(group));
      // A start blocks the thread, so other work comes before the next one.
      return this.follow();
    }
    this.#warnOfLack();
    this.#settle();
  }

  #noteOrigin(group: number): void {
    const { directories, keptCopies, table } = this.#options;
    const origin = this.#noted.has(group) ? null : originIn(table, group);
    if (origin === null) return;
    // A directory loses its other files when it is formed.
    const found = directories.read(group);
    if (found.kind === "damaged" || found.clusterId === null) return;
    if (keptCopies.originOf(group) !== null || keptCopies.noteOrigin(group, origin) === "made")
      this.#noted.add(group);
  }

  /** Deletes the directory of a group that the source has ended, unless it may have writes that a restore has lost. */
  #end(group: number): void {
    const { keptCopies, replicas, table, warn } = this.#options;
    const origin = keptCopies.originOf(group);
    replicas.abandon(group);
    this.#noted.delete(group);
    const isKept =
      isReplaced(table, group, origin) &&
      (keptCopies.lastIndexOf(group) ?? Infinity) > (origin?.startIndex ?? 0);
    if (isKept) warn(keptCopyWarning(keptCopies.keep(group)));
    else replicas.delete(group);
  }

  /** Whole keyspaces, as long as their shards fit. Keyspaces with a directory come first, so that none is displaced. */
  #choice(onDisk: readonly number[]): ChosenShard[] {
    const { chosen, clusterId, shardsMax, table } = this.#options;
    const names = keyspaceNames(table.current).filter((name) => chosen?.includes(name) ?? true);
    const shardsOf = (name: string) => table.find(name)?.shards ?? [];
    const held = names.filter((name) => shardsOf(name).some(({ group }) => onDisk.includes(group)));
    const found: ChosenShard[] = [];
    for (const keyspace of new Set([...held, ...names])) {
      const own = shardsOf(keyspace).filter((shard) => shard.clusterId === clusterId);
      if (found.length + own.length <= shardsMax)
        found.push(...own.map((shard) => ({ keyspace, shard })));
    }
    return found.filter(({ shard }) => shard.founders !== null);
  }

  #start({ keyspace, shard }: ChosenShard, exists: boolean): void {
    const { clock, directories, keptCopies, replicas, rest, streamOf, table } = this.#options;
    const { group } = shard;
    const obstacle = exists ? null : obstacleOfKept(keptCopies.list(), keyspace, shard.number);
    if (obstacle !== null) return this.#noteFailure(group, obstacle);
    if (!this.#hasFiles(shard, exists)) {
      const detail = `${directories.pathOf(group)} cannot be made: free space on its disk, or close other files`;
      return this.#noteFailure(group, detail);
    }
    this.#noteOrigin(group);
    const link = new Standby({
      ...streamOf(keyspace, shard),
      clock,
      running: () => replicas.at(group)?.offered ?? null,
      // The replicas of a node receive one snapshot at a time, so the source would make further copies in vain.
      mayCopy: () => !this.links.some(({ isCopying }) => isCopying),
      questionPauseMs: () => this.#links.size * questionMs,
      holders: () => table.shard(group)?.wanted.length ?? 1,
    });
    this.#links.set(group, link);
    replicas.open(group);
    if (replicas.at(group) === null) {
      this.#links.delete(group);
      return this.#noteFailure(group);
    }
    this.#failures.delete(group);
    link.start(rest());
  }

  /** Makes the directory if it is new. A shard that began empty begins here as on its founders, and may need no copy. */
  #hasFiles({ group, clusterId, founders, start }: Shard, exists: boolean): boolean {
    const { directories } = this.#options;
    if (!exists && directories.create(group) === "full") return false;
    const found = directories.read(group);
    if (found.kind === "damaged" || found.clusterId !== null) return true;
    const members = (founders ?? []).map((founder) => memberOfShard(founder, "voter"));
    const forming = { clusterId, members, start: start.isEmpty === true ? start : null };
    return directories.form(group, forming) === "made";
  }

  #noteFailure(group: number, given?: string): void {
    const { clock, replicas, warn } = this.#options;
    const detail = given ?? replicas.problemOf(group) ?? "its replica does not run";
    if (this.#failures.get(group)?.detail !== detail) warn(detail);
    this.#failures.set(group, { detail, againMs: clock.monotonicMs() + reopenMs });
  }

  /** The keyspaces that this standby could get, but does not try to. */
  get #leftOut(): string[] {
    const { clusterId, table } = this.#options;
    const groups = new Set(this.#chosen.map(({ shard }) => shard.group));
    return keyspacesWithout(
      table,
      (shard) =>
        shard.founders === null || shard.clusterId !== clusterId || groups.has(shard.group),
    );
  }

  #warnOfLack(): void {
    const { chosen, shardsMax, warn } = this.#options;
    const names = this.#leftOut;
    const isWanted = (name: string) => chosen?.includes(name) ?? true;
    const lack = (some: string[], why: string) =>
      some.length === 0 ? [] : [`${lackOfStandby(some)}, because ${why}`];
    const limit = `it follows at most ${shardsMax} shards; choose with --follow-keyspaces`;
    const unwanted = names.filter((name) => !isWanted(name));
    this.#overLimit = lack(names.filter(isWanted), limit);
    const all = [...this.#overLimit, ...lack(unwanted, "--follow-keyspaces leaves that out")];
    for (const text of all) if (!this.#logged.includes(text)) warn(text);
    this.#logged = all;
  }
}

/** The names of the keyspaces with a shard that fails the test. */
export const keyspacesWithout = (table: CatalogTable, has: (shard: Shard) => boolean): string[] =>
  keyspaceNames(table.current).filter((name) => table.find(name)?.shards.every(has) === false);
