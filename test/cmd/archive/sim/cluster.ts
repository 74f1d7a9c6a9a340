/**
 * The cluster of the simulation, without Raft. Each group has a real state machine and a real `Feed`. The cluster remembers
 * every state that it ever had, also before a rollback.
 */

import { createHash } from "node:crypto";
import { readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import type { SimTime } from "../../../../lab/world/time.ts";
import { must } from "../../../../server/base/assert.ts";
import { Feed } from "../../../../server/domains/standby/feed.ts";
import type { OpenedStream } from "../../../../server/domains/standby/source.ts";
import { encodeConfiguration } from "../../../../server/raft/configuration.ts";
import { index, nodeId, term, type LogEntry } from "../../../../server/raft/entry.ts";
import { encodeCommand } from "../../../../server/state/commands/command-codec.ts";
import { frameCommand } from "../../../../server/state/commands/command-header.ts";
import { hashesText, type ArchiveReport } from "../../../../server/store/archive.ts";
import { BackupWriter } from "../../../../storage/snapshots/backup-file.ts";
import type { KeyValueStore } from "../../../../storage/state/key-value-store.ts";
import { driver, members, openedStore, roomy, utf8Bytes } from "../../../storage/store-scene.ts";

export const clusterId = "c".repeat(32);
/** The true time at which a run begins. */
export const epochMs = 1_800_000_000_000;

/** The state of a group after an entry. */
export interface HadState {
  readonly entry: LogEntry;
  readonly parent: HadState | null;
  readonly hashes: string;
  readonly isWrite: boolean;
  /** The true times at which this state became the newest one, and at which the last successor replaced it. */
  readonly sinceMs: number;
  untilMs: number;
  /** The newest report of an archiver up to this entry. */
  readonly report: ArchiveReport | null;
}

export const keyOfEntry = ({ index: at, timeMs, data }: LogEntry): string =>
  `${at} ${timeMs} ${Buffer.from(data.subarray(0, 16)).toString("hex")}`;

export class SimGroup {
  /** The present history, by index minus 1. */
  history: HadState[] = [];
  readonly byHashes = new Map<string, HadState>();
  readonly byEntry = new Map<string, HadState>();
  /** The state of each backup, by the beginning of its checksum. */
  readonly byBackup = new Map<string, HadState>();
  readonly settings;
  firstIndex = 1;
  readonly #cluster: SimCluster;
  readonly #path: string;
  #machine: KeyValueStore;
  readonly #feeds = new Set<Feed>();
  readonly #waiting = new Set<() => void>();

  constructor(cluster: SimCluster, group: number) {
    const createdMs = cluster.wallMs;
    const settings = { id: group, name: "shop", replicas: 1, maxBytes: null, zones: null };
    this.settings = group === 0 ? null : { ...settings, createdMs };
    this.#cluster = cluster;
    this.#path = join(cluster.directory, `group-${group}.sqlite`);
    this.#machine = openedStore(this.#path);
    this.#append({ kind: "configuration", data: encodeConfiguration(members) }, true);
  }

  get newest(): HadState {
    return must(this.history.at(-1), "a group has an entry");
  }

  put(key: string, value: string): void {
    const command = { op: "put", key, value: utf8Bytes(value), contentType: null } as const;
    this.#append({ kind: "command", data: this.#framed(encodeCommand(command)) }, true);
  }

  /** A report is an entry that the archiver takes for housekeeping. */
  takeReport(report: ArchiveReport): void {
    const data = this.#framed(encodeCommand({ op: "expire" }));
    this.#append({ kind: "command", data }, false, report);
  }

  #framed(command: Uint8Array): Uint8Array {
    const header = { origin: nodeId(1), runId: this.#cluster.runId, sequence: this.history.length };
    return frameCommand(header, command);
  }

  /** All entries have one term, as in a cluster whose rollback repeats its election. */
  #append(content: Pick<LogEntry, "data" | "kind">, isWrite: boolean, report?: ArchiveReport) {
    const { logMs: timeMs, wallMs: sinceMs } = this.#cluster;
    const entry = { ...content, index: index(this.history.length + 1), term: term(1), timeMs };
    this.#machine.apply(entry);
    const [parent = null, hashes] = [this.history.at(-1), hashesText(this.#machine.digest())];
    const state = { entry, parent, hashes, isWrite, sinceMs, untilMs: Infinity };
    this.history.push({ ...state, report: report ?? parent?.report ?? null });
    if (parent !== null) parent.untilMs = sinceMs;
    this.byHashes.set(hashes, this.newest);
    this.byEntry.set(keyOfEntry(entry), this.newest);
    for (const run of [...this.#waiting]) run();
  }

  /** Deletes the entries before this time of the log, except the last two. */
  compact(logMs: number): void {
    const kept = this.history.findIndex(({ entry }) => entry.timeMs >= logMs) + 1;
    this.firstIndex = Math.max(
      this.firstIndex,
      Math.min(kept || Infinity, this.history.length - 1),
    );
  }

  rollBack(logMs: number): void {
    this.history = this.history.filter(({ entry }) => entry.index === 1 || entry.timeMs <= logMs);
    this.newest.untilMs = Infinity;
    this.firstIndex = Math.min(this.firstIndex, this.history.length);
    this.#machine.close();
    rmSync(this.#path);
    this.#machine = openedStore(this.#path);
    for (const { entry } of this.history) this.#machine.apply(entry);
  }

  entriesAfter(after: { through: number; term: number }): OpenedStream {
    const refusal = (reason: "compacted" | "failed", detail: string) =>
      ({ ok: false, reason, detail }) as const;
    if (after.through > this.history.length) return refusal("failed", "the node is behind");
    if (after.through < this.firstIndex - 1) return refusal("compacted", "the log is too short");
    if (after.term !== Math.min(1, after.through))
      return { ...refusal("compacted", "the entry has another term"), isDiverged: true };
    const firstIndex = () => index(this.firstIndex);
    const log = {
      get firstIndex() {
        return firstIndex();
      },
      entries: (from: number, to: number) =>
        this.history.slice(from - 1, Math.min(to, from + 40)).map(({ entry }) => entry),
    };
    const whenApplied = (_: number, run: () => void) => {
      const once = (): void => void (this.#waiting.delete(once) && run());
      this.#waiting.add(once);
      return () => void this.#waiting.delete(once);
    };
    const feed = new Feed({
      clock: this.#cluster.clock,
      source: { log, machine: this.#machine, whenApplied },
      after: index(after.through),
      term: term(after.term),
      rateBytes: null,
    } as never);
    this.#feeds.add(feed);
    const close = (): void => void (this.#feeds.delete(feed) && feed.end("closed"));
    return { ok: true, stream: { next: (done) => feed.next(done), close } };
  }

  endFeeds(): void {
    for (const feed of this.#feeds) feed.end("the node has stopped");
    this.#feeds.clear();
  }

  backUp() {
    const [path, machine] = [`${this.#path}.backup`, this.#machine];
    const view = roomy(machine.prepareSnapshot());
    const head = { clusterId, applied: machine.applied, digest: machine.digest() };
    const writer = new BackupWriter({ driver, path, view, head });
    while (writer.runSlice(1 << 20) === "more");
    const content = readFileSync(path);
    const sha256 = createHash("sha256").update(content).digest("hex");
    this.byBackup.set(sha256, this.newest);
    return { content, bytes: content.length, sha256, revision: this.history.length };
  }

  close(): void {
    this.#machine.close();
  }
}

export class SimCluster {
  readonly directory: string;
  readonly groups: SimGroup[] = [];
  readonly clock;
  runId = 1;
  readonly #time: SimTime;
  /** The time of the log stands still while the cluster is down. */
  #log = { ms: epochMs, sinceMs: 0 as number | null };

  constructor(time: SimTime, directory: string) {
    this.#time = time;
    this.directory = directory;
    this.clock = {
      monotonicMs: () => time.nowMs,
      after(ms: number, run: () => void) {
        const task = time.after(ms, run);
        return { cancel: () => void (task.run = null) };
      },
    };
    this.addGroup();
  }

  get isUp(): boolean {
    return this.#log.sinceMs !== null;
  }

  get wallMs(): number {
    return epochMs + Math.floor(this.#time.nowMs);
  }

  get logMs(): number {
    return Math.floor(this.#log.ms + this.#time.nowMs - (this.#log.sinceMs ?? this.#time.nowMs));
  }

  group(number: number): SimGroup {
    return must(this.groups[number], "the group exists");
  }

  addGroup(): void {
    this.groups.push(new SimGroup(this, this.groups.length));
  }

  stateOf(number: number) {
    const { newest } = this.group(number);
    const keyspaces = this.groups.flatMap(({ settings }, group) =>
      settings === null || number !== 0 ? [] : [{ settings, groups: [group] }],
    );
    const { logMs, wallMs } = this;
    const state = { term: 1, hashes: newest.hashes, logMs, wallMs, keyspaces };
    return { revision: newest.entry.index, isLeader: true, state };
  }

  /** With `lostMs`, the machines return with their disks of that long ago. */
  stop(lostMs = 0): void {
    const youngestMs = Math.max(...this.groups.map(({ history }) => history[0]?.entry.timeMs ?? 0));
    const ms = Math.max(youngestMs, this.logMs - lostMs);
    for (const group of this.groups) group.endFeeds();
    if (lostMs > 0) for (const group of this.groups) group.rollBack(ms);
    this.#log = { ms, sinceMs: null };
  }

  start(): void {
    this.runId++;
    this.#log = { ms: this.#log.ms, sinceMs: this.#time.nowMs };
  }
}
