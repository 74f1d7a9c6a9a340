/**
 * Restores a shard into a running cluster, as a new group (`server/domains/keyspaces/placement/restoring.ts` says when). This node
 * makes the first replica, which is called the *seed*:
 *
 *   1. reserve    compare the copies on all nodes (`copies.ts`), and take the number of a group from the catalog
 *   2. build      copy the source into `group-G.unfinished`, in slices between other work
 *   3. start      rename it to `group-G`, with the file `provisional` in it, and run it as the only voter
 *   4. commit     one entry of the catalog gives the name to the seed, and deletes the old shard
 *   5. settle     delete `provisional` if the catalog has the seed, and otherwise the whole directory
 *
 * The usual steering then adds the other replicas. Only step 4 changes what clients see. After a crash, the start deletes
 * an unfinished directory, and repeats step 5 for a provisional one.
 */

import { delay } from "../../server/base/delay.ts";
import {
  announcedEnd,
  lossObstacle,
  oldNodesObstacle,
} from "../../server/domains/keyspaces/health/copies.ts";
import { replicasOnNodeMax } from "../../server/domains/keyspaces/placement/placement.ts";
import {
  intactShard,
  mixedInstants,
  mixesInstants,
  replacedShard,
  restoreConflict,
  withRestoredShard,
  type ReplacedShard,
  type RestoringCluster,
  type ShardSeed,
} from "../../server/domains/keyspaces/placement/restoring.ts";
import {
  silentVoters,
  type ShardSurvey,
} from "../../server/domains/keyspaces/health/shard-survey.ts";
import { withSpace } from "../../server/domains/keyspaces/placement/topology.ts";
import { must } from "../../server/base/assert.ts";
import { configuration } from "../../server/raft/configuration.ts";
import type { NodeId } from "../../server/raft/entry.ts";
import { bringIntoForce } from "../../server/replica/requests/replica-calls.ts";
import type { FormedReplica } from "../../server/replica/requests/status.ts";
import type { KeptReplica, Replicas } from "../../server/replica/shards/replicas.ts";
import { memberOfShard } from "../../server/replica/shards/steering.ts";
import type { DiskRoom, Restoring } from "../../server/replica/sharing/disk-room.ts";
import { layoutOf } from "../../server/state/catalog/catalog-table.ts";
import {
  hasLostMajority,
  isSettled,
  recordOn,
  type Catalog,
  type Shard,
} from "../../server/state/catalog/catalog.ts";
import { subjectOfShard } from "../../server/state/catalog/shard-words.ts";
import {
  noCutWarning,
  type RestoredShard,
  type RestoreRequest,
  type UploadPiece,
} from "../../server/store/backup.ts";
import {
  badRequest,
  notApplied,
  staleFailure,
  type Failure,
  type Result,
} from "../../server/store/failure.ts";
import { shardIndexAfterLoss, type MakingSlices } from "../../storage/directory/group-making.ts";
import { ageOfBackup } from "../../storage/snapshots/backup-file.ts";
import { writeIdentity } from "../../storage/directory/identity.ts";
import { DiskError, isFullDisk } from "../../storage/disk/disk.ts";
import { isFullDatabase, SqliteError } from "../../storage/sqlite/port.ts";
import { StateDamaged } from "../../storage/tables/state-damaged.ts";
import { isLogFile } from "../directory/directory-errors.ts";
import type { DiskPlace } from "../directory/group-directory.ts";
import type { NodeDirectory } from "../directory/node-directory.ts";
import type { NodeContext } from "../running/node-context.ts";
import type { NodeShards } from "../shards/node-shards.ts";
import { unknownUpload } from "./backup-upload.ts";
import {
  emptySource,
  sourceEndOf,
  type SeedFiles,
  type SeedSource,
  type SeedTarget,
} from "./seed-sources.ts";

/** All that a restore needs of its node. */
export interface RestorerPorts extends Pick<NodeContext, "clock" | "failed"> {
  readonly log: Pick<NodeContext["log"], "info">;
  readonly directory: Pick<NodeDirectory, "replicas" | "space"> & {
    readonly place: Pick<DiskPlace, "disk" | "path">;
    readonly identity: { readonly nodeId: NodeId };
  };
  readonly shared: { readonly diskRoom: DiskRoom };
  readonly files: SeedFiles;
  readonly shards: Pick<NodeShards, "catalog" | "keyspaces"> & {
    readonly replicas: Replicas<KeptReplica>;
  };
  /** The replica of `default`. */
  readonly cluster: () => FormedReplica;
}

/** A node with a real directory, from which `files` follows. */
interface CheckedRestore {
  readonly old: ReplacedShard;
  readonly survey: ShardSurvey;
}

interface SeedPlan {
  readonly asked: RestoreRequest;
  /** The upload. Null if the source is the replica of this node, or if the shard starts empty. */
  readonly file: string | null;
  readonly target: SeedTarget;
}

interface BuiltSeed extends Pick<RestoredShard, "deadlines"> {
  readonly seed: ShardSeed;
  /** The last entry of the source. */
  readonly entry: number;
}

/** The copy works for this long, and then pauses for as long, so that other work continues. */
const stintMs = 5;
/** The answer waits at most this long for the other replicas. */
const growthMs = 10_000;
const pollMs = 50;
/** A restore waits at most this long for the leader of a lost shard to step down. */
const stepDownMs = 5_000;
/** Time between two attempts to settle a seed. */
const settleMs = 500;

const busy: Failure = {
  ok: false,
  code: "overloaded",
  detail: "this node is restoring a keyspace; try again when it has finished",
  retryAfterSeconds: 5,
};
const noSpace: Failure = {
  ok: false,
  code: "no_space",
  detail: "this node's disk has no room for the keyspace; free space there, or ask another node",
};
const stopping = staleFailure("this node is stopping; try again");

export class KeyspaceRestorer implements Restoring {
  readonly #options: RestorerPorts;
  readonly #upload: SeedFiles["upload"];
  #isBusy = false;
  #isStopped = false;
  /** Closes the files of the copy that is under way. */
  #interrupt: (() => void) | null = null;

  /** Settles the seeds that a crash has left. Call it after the replicas have started. */
  constructor(options: RestorerPorts) {
    const { directory, files } = options;
    this.#options = options;
    this.#upload = files.upload;
    options.shared.diskRoom.restoring = this;
    for (const group of directory.replicas.provisionalGroups()) this.#settleLater(group);
  }

  get isBusy(): boolean {
    return this.#isBusy;
  }

  get uploadBytes(): number {
    return this.#upload.bytes;
  }

  /** The client may have stalled, so the node does not wait for the next piece. */
  recalled(): void {
    const { clock, failed } = this.#options;
    delay(clock, 0)
      .then(() => this.uploadBytes > 0 && this.#admit())
      .catch(failed);
  }

  /** Afterwards, no file is open and none is changed. */
  stop(): void {
    if (this.#isStopped) return;
    this.#isStopped = true;
    this.#interrupt?.();
    this.#upload.remove();
  }

  async upload(piece: UploadPiece): Promise<Result<{ readonly bytes: number }>> {
    while (this.#upload.isBehind) await delay(this.#options.clock, stintMs);
    const obstacle = this.#admit();
    if (obstacle !== null) return notApplied(obstacle);
    try {
      const added = this.#upload.add(piece);
      return added.ok ? added : notApplied(added);
    } catch (error) {
      this.#upload.remove();
      return notApplied(failureOfFiles(error));
    }
  }

  /** Returns why a request is rejected, or null. Without room it deletes the upload, because all groups need the disk. */
  #admit(): Failure | null {
    if (this.#isStopped) return stopping;
    if (this.#isBusy) return busy;
    if (this.#makeRoom()) return null;
    this.#upload.remove();
    return noSpace;
  }

  /** False if the disk has no room. It measures itself, because a restore writes much between two measurements of the node. */
  #makeRoom(): boolean {
    const { cluster, directory, shared } = this.#options;
    const { room, neededBytes } = cluster().replica.info.disk;
    const { freeBytes } = directory.space.measure();
    // A larger replica than `default` may become low, because a restore is more urgent.
    return (
      room === "ok" && (shared.diskRoom.makeRoomForRestore(freeBytes) || freeBytes >= neededBytes)
    );
  }

  async restore(asked: RestoreRequest): Promise<Result<RestoredShard>> {
    const obstacle = this.#admit();
    if (obstacle !== null) return notApplied(obstacle);
    const isUsed = asked.upload !== null && !asked.isDryRun;
    const file = isUsed ? this.#upload.take(asked.upload) : null;
    if (isUsed && file === null) return notApplied(unknownUpload);
    this.#isBusy = true;
    try {
      const answer = await this.#restore(asked, file);
      return answer.ok || answer.outcome === "unknown" ? answer : notApplied(answer);
    } finally {
      this.#isBusy = false;
      if (file !== null && !this.#isStopped) this.#upload.remove();
    }
  }

  async #restore(asked: RestoreRequest, file: string | null): Promise<Result<RestoredShard>> {
    const { directory, log, shards } = this.#options;
    const { name, shard, isEmpty = false } = asked;
    const found = await this.check(asked);
    if (!found.ok) return found;
    const { old } = found;
    const { replicas } = old?.keyspace ?? asked.settings;
    if (asked.isDryRun)
      return { ok: true, name, shard, replicas, revision: null, wanted: [], voters: [] };
    const reserved = await this.#reserve();
    if (!reserved.ok) return notApplied(reserved);
    const { group } = reserved;
    const known = old?.keyspace.shardDepth === undefined ? null : shards.catalog.table.find(name);
    const target = { shard, layout: asked.layout ?? (known && layoutOf(known)) };
    const built = await this.#build(group, found, { asked, file, target });
    if (!built.ok) return built;
    if (file !== null && !this.#isStopped) this.#upload.remove();
    const committed = await this.#commit(asked, found, built.seed);
    if (!committed.ok) return committed;
    const used = asked.fromNode === null ? undefined : old?.shard.group;
    const source = used === undefined ? "a backup" : directory.replicas.pathOf(used);
    const state = isEmpty ? "has started empty" : `is restored from ${source}`;
    const ofShard = target.layout === null ? "" : `shard ${shard} of `;
    log.info(`${ofShard}keyspace ${name} ${state}, as group ${group}`);
    // Nothing else deletes a directory that the catalog does not name, such as one of another cluster.
    if (used !== undefined && !this.#isStopped) shards.replicas.delete(used);
    return {
      ok: true,
      name,
      shard,
      replicas,
      revision: isEmpty ? null : built.entry,
      deadlines: built.deadlines,
      ...(target.layout !== null && asked.isOfWholeCut !== true && { warning: noCutWarning }),
      ...(await this.#grown(group)),
    };
  }

  get #clusterId(): string {
    return this.#options.cluster().clusterId;
  }

  /** Asks all nodes, and returns the shard that the request may replace. It changes nothing, so any member can call it. */
  async check(asked: RestoreRequest): Promise<Result<CheckedRestore>> {
    const { shards } = this.#options;
    const newest = await shards.catalog.newest();
    if (!newest.ok) return newest;
    await this.#untilLeaderless(asked);
    const survey = await shards.keyspaces.survey();
    const found = this.#replacedIn(survey.catalog, asked, survey);
    if (!found.ok) return found;
    const { old } = found;
    const source = old && announcedEnd(survey, old.shard, asked);
    const loss = old && lossObstacle(survey, old.shard, { asked, source });
    // An empty shard is asked to lose all its data.
    const isAccepted = asked.acceptsLoss === true || asked.isEmpty === true;
    if (!isAccepted && mixesInstants(survey.catalog, asked, this.#clusterIn(survey)))
      return mixedInstants([asked.shard]);
    return loss ?? (old && oldNodesObstacle(survey, old.shard, asked)) ?? { ok: true, old, survey };
  }

  #clusterIn(survey: ShardSurvey): RestoringCluster {
    return { clusterId: this.#clusterId, silentIn: (shard) => silentVoters(survey, shard) };
  }

  /** A leader notices only after some seconds that its majority is gone. */
  async #untilLeaderless({ name, shard: number }: RestoreRequest): Promise<void> {
    const { clock, shards } = this.#options;
    const shard = shards.catalog.table.find(name)?.shards[number];
    if (shard === undefined || !hasLostMajority(shard)) return;
    const endMs = clock.monotonicMs() + stepDownMs;
    while (this.#leaderOf(shard) !== null && clock.monotonicMs() < endMs)
      await delay(clock, pollMs);
  }

  /** The leader that the replica of this node knows, if the catalog names that replica. */
  #leaderOf(shard: Shard): NodeId | null {
    const { directory, shards } = this.#options;
    if (recordOn(shard, directory.identity.nodeId) === undefined) return null;
    return shards.replicas.at(shard.group)?.replica?.leadership.leaderId ?? null;
  }

  #replacedIn(
    catalog: Catalog,
    asked: RestoreRequest,
    survey: ShardSurvey,
  ): Result<{ readonly old: ReplacedShard }> {
    const { shards } = this.#options;
    const found = replacedShard(catalog, asked, this.#clusterIn(survey));
    if (!found.ok) return found;
    const running = shards.replicas.running;
    // The voters in the catalog may be old.
    const leader = found.old && this.#leaderOf(found.old.shard);
    if (found.old && leader !== null) {
      const subject = subjectOfShard(catalog, found.old.shard);
      return intactShard(
        `${subject} has a leader, node ${leader}, so it is not lost; see kv keyspace show`,
      );
    }
    const others = [...running.keys()].filter((group) => !shards.replicas.provisional.has(group));
    if (asked.fromNode !== null || others.length < replicasOnNodeMax) return found;
    return restoreConflict(`this node has ${replicasOnNodeMax} replicas already; ask another node`);
  }

  async #reserve(): Promise<Result<{ readonly group: number }>> {
    const { directory, shards } = this.#options;
    const answer = await shards.catalog.plan(({ head, ...rest }) => {
      // A directory of the cluster before a recovery may be newer than the catalog.
      const group = Math.max(head.nextGroup, ...directory.replicas.groups().map((own) => own + 1));
      return { ok: true, catalog: { ...rest, head: { ...head, nextGroup: group + 1 } } };
    });
    return answer.ok ? { ok: true, group: answer.catalog.head.nextGroup - 1 } : answer;
  }

  /** Makes the directory of the seed. After a failure, nothing of it is left. */
  async #build(
    group: number,
    { old, survey }: CheckedRestore,
    plan: SeedPlan,
  ): Promise<Result<BuiltSeed>> {
    const { directory } = this.#options;
    const { asked, file } = plan;
    if (this.#isStopped) return stopping;
    try {
      const source = this.#open(old, plan);
      if (!source.ok) return source;
      const obstacle =
        old && lossObstacle(survey, old.shard, { asked, source: sourceEndOf(source, old.shard) });
      if (obstacle === null) return await this.#copy(group, source, { old, asked });
      source.close();
      return obstacle;
    } catch (error) {
      if (!this.#isStopped) directory.replicas.remove(group);
      return failureOfFiles(error, file, asked.fromNode);
    }
  }

  #open(old: ReplacedShard, { asked, file, target }: SeedPlan): Result<SeedSource> {
    const { cluster, files } = this.#options;
    if (file !== null) return files.uploadedSource(file, target);
    const { shard } = must(old, "only a backup restores a deleted keyspace");
    const cutsLog = asked.losesWritesOn?.some((id) => id === asked.fromNode) === true;
    return asked.isEmpty === true
      ? emptySource(shard, cluster().replica.configurations.committed)
      : files.replicaSource(shard, cutsLog);
  }

  async #copy(
    group: number,
    source: SeedSource,
    { old, asked }: { readonly old: ReplacedShard; readonly asked: RestoreRequest },
  ): Promise<Result<BuiltSeed>> {
    const { clock, cluster, directory, files, shards } = this.#options;
    const { place, replicas, identity: own } = directory;
    const { appliedIndex, appliedTimeMs, configuration: last } = source.head.applied;
    const features = last?.features ?? [];
    const inForce = cluster().replica.configurations.committed.features ?? [];
    const lacking = features.filter((name) => !inForce.includes(name));
    // This feature waits for a request, and the backup of another cluster is one.
    const isBrought =
      lacking.join() === "shards" && (await bringIntoForce(cluster().replica, "shards")) === null;
    const newer = isBrought ? [] : lacking;
    if (newer.length > 0) {
      source.close();
      return restoreConflict(
        `the data needs the features ${newer.join(", ")}; upgrade all nodes first, and run them without --features-of`,
      );
    }
    const timeMs = Math.floor(clock.wallMs());
    const end = { index: source.log?.lastIndex ?? appliedIndex, timeMs: appliedTimeMs };
    const known = old === null ? [end] : [end, old.shard.start];
    const index = shardIndexAfterLoss(known, timeMs, shards.catalog.table.current.head.indexLead);
    const founder = { node: own.nodeId, incarnation: files.drawIncarnation() };
    const members = configuration([memberOfShard(founder, "voter")]);
    const { node: nodeId, incarnation } = founder;
    const identity = { nodeId, incarnation, clusterId: this.#clusterId, members: members.members };
    const target = { group, identity, members, index, directory: replicas.unfinishedPathOf(group) };
    let deadlines: BuiltSeed["deadlines"];
    const { holdsDates, keepsTtls = false } = asked;
    const madeMs = asked.upload === null ? undefined : (source.madeMs ?? asked.madeMs);
    const ageMs = keepsTtls ? undefined : ageOfBackup(madeMs, timeMs);
    const slices = files.seed(
      { ...target, ageMs, holdsDates, onDeadlines: (found) => (deadlines = found) },
      source,
    );
    if (!(await this.#work(slices, source))) return stopping;
    writeIdentity(place.disk, target.directory, identity);
    replicas.finishProvisionally(group);
    const seed = { ...founder, group, start: { index, timeMs, features } };
    return { ok: true, seed, entry: end.index, deadlines };
  }

  /** Takes all slices, and closes the source. Returns false if the node stops. Throws if the disk is nearly full. */
  async #work(slices: MakingSlices, source: SeedSource): Promise<boolean> {
    const { clock, directory } = this.#options;
    this.#interrupt = () => {
      this.#interrupt = null;
      slices.return();
      source.close();
    };
    try {
      for (let endMs = clock.monotonicMs() + stintMs; !this.#isStopped;) {
        const slice = slices.next();
        if (slice.value === "more" && clock.monotonicMs() < endMs) continue;
        if (!this.#makeRoom())
          throw new DiskError(directory.place.path, "write", "ENOSPC", "nearly full");
        if (slice.done === true) return true;
        await delay(clock, stintMs);
        endMs = clock.monotonicMs() + stintMs;
      }
      return false;
    } finally {
      this.#interrupt?.();
    }
  }

  async #commit(
    asked: RestoreRequest,
    { old, survey }: CheckedRestore,
    seed: ShardSeed,
  ): Promise<Result<object>> {
    const { shards } = this.#options;
    const { group } = seed;
    if (this.#isStopped) return stopping;
    // If the catalog named a directory that does not run yet, the node would make an empty one.
    shards.replicas.provisional.add(group);
    shards.replicas.open(group);
    if (!shards.replicas.running.has(group)) {
      const problem = shards.replicas.problems.find((text) => text.includes(`/group-${group}`));
      this.#settle(group, false);
      return restoreConflict(`the restored replica does not start (${problem}); ask another node`);
    }
    const answer = await shards.catalog.plan((newest) => {
      const found = this.#replacedIn(newest, asked, survey);
      if (!found.ok) return found;
      if (found.old?.shard.group !== old?.shard.group)
        return restoreConflict(
          `keyspace ${asked.name} was changed meanwhile; see kv keyspace show`,
        );
      const placing = {
        asked,
        old: found.old,
        seed,
        topology: withSpace(shards.keyspaces.topology(), survey.reports),
      };
      return { ok: true, catalog: withRestoredShard(newest, placing) };
    });
    if (answer.ok || answer.outcome !== "unknown") {
      this.#settle(group, answer.ok);
      return answer;
    }
    this.#settleLater(group);
    const detail = `the restore may still happen (${answer.detail}); see kv keyspace show ${asked.name}`;
    return { ...answer, detail };
  }

  /** Finds out whether the seed was committed. A plan of its own keeps an entry that is still on its way from applying. */
  #settleLater(group: number): void {
    const { clock, failed, shards } = this.#options;
    const isNamed = (catalog: Catalog) => catalog.shards.some((shard) => shard.group === group);
    const find = async (): Promise<void> => {
      while (!this.#isStopped) {
        const answer = await shards.catalog.plan((newest) => ({
          ok: true,
          catalog: isNamed(newest) ? newest : { ...newest },
        }));
        if (answer.ok) return this.#settle(group, isNamed(answer.catalog));
        if (!this.#isStopped) await delay(clock, settleMs);
      }
    };
    shards.replicas.provisional.add(group);
    find().catch(failed);
  }

  #settle(group: number, isKept: boolean): void {
    const { directory, shards } = this.#options;
    if (this.#isStopped) return;
    shards.replicas.provisional.delete(group);
    if (isKept) directory.replicas.confirm(group);
    else shards.replicas.delete(group);
  }

  async #grown(group: number): Promise<Pick<RestoredShard, "wanted" | "voters">> {
    const { clock, shards } = this.#options;
    const endMs = clock.monotonicMs() + growthMs;
    for (;;) {
      const shard = shards.catalog.table.shard(group);
      if (shard === null) return { wanted: [], voters: [] };
      if (isSettled(shard) || this.#isStopped || clock.monotonicMs() >= endMs)
        return { wanted: shard.wanted, voters: shard.voters.map(({ node }) => node) };
      await delay(clock, pollMs);
    }
  }
}

/** No error of a restore ends the node, because its files are not those of a running group. `upload` may be any bytes. */
function failureOfFiles(
  error: unknown,
  upload: string | null = null,
  fromNode: NodeId | null = null,
): Failure {
  if (isFullDisk(error) || isFullDatabase(error)) return noSpace;
  const { message } = error as Error;
  if (error instanceof DiskError) return { ok: false, code: "internal", detail: message };
  if (upload === null) {
    const isOfLog = error instanceof StateDamaged && isLogFile(error.path);
    const cut =
      isOfLog && fromNode !== null
        ? `; --lose-writes-on ${fromNode} uses this replica, and loses the writes after the damage`
        : "";
    return restoreConflict(`${message}; name another node, or a backup (--file)${cut}`);
  }
  const isOfFile = error instanceof StateDamaged || error instanceof SqliteError;
  return badRequest(`the backup cannot be restored: ${isOfFile ? error.detail : message}`);
}
