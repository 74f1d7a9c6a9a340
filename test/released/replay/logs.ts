/** Reads the logs of a stored sample, applies a log to a database, and stores the checksums that a release has computed. */

import { globSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";
import { gunzipSync, gzipSync } from "node:zlib";
import { decode, encode } from "@msgpack/msgpack";
import { must } from "../../../server/base/assert.ts";
import { encodeConfiguration } from "../../../server/raft/configuration.ts";
import { index, type LogEntry } from "../../../server/raft/entry.ts";
import { NodeDisk } from "../../../storage/disk/node-disk.ts";
import { ReadOnlyDisk } from "../../../storage/disk/read-only-disk.ts";
import { withCopy } from "../../../storage/directory/state-copy.ts";
import { RaftLog } from "../../../storage/log/raft-log.ts";
import { decodeSegmentHeader } from "../../../storage/log/segment.ts";
import { loadSqlite } from "../../../storage/sqlite/open.ts";
import { KeyValueStore, type OpenOptions } from "../../../storage/state/key-value-store.ts";
import type { Scope } from "../../e2e/scope.ts";
import { unpackStored } from "../stored-scene.ts";
import { prefixRange } from "../../../server/state/commands/key-range.ts";

export interface Log {
  readonly entries: readonly LogEntry[];
  /** The database to which the entries are applied, if the log lacks its beginning. Default: an empty one. */
  readonly base?: Pick<OpenOptions, "path" | "ownership">;
}

export interface Recording {
  /** The logs that are in no sample, by name. */
  readonly drawn: Readonly<Record<string, Log>>;
  /** For each stored or drawn log, the checksum of all rows and remembered results after each entry. */
  readonly checksums: Readonly<Record<string, readonly number[]>>;
}

const driver = await loadSqlite();
const folder = fileURLToPath(new URL(".", import.meta.url));

/** The commits of the stored samples. */
export const samples = globSync("*.tgz", { cwd: dirname(folder) })
  .map((name) => name.replace(".tgz", ""))
  .toSorted();

export const recordingPath = (sample: string): string => join(folder, `${sample}.msgpack.gz`);

export const readRecording = (sample: string): Recording =>
  decode(gunzipSync(readFileSync(recordingPath(sample)))) as Recording;

export const writeRecording = (sample: string, recording: Recording): void =>
  writeFileSync(recordingPath(sample), gzipSync(encode(recording), { level: 9 }));

function withStore<T>(options: NonNullable<Log["base"]>, use: (store: KeyValueStore) => T): T {
  const opened = KeyValueStore.open({ ...options, driver });
  if (!opened.ok) throw new Error(`${options.path}: ${opened.damage.detail}`);
  try {
    return use(opened.store);
  } finally {
    opened.store.close();
  }
}

/** `segment` is the path of the first file of a replica's log. */
function logOf(segment: string): Log {
  const header = must(decodeSegmentHeader(readFileSync(segment)), "a segment has a header");
  const [directory, ownership] = [dirname(segment), { owner: header.owner, former: [] }];
  const opened = RaftLog.open({
    ...ownership,
    disk: new ReadOnlyDisk(new NodeDisk()),
    directory,
    group: header.group,
    drawSalt: () => 0,
    replayFrom: index(header.firstIndex),
  });
  if (!opened.ok) throw new Error(`${directory}: ${opened.damage.detail}`);
  const { log } = opened;
  const entries: LogEntry[] = [];
  for (let at: number = log.firstIndex; at <= log.lastIndex; at = log.firstIndex + entries.length)
    entries.push(...log.entries(index(at), log.lastIndex, 1 << 20));
  log.close();
  const [first, kinds] = [entries[0], entries.map(({ kind }) => kind)];
  const beginsWithFeatures = kinds.find((kind) => kind !== "noop") === "configuration";
  if (first === undefined || first.index === 1 || beginsWithFeatures) return { entries };
  const base = { path: join(directory, "../state.sqlite"), ownership };
  const { appliedIndex, configuration } = withCopy(base.path, (path) =>
    withStore({ path, ownership }, (store) => store.applied),
  );
  if (configuration === null || kinds.includes("configuration"))
    return { entries: entries.filter((entry) => entry.index > appliedIndex), base };
  // A new shard gets its features without an entry.
  const data = encodeConfiguration(configuration);
  const before = index(first.index - 1);
  return { entries: [{ ...first, index: before, kind: "configuration", data }, ...entries] };
}

/** For each group of each cluster in the sample, the replica with the most entries to apply. */
export function storedLogs(scope: Scope, sample: string): Record<string, Log> {
  const directory = unpackStored(scope, sample);
  const segments = globSync("*/node-*/group-*/log/*.log", { cwd: directory }).toSorted();
  const logs: Record<string, Log> = {};
  for (const [replica, [first = ""]] of Map.groupBy(segments, (path) => dirname(path))) {
    const name = dirname(replica).replace(/node-\d+\//, "");
    const log = logOf(join(directory, first));
    if (log.entries.length > (logs[name]?.entries.length ?? 0)) logs[name] = log;
  }
  return logs;
}

/** Entries between two flushes, so that some rows are read from SQLite, and others from memory. */
const flushEntries = 50;

const hiddenRows = { type: "list", range: prefixRange("\0"), after: null, groups: null } as const;

function hiddenKeysIn(store: KeyValueStore): string[] {
  const whole = { reverse: false, keysOnly: true, limit: Infinity, bytesMax: Infinity };
  const listed = store.lookup({ ...hiddenRows, ...whole });
  return listed.type === "list" ? listed.rows.map(({ key }) => key) : [];
}

/**
 * Applies the entries, and returns the checksum of the state after each. It changes the base of the log.
 * `hiddenKeys` gets the keys of the hidden rows at each flush, and at the end.
 */
export function replay(scope: Scope, { entries, base }: Log, hiddenKeys?: Set<string>): number[] {
  return withStore(base ?? { path: join(scope.temporaryDirectory(), "state.sqlite") }, (store) =>
    entries.map((entry, at) => {
      if (at === 0) store.skipTo(index(entry.index - 1));
      store.apply(entry);
      const isFlushed = entry.index % flushEntries === 0;
      if (isFlushed) store.flush();
      if (isFlushed || at === entries.length - 1)
        for (const key of hiddenKeysIn(store)) hiddenKeys?.add(key);
      return store.stateChecksum;
    }),
  );
}

/** The keys of the hidden rows in the databases of all replicas of the sample. */
export function storedHiddenKeys(scope: Scope, sample: string): string[] {
  const cwd = unpackStored(scope, sample);
  return globSync("**/state.sqlite", { cwd }).flatMap((path) => {
    const database = driver.open(join(cwd, path));
    const rows = database.prepare("SELECT key FROM kv WHERE key < char(1)").all();
    database.close();
    return rows.map(({ key }) => key as string);
  });
}
