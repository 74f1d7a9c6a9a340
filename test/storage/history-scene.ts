/** One node's state, watches and history on a simulated disk, beside a model that forgets nothing. */

import * as assert from "uvu/assert";
import "../../server/app/domains.ts";
import { CommittedChanges } from "../../lab/state/changes.ts";
import { MachineFile, SimMachine } from "../../lab/state/machine.ts";
import { SimDisk } from "../../lab/world/disk.ts";
import { defaultLimits, type Limits } from "../../server/limits.ts";
import { configuration } from "../../server/raft/configuration.ts";
import { index, nodeId, term, type LogEntry } from "../../server/raft/entry.ts";
import { lookUpAt, lookUpVersions } from "../../server/replica/requests/past-reads.ts";
import type { SharedResources } from "../../server/replica/sharing/shared-resources.ts";
import { isWatched, type Watched } from "../../server/replica/watch/watch-index.ts";
import { Watches } from "../../server/replica/watch/watches.ts";
import { encodeCommand } from "../../server/state/commands/command-codec.ts";
import { frameCommand } from "../../server/state/commands/command-header.ts";
import type { Command, ListQuery, ListResult } from "../../server/state/commands/command.ts";
import { compareKeys, prefixRange } from "../../server/state/commands/key-range.ts";
import type { Row } from "../../server/state/commands/row.ts";
import {
  transactionOf,
  type TransactionOperation,
} from "../../server/state/commands/transaction.ts";
import type { ChangeEvent } from "../../server/store/watching.ts";
import { HistoryFiles, type HistoryFilesOptions } from "../../storage/history/history-files.ts";
import { Random } from "../raft/random.ts";

const formed = configuration([
  { id: nodeId(1), role: "voter", raft: "a:1", http: "a:2", incarnation: "0" },
]);

export const historyDirectory = "group/history";

export const textPut = (key: string, text: string, ttlMs?: number) =>
  ({
    ...{ op: "put" as const, key, value: new TextEncoder().encode(text), contentType: null },
    ...(ttlMs !== undefined && { ttlMs }),
  }) as const;

export const valueText = (row: Row | null | undefined): string | null =>
  row ? new TextDecoder().decode(row.value) : null;

const shown = (row: Row | null): string | null =>
  row &&
  `${row.key} ${row.revision} ${row.createRevision} ${row.contentType} ${row.expiresMs} ${valueText(row)}`;

export class HistoryScene {
  readonly disk: SimDisk;
  readonly model = new CommittedChanges();
  readonly warnings: string[] = [];
  readonly log: LogEntry[] = [];
  readonly file = new MachineFile();
  limits: Limits;
  wallMs = 1e12;
  logTimeMs = 0;
  machine!: SimMachine;
  history!: HistoryFiles;
  watches!: Watches;
  readonly #random: Random;
  #soon: (() => void)[] = [];

  readonly #shared: SharedResources | undefined;

  readonly #options: Partial<HistoryFilesOptions>;

  constructor(
    limits: Partial<Limits> = {},
    seed = 1,
    shared?: SharedResources,
    options: Partial<HistoryFilesOptions> = {},
  ) {
    this.#options = options;
    this.#shared = shared;
    this.#random = new Random(seed);
    this.disk = new SimDisk(this.#random);
    this.limits = { ...defaultLimits, watchChangesMax: 4, historySegmentChanges: 5, ...limits };
    this.start();
  }

  get revision(): number {
    return this.machine.applied.appliedIndex;
  }

  get files(): string[] {
    return this.disk.files;
  }

  /** Starts a process, which applies the entries that its state lacks. */
  start({ keepsHistory = true } = {}): void {
    const { disk, limits, model: changes } = this;
    this.machine = new SimMachine(this.file, { formed, onApplied() {}, changes, version: "older" });
    const { machine } = this;
    const shared = this.#shared && { shared: this.#shared };
    if (keepsHistory) {
      this.history = new HistoryFiles({
        ...{ disk, directory: historyDirectory, machine, limits, ...shared },
        ...this.#options,
        wallMs: () => this.wallMs,
        warn: (text) => this.warnings.push(text),
      });
      const later = (run: () => void) => void this.#soon.push(run);
      const clock = {
        ...{ monotonicMs: () => 0, wallMs: () => this.wallMs, soon: later },
        after: (_ms: number, run: () => void) => (later(run), { cancel() {} }),
        every: () => ({ cancel() {} }),
      };
      const { appliedIndex } = machine.applied;
      this.watches = new Watches({ clock, limits, appliedIndex, stored: this.history, ...shared });
      machine.watch(this.watches);
    }
    for (const entry of this.log.slice(this.revision)) machine.apply(entry);
  }

  kill(): void {
    this.disk.kill();
    this.start();
  }

  /** Of the unsynced sectors and transactions, the part `keep` survives. */
  losePower(keep: number): void {
    this.disk.losePower(keep);
    this.file.losePower(this.#random, keep);
    this.start();
  }

  catchUp(): void {
    while (this.history.isBehind) this.history.catchUp();
  }

  fit(spareBytes = Infinity, totalBytes = Infinity): void {
    this.history.fit({ spareBytes, totalBytes });
  }

  /** Returns the revision. */
  apply(command: Command): number {
    const data = frameCommand({ origin: nodeId(1), runId: 1, sequence: 1 }, encodeCommand(command));
    const at = index(this.log.length + 1);
    const entry = {
      index: at,
      term: term(1),
      kind: "command",
      timeMs: this.logTimeMs,
      data,
    } as const;
    this.log.push(entry);
    this.machine.apply(entry);
    return at;
  }

  put(key: string, text: string): number {
    return this.apply(textPut(key, text));
  }

  transact(...then: TransactionOperation[]): number {
    return this.apply({ ...transactionOf([], textPut("", "")), then });
  }

  // ------------------------------------------------------------------ reading

  /** The row, or the code of the failure. */
  get(key: string, revision: number): Row | null | string {
    const found = lookUpAt(this, { type: "get", key }, revision);
    if (!found.ok) return found.code;
    return found.answer.type === "get" ? found.answer.row : "no row";
  }

  /** The value as text, or the code of the failure. */
  text(key: string, revision: number): string | null {
    const found = this.get(key, revision);
    return typeof found === "string" ? found : valueText(found);
  }

  /** All rows and groups, in as many slices as the query needs. Or the code of the failure. */
  list(revision: number, asked: Partial<ListQuery> = {}) {
    const shape = { after: null, reverse: false, limit: 1e6, keysOnly: false, bytesMax: 1e9 };
    const query = {
      type: "list",
      range: prefixRange(""),
      groups: null,
      ...shape,
      ...asked,
    } as const;
    const all = { rows: [] as Row[], prefixes: [] as string[], slices: 0 };
    for (let range: ListResult["rest"] = query.range; range !== null; all.slices++) {
      const found = lookUpAt(this, { ...query, range }, revision);
      if (!found.ok) return found.code;
      const answer = found.answer as ListResult;
      all.rows.push(...answer.rows);
      all.prefixes.push(...answer.prefixes);
      range = answer.rest;
    }
    return all;
  }

  versions(key: string, { revision, limit = 1_000 }: { revision?: number; limit?: number } = {}) {
    return lookUpVersions(this, { key, revision, limit, bytesMax: 1e9 });
  }

  /** Starts a watcher. `take` returns its next batch, or null if it has none yet. */
  watch(watched: Watched, since: number) {
    const opened = this.watches.open(watched, since, true);
    if (!opened.ok) return opened.error;
    const { watcher } = opened;
    let batch: readonly ChangeEvent[] | string | null = null;
    let isWaiting = false;
    const take = () => {
      if (!isWaiting) {
        isWaiting = true;
        watcher.take((events) => {
          isWaiting = false;
          batch =
            typeof events === "string"
              ? events
              : events.filter((event) => event.type !== "progress");
        });
      }
      while (this.#soon.length > 0) this.#soon.shift()?.();
      const taken = batch;
      batch = null;
      return taken;
    };
    /** All changes that there are now, or why the watcher has ended. */
    const drain = (): ChangeEvent[] | string => {
      const events: ChangeEvent[] = [];
      for (let next = take(); next !== null; next = take()) {
        if (typeof next === "string") return next;
        events.push(...next);
      }
      return events;
    };
    return { take, drain, close: () => watcher.close() };
  }

  // ------------------------------------------------------------------ comparing with the model

  /** Returns false if the node refuses the read. */
  checkList(revision: number, { prefix = "", reverse = false, goneMax = Infinity } = {}): boolean {
    const found = this.list(revision, { range: prefixRange(prefix), reverse, goneMax });
    if (typeof found === "string") return false;
    const expected = this.model.rowsAt(revision, (key) => key.startsWith(prefix));
    expected.sort((a, b) => (reverse ? -1 : 1) * compareKeys(a.key, b.key));
    assert.equal(found.rows.map(shown), expected.map(shown));
    return true;
  }

  /** Returns false if the node refuses the read. */
  checkGet(key: string, revision: number): boolean {
    const found = this.get(key, revision);
    if (typeof found === "string") return false;
    assert.is(shown(found), shown(this.model.rowAt(key, revision)));
    return true;
  }

  /** `events` must be all changes of the `watched` keys after `since`. */
  checkEvents(events: readonly ChangeEvent[], watched: Watched, since: number): void {
    const expected = [];
    for (let revision = since + 1; revision <= this.revision; revision++) {
      const changes = this.model.of(revision).filter(({ key }) => isWatched(watched, key));
      for (const [at, { type, key, before, after }] of changes.entries()) {
        expected.push([
          type,
          key,
          revision,
          shown(after),
          before?.revision,
          at === changes.length - 1,
        ]);
      }
    }
    const found = events.map(({ type, key, revision, row, revisionsBefore, isLast }) => {
      return [type, key, revision, shown(row), revisionsBefore?.revision, isLast];
    });
    assert.equal(found, expected);
    for (const { key, revision, before } of events) {
      if (before === null && revision <= this.history.floor) continue;
      const expectedBefore = this.model.rowAt(key, revision - 1);
      assert.equal(
        [before?.revision, valueText(before)],
        [expectedBefore?.revision, valueText(expectedBefore)],
      );
    }
  }
}
