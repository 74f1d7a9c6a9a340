/**
 * The process of `kv archive run`. It applies no entry, so its memory does not depend on the data.
 *
 * Feeds add the entries of all groups to the open segment (`group-feed.ts`). A *cycle* has these steps:
 *
 *   1. Each keyspace takes a point, and waits for its entries (`keyspace-recorder.ts`). A slow one joins a later cycle.
 *      With the point of `default`, the recorders follow the keyspaces that the cluster has now.
 *   2. If a point has new writes, or a minute has passed, the entries and the head are saved in the spool, which uploads
 *      them (`spool.ts`).
 *
 * Beside the cycles, bases are made (`base-maker.ts`), old objects are deleted (`retention.ts`), and lost or damaged ones are noticed.
 * The cluster is told the age of the state that the store has confirmed (`stored-archive.ts`). All times come from
 * `archive-clock.ts`, and all I/O passes `ports.ts`.
 *
 * A slow store gets fewer and larger segments, so the lag stays within the time of a few uploads.
 */

import { StartError } from "../../../node/process/exit.ts";
import { archiveReportMs, type SourceState } from "../../../server/store/archive.ts";
import { counted } from "../../../server/store/format/counted.ts";
import {
  encodeEntryRun,
  type EntryRun,
  type RecordedKeyspace,
  type SegmentHead,
} from "../read/format.ts";
import { isoTime, recordedId, recordedName, spansFrom, spansOf } from "../read/heads.ts";
import { StoreRefusal } from "../store/object-store.ts";
import type { ArchiveClock } from "./archive-clock.ts";
import { BaseMaker } from "./base-maker.ts";
import { KeyspaceRecorder } from "./keyspace-recorder.ts";
import type { ArchiverPorts, GroupState } from "./ports.ts";
import { uploadLeftSpool } from "./left-spool.ts";
import { idleSegmentMs, type Recording } from "./recording.ts";
import { firstToKeep, removeBefore } from "./retention.ts";
import { Spool, SpoolOutdated, SpoolUseless } from "./spool.ts";
import { emptyHead, storedStart } from "./start.ts";
import { StoredArchive } from "./stored-archive.ts";
import { Troubles } from "./troubles.ts";

const cycleMs = 750;
/** A killed archiver reads at most this much again. The log of a node keeps twice as much by default. */
const partBytes = 2 << 20;
const retentionMsMax = 600_000;
const baseCheckMs = 86_400_000;
/** The time between two reports while segments are stored. The nodes add the age of a report to its lag. */
const busyReportMs = 2_000;
/** A stop waits this long for the last points, and then twice as long for the store. */
const stopMs = 3_000;
const clockSubject = "the comparison of the clocks";

export interface ArchiverOptions
  extends Omit<ArchiverPorts, "clock">, Pick<Recording, "keepMs" | "baseEveryMs" | "clock"> {
  readonly clusterId: string;
  /** Whether all bases are replaced at the start. */
  readonly makesNewBases: boolean;
  readonly spoolBytes: number;
  /** Begins an orderly stop. */
  readonly signal: AbortSignal;
}

/** Resolves after an orderly stop, when the store has everything. Otherwise rejects. */
export async function archiveUntilStopped(options: ArchiverOptions): Promise<void> {
  await uploadLeftSpool(options, options.clusterId);
  for (;;) {
    try {
      return await new Archiver(options).run();
    } catch (error) {
      if (!(error instanceof SpoolUseless) || options.signal.aborted) throw error;
      const step = error instanceof SpoolOutdated ? "deletes its spool, and begins" : "begins";
      options.log.warn(`${error.message}, so the archiver ${step} again`);
    }
  }
}

class Archiver {
  readonly #options: ArchiverOptions;
  readonly #clock: ArchiveClock;
  readonly #recording: Recording;
  readonly #spool: Spool;
  /** Ends the cycles. The uploads go on until `#closed`. */
  readonly #ended = new AbortController();
  readonly #closed = new AbortController();
  #failure: { readonly error: unknown } | null = null;
  /** The first one has `default`. */
  #recorders: KeyspaceRecorder[] = [];
  /** Also true for the last points of a stop, whose report must count each new keyspace and each lost object. */
  #isRecording = true;
  #deleted: SegmentHead["deleted"] = [];
  #first: SegmentHead["first"] = { sequence: 1, timeMs: 0 };
  /** The number of the open segment. */
  #sequence = 0;
  #unsaved: { readonly runs: Uint8Array[]; bytes: number } = { runs: [], bytes: 0 };
  #saved = { content: "", atMs: -Infinity };
  #basesFrom = 0;
  readonly #stored: StoredArchive;
  /** Whether this process has stored a segment, so that no other archiver owns the location. */
  #hasStored = false;
  #reported = { content: "", atMs: -Infinity };

  constructor(options: ArchiverOptions) {
    const { archive, clock, log } = options;
    this.#options = options;
    this.#clock = clock;
    this.#stored = new StoredArchive(archive, emptyHead(options.clusterId));
    const shared = {
      ...options,
      troubles: new Troubles(log, clock),
      sequence: () => this.#sequence,
      fatal: (error: unknown) => this.#fail(error),
    };
    this.#spool = new Spool({
      ...shared,
      bytesMax: options.spoolBytes,
      signal: this.#closed.signal,
      stored: (head) => this.#noteStored(head),
    });
    this.#recording = {
      ...shared,
      basesFrom: () => this.#basesFrom,
      bases: new BaseMaker({ ...shared, ownsLocation: () => this.#hasStored }),
      clusterState: () => this.#clusterState(),
      add: (run) => this.#add(run),
      seal: () => this.#save(true),
      isFull: () => this.#spool.isFull,
    };
  }

  #fail(error: unknown): void {
    this.#failure ??= { error };
    this.#ended.abort();
  }

  async run(): Promise<void> {
    const { keepMs, signal: stopped } = this.#options;
    const { signal } = this.#ended;
    const retentionMs = Math.max(cycleMs, Math.min(retentionMsMax, keepMs / 4));
    await this.#start();
    if (stopped.aborted) this.#ended.abort();
    stopped.addEventListener("abort", () => this.#ended.abort(), { signal });
    await this.#cycle();
    this.#repeat("the report to the cluster", cycleMs / 3, () => this.#reportIfDue());
    if (keepMs < Infinity)
      this.#repeat("deleting old objects", retentionMs, () => this.#removeOld());
    this.#repeat("looking for lost objects", retentionMs, async () =>
      this.#replaceLost(await this.#stored.countLost()),
    );
    this.#repeat("checking the newest objects", archiveReportMs, () => this.#probe());
    this.#repeat("verifying the newest bases", baseCheckMs, async () =>
      this.#replaceLost(await this.#stored.countDamaged(signal)),
    );
    while (!signal.aborted) await Promise.all([this.#cycle(), this.#clock.pause(cycleMs, signal)]);
    await this.#stop();
  }

  /** Continues from the spool of the last process, or else from the store. */
  async #start(): Promise<void> {
    const { archive, cluster, clusterId, directory, log } = this.#options;
    const { keyspaces } = (await this.#clock.firstStateOf(cluster)).state;
    const left = this.#spool.load();
    const start = left?.newest ?? (await storedStart(this.#options));
    const form = archive.key === null ? "" : ", encrypted";
    log.info(`archiving cluster ${clusterId} to ${archive.store.location}${form}`);
    if (left === null) this.#spool.begin(start);
    else log.info(`continuing from the spool in ${directory.path}`);
    this.#stored.head = left?.stored ?? start;
    this.#clock.continueAfter(start.timeMs);
    this.#deleted = start.deleted;
    this.#first = start.first;
    this.#sequence = start.sequence + 1;
    if (this.#options.makesNewBases) this.#basesFrom = this.#sequence;
    this.#follow(keyspaces, start.keyspaces);
    this.#spool.start();
  }

  async #stop(): Promise<void> {
    const { directory, log } = this.#options;
    const beganMs = this.#clock.wallMs;
    if (this.#failure === null) {
      // A point in progress may have begun before the last writes.
      const points = this.#takePoints().then(() => this.#takePoints());
      // If the store fails, the last upload reports it.
      await this.#clock.within(stopMs, Promise.all([points, this.#probe().catch(() => {})]));
    }
    this.#save(true);
    this.#isRecording = false;
    for (const recorder of this.#recorders) recorder.end();
    await this.#clock.within(2 * stopMs, this.#spool.drained);
    const failure = this.#failure?.error;
    const isRefused = failure instanceof StoreRefusal;
    if (isRefused || this.#failure === null) {
      const report = this.#report(isRefused ? failure.message : null);
      // A cluster that is down must not change the result.
      await this.#clock.within(
        stopMs,
        report.catch(() => {}),
      );
    }
    this.#closed.abort();
    this.#spool.end(failure);
    // The next archiver of this process uses the same file.
    if (failure instanceof SpoolUseless) await this.#recording.bases.idle;
    if (this.#failure !== null) throw failure;
    const { coveredMs } = this.#stored;
    const reached =
      coveredMs === null
        ? "nothing can be restored yet"
        : `the archive reaches ${isoTime(coveredMs)}`;
    if (!this.#spool.isEmpty)
      throw new StartError(
        `the store lacks the last writes: ${reached}; they wait in ${directory.path}, so keep that directory, and start the archiver again on this machine`,
      );
    const lacksBase = (each: RecordedKeyspace) => each.hasGap || this.#stored.needsLost([each]);
    for (const each of this.#recorded) {
      if (!lacksBase(each) && (each.point?.startMs ?? 0) >= beganMs) continue;
      // The list of keyspaces is part of `default`.
      const name = `${recordedName(each)}${each.settings ? "" : ", and of any new keyspace"}`;
      log.warn(
        `the archive may lack the last writes of keyspace ${name}; to store them, start the archiver again`,
      );
    }
    const isWhole = !this.#recorded.some(lacksBase);
    log.info(`stopped; ${isWhole ? reached : "some keyspaces have no base yet"}`);
  }

  #repeat(subject: string, pauseMs: number, work: () => Promise<void>): void {
    const { signal } = this.#ended;
    const repeat = async (): Promise<void> => {
      while (!signal.aborted) {
        await this.#recording.troubles.retry(subject, signal, work);
        await this.#clock.pause(pauseMs, signal);
      }
    };
    repeat().catch(this.#recording.fatal);
  }

  // ------------------------------------------------------------------ cycles

  async #cycle(): Promise<void> {
    await this.#clock.within(cycleMs, this.#takePoints());
    const isIdle = this.#content === this.#saved.content;
    if (isIdle && this.#spool.isEmpty)
      this.#stored.head = { ...this.#stored.head, keyspaces: this.#recorded };
    const isDue = !isIdle || this.#clock.monotonicMs - this.#saved.atMs >= idleSegmentMs;
    if (isDue && !this.#spool.isFull) this.#save();
  }

  #takePoints(): Promise<unknown> {
    return Promise.all(this.#recorders.map((recorder) => recorder.takePoint()));
  }

  async #clusterState(): Promise<GroupState> {
    const found = await this.#clock.stateOf(this.#options.cluster);
    if (this.#closed.signal.aborted) return found;
    const [{ troubles }, { problem }] = [this.#recording, this.#clock];
    if (problem === null) troubles.succeeded(clockSubject);
    else troubles.failed(clockSubject, new StartError(problem));
    if (this.#isRecording) this.#follow(found.state.keyspaces, this.#recorded);
    return found;
  }

  /** A keyspace with a restored shard gets a new recorder, which continues from its part of `before`. */
  #follow(keyspaces: SourceState["keyspaces"], before: readonly RecordedKeyspace[]): void {
    const current = [{ settings: null, groups: [0] }, ...keyspaces];
    const gone = before.filter(
      (old) => !current.some((each) => recordedId(each) === recordedId(old)),
    );
    // The last point of a deleted keyspace may be in no segment yet.
    if (gone.length > 0 && this.#recorders.length > 0) this.#save(true);
    for (const old of gone) {
      const [name, spans] = [recordedName(old), spansOf(old)];
      const last = spans.at(-1);
      const kept = last ? `has it up to ${isoTime(last.toMs)}` : "has no base of it";
      this.#options.log.info(`keyspace ${name} was deleted; the archive ${kept}`);
      this.#deleted = [...this.#deleted, { name, spans }];
    }
    const recorders = current.map((keyspace) => {
      const running = this.#recorders.find(
        ({ groups }) => groups.join() === keyspace.groups.join(),
      );
      if (running !== undefined) running.settings = keyspace.settings;
      const stored = before.find((old) => recordedId(old) === recordedId(keyspace));
      return running ?? new KeyspaceRecorder(this.#recording, keyspace, stored);
    });
    for (const old of this.#recorders) if (!recorders.includes(old)) old.end();
    this.#recorders = recorders;
  }

  get #recorded(): RecordedKeyspace[] {
    return this.#recorders.map((recorder) => recorder.recorded(this.#first.timeMs));
  }

  get #content(): string {
    return JSON.stringify(this.#recorders.map(({ content }) => content));
  }

  // ------------------------------------------------------------------ segments

  #add(run: EntryRun): void {
    const bytes = encodeEntryRun(run);
    this.#unsaved.runs.push(bytes);
    this.#unsaved.bytes += bytes.length;
    if (this.#unsaved.bytes >= partBytes) this.#save();
  }

  /** The spool closes the open segment when it can upload it, or at once with `mustClose`. */
  #save(mustClose = false): void {
    if (this.#closed.signal.aborted) return;
    const [{ runs }, first] = [this.#unsaved, this.#first];
    const kept = this.#deleted.map(({ name, spans }) => ({
      name,
      spans: spansFrom(spans, first.timeMs),
    }));
    this.#deleted = kept.filter(({ spans }) => spans.length > 0);
    const head = {
      clusterId: this.#options.clusterId,
      sequence: this.#sequence,
      timeMs: this.#clock.stampMs,
      first,
      keyspaces: this.#recorded,
      deleted: this.#deleted,
    };
    this.#unsaved = { runs: [], bytes: 0 };
    this.#saved = { content: this.#content, atMs: this.#clock.monotonicMs };
    if (this.#spool.add(head, runs, mustClose)) this.#sequence++;
  }

  #noteStored(head: SegmentHead): void {
    this.#stored.head = head;
    this.#hasStored = true;
    if (!this.#spool.isUploading && !this.#spool.isEmpty) this.#save();
  }

  // ------------------------------------------------------------------ beside the cycles

  async #removeOld(): Promise<void> {
    const { archive, keepMs } = this.#options;
    const [{ isStuck }, { sequence }] = [this.#spool, this.#stored.head];
    if (sequence === 0 || !(isStuck || this.#hasStored)) return;
    const newest = await archive.head(sequence);
    const first = await firstToKeep(archive, newest, this.#clock.earliestMs - keepMs);
    if (first.sequence > this.#first.sequence) this.#first = first;
    // A full store takes no head that announces the deletion.
    await removeBefore(archive, (isStuck ? first : newest.first).sequence);
  }

  async #probe(): Promise<void> {
    this.#replaceLost(await this.#stored.probe());
  }

  /** If the store has lost an object that the newest points need, no later time could be restored either. */
  #replaceLost(count: number): void {
    if (count === 0 || this.#failure !== null || !this.#isRecording) return;
    this.#save(true);
    this.#basesFrom = this.#sequence;
    this.#stored.lostAt(this.#sequence);
    const reason = `the store has lost ${counted(count, "object", "objects")} of the newest state, so new bases begin; kv archive verify shows the times that are lost`;
    this.#recording.troubles.happened(reason);
  }

  async #reportIfDue(): Promise<void> {
    const { head, coveredMs } = this.#stored;
    const problem = this.#recording.troubles.oldest?.reason;
    const content = JSON.stringify([head.sequence, coveredMs === null, problem]);
    const atMs = this.#clock.monotonicMs;
    const pauseMs = content === this.#reported.content ? archiveReportMs : busyReportMs;
    if (atMs - this.#reported.atMs < pauseMs) return;
    await this.#report(null);
    this.#reported = { content, atMs };
  }

  /** `failure` is the reason why the archiver ends. */
  async #report(failure: string | null): Promise<void> {
    const { logMs } = (await this.#options.cluster.state()).state;
    const trouble = this.#recording.troubles.oldest;
    const problemMs = Math.round(this.#clock.monotonicMs - (trouble?.sinceMs ?? 0));
    await this.#options.report({
      logMs,
      ...this.#stored.figuresAt(this.#clock.wallMs),
      problem: failure ?? trouble?.reason ?? null,
      ...(trouble && { problemMs }),
    });
  }
}
