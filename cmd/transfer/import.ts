/**
 * `kv import`: stores the keys of a file. Everything is a stream, so memory does not grow with the file:
 *
 *   bytes ──text-source──> text ──json-records or csv-records──> records ──entry-reader──> keys ──batches──> cluster
 *
 * A file is read twice. The first pass only checks it, so a wrong or incomplete file changes nothing. A pipe gets the same
 * checks while its keys are stored, and the message says how to continue. Jobs and pending calls are stored last, after all
 * checks. To import a line with a key twice changes nothing.
 */

import { createReadStream, statSync } from "node:fs";
import { nameOfDefault } from "../../client/keyspaces/keyspace-name.ts";
import type { ShardLayout } from "../../client/wire/shard-key.ts";
import { counted } from "../../server/store/format/counted.ts";
import type { Failure } from "../../server/store/failure.ts";
import { exitCodeOf, exitCodes, StartError, UsageError } from "../../node/process/exit.ts";
import { standardInputName } from "../../node/process/input.ts";
import { cleanOnSignal } from "../process/interruption.ts";
import { printStderr, write } from "../../node/process/output.ts";
import { BatchWriter, StoreRefused, type Batches, type Existing } from "./batches.ts";
import { csvRecords, envProblem, withStart } from "./csv-records.ts";
import { isSqlite } from "./deno-file.ts";
import { runDenoImport } from "./deno-import.ts";
import { withDumpDetected, withDumpReported } from "./dump-detection.ts";
import { mayBeDump } from "./dumps.ts";
import { EntryReader, type ReaderOptions } from "./entry-reader.ts";
import {
  BrokenEnd,
  InputProblem,
  keysAndStreams,
  lineOf,
  type EntryNames,
  type Exported,
} from "./entry.ts";
import { requireValues } from "./flag-values.ts";
import { JobWriter } from "./jobs.ts";
import { jsonRecords, type InputRecord, type LineOptions } from "./json-records.ts";
import type { DataTarget } from "../../node/config/endpoints.ts";
import { PartedFamilies } from "./parted-families.ts";
import { patientStore } from "./patient-store.ts";
import { PendingCallWriter } from "./pending-calls.ts";
import { TransferProgress } from "../remote/transfer-progress.ts";
import { TextSource } from "./text-source.ts";
import { requireKeyspace } from "../remote/keyspace-store.ts";
import { QueueRenames } from "./queue-renames.ts";
import { UnfitObjects } from "./unfit-objects.ts";
import { UnfitQueues } from "./unfit-queues.ts";
import { incompleteLine, BoundaryReader, type ExportedIndex } from "./export-boundaries.ts";
import { buildStrictIndexes, prepareIndexes } from "./indexes.ts";
import { Repeats } from "./repeats.ts";
import { isStreamLine, StreamReader, type StreamPart } from "./stream-lines.ts";
import { StreamWriter } from "./stream-writer.ts";
import { jsonLine } from "../../server/store/format/terminal-text.ts";
import { TargetQueues } from "./target-queues.ts";
import { importFlags, type ImportFlags } from "./import-command.ts";

export interface RecordOptions extends LineOptions {
  readonly names: EntryNames;
  /** The value of `--format`. */
  readonly format: string | undefined;
  /** The format that the name of the file tells. It does not say whether JSON is a dump. */
  readonly formatOfName?: string | undefined;
  readonly separator: string | undefined;
  readonly columns: readonly string[] | undefined;
  readonly note: (text: string) => void;
  /** Is called with the reason if a possible dump is read as it is written. */
  readonly noteUndecoded: (text: string) => void;
  /** The time since 1970. */
  readonly wallMs: () => number;
}

function jsonRecordsOf(
  text: AsyncIterable<string>,
  options: RecordOptions,
): AsyncGenerator<InputRecord> {
  const { format, names } = options;
  if (format === "plain-json")
    return jsonRecords(text, { ...options, dumps: "never", noteUndecoded: () => {} });
  const dumps = format === undefined ? "exact" : format === "dump" ? "resembling" : "never";
  const records = jsonRecords(text, { ...options, dumps });
  if (dumps === "resembling" || !mayBeDump(names)) return records;
  return dumps === "exact"
    ? withDumpDetected(records, options)
    : withDumpReported(records, options);
}

/** The records of `source`, from the line `fromLine` on. Throws an `InputProblem`. */
export async function* recordsOf(
  source: TextSource,
  options: RecordOptions,
): AsyncGenerator<InputRecord> {
  const pieces = source.pieces();
  let start = "";
  while (start.trim() === "") {
    const next = await pieces.next();
    if (next.done === true) break;
    start += next.value;
  }
  if (start.startsWith(incompleteLine))
    throw new InputProblem(null, "is an export that has failed and is incomplete; export again");
  const format =
    options.format ?? options.formatOfName ?? (/^\s*[[{]/.test(start) ? "json" : "csv");
  const text = withStart(start, pieces);
  const records = format === "csv" ? csvRecords(text, options) : jsonRecordsOf(text, options);
  for (const flag of ["separator", "columns"] as const) {
    if (format !== "csv" && options[flag] !== undefined) {
      options.note(
        `--${flag} has no effect, because the input is read as JSON; --format csv changes that`,
      );
    }
  }
  try {
    for await (const record of records) {
      // A record that only ends there was not complete when the import stopped.
      if (record.lastLine === null || record.lastLine >= options.fromLine) yield record;
    }
  } catch (error) {
    throw source.problem === null ? error : causeOf(error, source.problem);
  }
  if (source.problem !== null) throw source.problem;
}

/** `ending` is why the text ended early. It explains errors about the end, and about the input as a whole. */
function causeOf(error: unknown, ending: InputProblem): unknown {
  if (!(error instanceof InputProblem)) return error;
  // The line is the last one of the text, but not of the input.
  if (error instanceof BrokenEnd) return new InputProblem(error.line, error.message);
  const { line, isAtEnd } = error;
  if (line === null) {
    return new InputProblem(null, `cannot be read: line ${ending.line} ${ending.message}`);
  }
  return isAtEnd ? new InputProblem(line, ending.message) : error;
}

export async function runImport(
  file: string | undefined,
  flags: ImportFlags,
  target: DataTarget,
): Promise<never> {
  const isDry = flags["dry-run"] === true;
  const name = file ?? standardInputName;
  if (name === "") throw new UsageError("the name of the file is empty; name a readable file");
  requireValues(flags);
  const isStandard = name === standardInputName;
  if (isStandard && file === undefined && process.stdin.isTTY) {
    throw new UsageError("a file is missing; usage: kv import FILE");
  }
  if (!isStandard && isSqlite(name)) {
    const { database: _database, "dry-run": _isDry, ...ofText } = importFlags;
    const other = Object.keys(ofText).find((flag) => flag in flags);
    if (other !== undefined) throw new UsageError(`--${other} is for text files, not for SQLite`);
    return runDenoImport({ file: name, target, database: flags.database ?? "", isDry });
  }
  const shown = isStandard ? "standard input" : name;
  if (flags.database !== undefined) {
    throw new UsageError(`--database is for files of Deno KV, and ${shown} is not one`);
  }
  if (flags.format === undefined && /\.env$|(?:^|[\\/])\.env\.(?!json|[ct]sv)[\w.]+$/.test(name))
    throw new UsageError(`${shown} ${envProblem}`);
  for (const [one, other] of exclusiveFlags) {
    if (flags[one] && flags[other])
      throw new UsageError(`--${one} and --${other} exclude each other; give one of them`);
  }
  return importText({ name, shown, flags }, target);
}

const exclusiveFlags = [
  ["replace", "if-absent"],
  ["keep-leased", "skip-leased"],
] as const;

interface Input {
  readonly name: string;
  /** The name for messages. */
  readonly shown: string;
  readonly flags: ImportFlags;
}

const existingOf = (flags: ImportFlags): Existing =>
  flags.replace ? "replace" : flags["if-absent"] ? "skip" : "compare";

const renamesOf = (flags: ImportFlags): QueueRenames =>
  new QueueRenames(flags["rename-queue"]?.split("\0") ?? [], flags.prefix);

function readerOptions(flags: ImportFlags, options: RecordOptions): ReaderOptions {
  return {
    ...options,
    holdsDates: flags["hold-dates"] === true,
    existing: existingOf(flags),
    leased: flags["keep-leased"] ? "keep" : flags["skip-leased"] ? "skip" : undefined,
    ttlColumn: flags["ttl-column"],
    skipsTtl: flags["skip-ttl"] === true,
  };
}

/** One reading of the input, with everything that it learns about the input as a whole. */
class Pass {
  readonly source: TextSource;
  readonly reader: EntryReader;
  readonly renames: QueueRenames;
  readonly boundaries: BoundaryReader;
  readonly queues: UnfitQueues;
  readonly objects: UnfitObjects;
  recordCount = 0;
  readonly #options: RecordOptions;
  readonly #isPartial: boolean;
  readonly #streams: StreamReader;
  /** The notes of this reader are dropped. */
  readonly #skippedReader: EntryReader;

  constructor({ name, flags }: Input, options: RecordOptions, layout: ShardLayout | null) {
    this.#options = options;
    this.#isPartial = flags.partial === true;
    this.source = new TextSource(bytesOf(name), encodingOf(flags));
    this.reader = new EntryReader(readerOptions(flags, options));
    this.#skippedReader = new EntryReader(readerOptions(flags, options));
    this.renames = renamesOf(flags);
    this.#streams = new StreamReader(options.names.prefix, this.renames);
    this.queues = new UnfitQueues(layout, this.renames);
    this.objects = new UnfitObjects(layout);
    this.boundaries = new BoundaryReader({
      isPartial: this.#isPartial,
      acceptsLoss: flags["accept-loss"] === true,
    });
  }

  /** Calls `take` with each key, and with each line of a stream. Throws an `InputProblem`. */
  async read(
    take: (entry: Exported | StreamPart, line: number | null) => Promise<void> | void,
  ): Promise<void> {
    for await (const record of this.#records()) {
      this.recordCount++;
      const bare = this.boundaries.read(record);
      if (bare !== null && isStreamLine(bare.fields)) {
        await take(this.#streams.read(bare), record.firstLine);
        continue;
      }
      const entry = bare && this.reader.read(bare);
      if (entry === null) continue;
      const put = this.renames.row(entry);
      this.queues.add(put);
      this.objects.add(put);
      await take(put, record.firstLine);
    }
    this.boundaries.requireWhole();
    if (!this.#isPartial) this.#streams.requireWhole();
    if (this.source.bytesRead === 0 && !this.#isPartial) {
      const advice = "check the command that wrote it, or add --partial to accept an empty input";
      throw new InputProblem(null, `is empty; ${advice}`);
    }
  }

  /** A line before `--from-line` may have the state or the kept id that makes a later line the data of a queue. */
  #skip(record: InputRecord | null): void {
    if (record === null || this.renames.names.size === 0 || isStreamLine(record.fields)) return;
    try {
      const entry = this.#skippedReader.read(record);
      if (entry !== null) this.renames.row(entry);
    } catch (error) {
      if (!(error instanceof InputProblem)) throw error;
    }
  }

  async *#records(): AsyncGenerator<InputRecord> {
    try {
      const onSkipped = (record: InputRecord): void => this.#skip(this.boundaries.read(record));
      yield* recordsOf(this.source, { ...this.#options, onSkipped });
    } catch (error) {
      if (!(error instanceof BrokenEnd)) throw error;
      if (error.line === 1) {
        const advice = "if it is an export, it is cut in its first line, so export again";
        throw new InputProblem(null, `has one line, which ${error.message}; ${advice}`);
      }
      if (!this.boundaries.isOpen) throw error;
      if (this.#isPartial) return this.#options.note("the export is cut; its last line is skipped");
      // A problem without a line gets no advice to continue.
      const advice = "export again, or add --partial to import only the whole lines";
      throw new InputProblem(null, `is an export that is cut in its last line; ${advice}`);
    }
  }

  /** Why the keys so far do not fit the shards. Null if they fit. */
  get misfit(): string | null {
    return this.queues.problem ?? this.objects.problem;
  }

  requireFit(): void {
    const problem = this.misfit;
    if (problem !== null) throw new InputProblem(null, `does not fit the shards: ${problem}`);
  }
}

async function importText(input: Input, target: DataTarget): Promise<never> {
  const { name, shown, flags } = input;
  const isDry = flags["dry-run"] === true;
  let isUndecoded = false;
  const options = recordOptions(flags, name, () => (isUndecoded = true));
  // Wrong flags are reported before the cluster is asked.
  encodingOf(flags);
  renamesOf(flags);
  const store = isDry ? null : (await patientStore(target)).store;
  const layout = store === null ? await layoutForDryRun(target) : store.layout;
  if (isDry && flags["if-absent"])
    options.note(
      "--dry-run reads no stored keys, so it also prints keys that --if-absent would skip",
    );
  const queues = store && new TargetQueues(store, { readsReceipts: !flags.again });
  const repeats = store && queues && new Repeats(store, queues, flags);
  const families = queues && new PartedFamilies(queues, renamesOf(flags));
  /** The checks that compare a key of the input with the cluster. */
  const checkKey = async (put: Exported | StreamPart): Promise<void> => {
    if ("kvStream" in put) return;
    await repeats?.check(put);
    await families?.check(put);
  };
  const keys = store && new BatchWriter(store, layout, { existing: existingOf(flags) });
  const jobs =
    store &&
    keys &&
    queues &&
    new JobWriter(store, keys, { target: queues, wallMs: Date.now, isPartial: flags.partial });
  const onlyCalls = flags["only-calls"] === true;
  const writer = new PendingCallWriter(jobs ?? new Printer(), onlyCalls);
  const streams =
    store === null || queues === null
      ? new StreamPrinter()
      : new StreamWriter(store, {
          existing: existingOf(flags),
          holdsDates: flags["hold-dates"] === true,
          target: queues,
          wallMs: Date.now,
        });
  const add = async (entry: Exported | StreamPart, line: number | null): Promise<void> => {
    if (!("kvStream" in entry)) await writer.add(entry, line);
    else if (!onlyCalls) await streams.add(entry, line);
  };
  const writers = { writer, streams };
  const progress = new TransferProgress(!isDry || !process.stdout.isTTY);
  const size = sizeOfFile(name);
  const pass = new Pass(input, options, layout);
  const printNotes = (): void => {
    for (const each of [pass.reader, jobs, keys, streams, pass.objects])
      for (const note of each?.notes() ?? []) options.note(note);
  };
  const indexesIn = ({ boundaries }: Pass): ExportedIndex[] =>
    onlyCalls || flags["skip-indexes"]
      ? []
      : boundaries.indexes.map((each) => ({ ...each, prefix: options.names.prefix + each.prefix }));
  /** The steps that need the whole input. */
  const accept = async (read: Pass): Promise<void> => {
    if (store === null || onlyCalls) return;
    read.requireFit();
    await prepareIndexes(store, indexesIn(read));
  };
  if (!isDry && size !== null) {
    const check = new Pass(input, { ...options, note() {}, noteUndecoded() {} }, layout);
    const text = (): string =>
      `checking ${progressText(check.recordCount, check.source.bytesRead, size)}`;
    try {
      await check.read(async (put) => {
        await checkKey(put);
        progress.show(text);
      });
      await accept(check);
    } catch (error) {
      progress.end();
      throw unstarted(error, shown, "nothing was imported");
    }
  }
  const keep = cleanOnSignal(() => {
    progress.end();
    printNotes();
    if (!isDry) printStderr(`kv: stopped; ${howToGoOn(writers)}`);
  });
  /** A document is checked as a whole before its first key is stored. */
  const checked: (Exported | StreamPart)[] = [];
  try {
    await pass.read(async (put, line) => {
      if (!isDry) pass.requireFit();
      if (size === null) await checkKey(put);
      if (line === null) checked.push(put);
      else await add(put, line);
      progress.show(() => progressText(writer.count, pass.source.bytesRead, size ?? 0));
    });
    if (size === null) await accept(pass);
    for (const put of checked) {
      await add(put, null);
      progress.show(() => progressText(writer.count, writer.count, checked.length));
    }
    await streams.finish();
    await keys?.flush();
    // A job or a message of the input may have caused the newer values.
    requireEqualValues(keys, streams.differing);
    if (store !== null) await buildStrictIndexes(store, indexesIn(pass));
    await writer.flush();
    await repeats?.storeReceiptsOfCalls();
    await writer.finish();
    requireEqualValues(keys);
  } catch (error) {
    progress.end();
    const explanation = isDry
      ? unstarted(error, shown, "nothing was stored")
      : await explained(error, { shown, ...writers, keys, jobs });
    // The notes concern the keys that are stored too.
    if (writer.count > 0 || keys?.differing || streams.differing) printNotes();
    throw explanation;
  }
  keep();
  progress.end();
  printNotes();
  const { renames, misfit } = pass;
  if (misfit !== null) options.note(`warning: an import would fail: ${misfit}`);
  for (const note of renames.notes()) options.note(note);
  if (renames.unused.length > 0 && options.names.prefix !== "")
    options.note("the names in --rename-queue must include the text of --prefix");
  if (pass.recordCount === 0) options.note(`${shown} has no keys from line ${options.fromLine} on`);
  const summary = keysAndStreams(writer.count, streams.count);
  if (isDry) printStderr(`(${summary}; nothing was stored)`);
  else await write(process.stdout, `imported ${summary}\n`);
  if (isUndecoded)
    printStderr(`kv: nothing was decoded; if ${shown} is a dump, import it with --format dump`);
  process.exit(exitCodes.done);
}

function requireEqualValues(keys: BatchWriter | null, differingStreams = 0): void {
  if (keys === null || keys.differing + differingStreams === 0) return;
  const kept = withVerb(keys.differing, differingStreams);
  const what = differingStreams === 0 ? "keys" : "keys and streams";
  throw new StartError(
    `${kept} not imported; import again with --replace to overwrite existing ${what}, or with --if-absent to keep them`,
    exitCodes.refused,
  );
}

/** Null if the input cannot be read twice. On some systems, all readers of `/dev/stdin` share one position. */
function sizeOfFile(name: string): number | null {
  if (name === standardInputName || /^\/dev\/(?:stdin|fd\/)/.test(name)) return null;
  const found = statSync(name, { throwIfNoEntry: false });
  return found?.isFile() ? found.size : null;
}

/** A dry run needs no cluster, so a failure is only a note. */
async function layoutForDryRun({ endpoints, keyspace }: DataTarget): Promise<ShardLayout | null> {
  if (keyspace === nameOfDefault) return null;
  try {
    return (await requireKeyspace(endpoints, { keyspace, timeoutMs: 5_000 })).store.layout;
  } catch (error) {
    printStderr(
      `kv: queues and objects are not checked against the shards of ${keyspace}: ${(error as Error).message}`,
    );
    return null;
  }
}

/** Opens the file when the first byte is needed, so that an error is not thrown before. */
async function* bytesOf(name: string): AsyncGenerator<Uint8Array> {
  yield* name === standardInputName ? process.stdin : createReadStream(name);
}

function recordOptions(flags: ImportFlags, name: string, onUndecoded: () => void): RecordOptions {
  const { format } = flags;
  if (format !== undefined && !["json", "csv", "dump", "plain-json"].includes(format)) {
    throw new UsageError(
      `--format "${format}" is not json or csv, or dump for the JSON of another store`,
    );
  }
  const separator = flags.separator?.replace(/^(?:tab|\\t)$/, "\t");
  const fromLine = flags["from-line"] ?? "1";
  if (!/^[1-9]\d{0,14}$/.test(fromLine)) {
    throw new UsageError(`--from-line ${fromLine} is not a line number; the first line is 1`);
  }
  return {
    names: {
      key: flags.key,
      value: flags.value,
      prefix: flags.prefix ?? "",
    },
    format,
    separator,
    fromLine: Number(fromLine),
    formatOfName: formatOf(name),
    wallMs: Date.now,
    columns: flags.columns?.split(",").map((column) => column.trim()),
    note: (what) => printStderr(`kv: ${what}`),
    noteUndecoded(why) {
      printStderr(`kv: ${why}`);
      onUndecoded();
    },
  };
}

/** Undefined if the name does not tell the format. */
function formatOf(name: string): string | undefined {
  if (/\.(?:json|ndjson|jsonl)$/i.test(name)) return "json";
  return /\.(?:csv|tsv)$/i.test(name) ? "csv" : undefined;
}

function encodingOf(flags: ImportFlags): string | undefined {
  const encoding = flags.encoding;
  try {
    return encoding === undefined ? undefined : new TextDecoder(encoding).encoding;
  } catch {
    const examples = "use a name such as utf-8, utf-16le, windows-1252 or shift_jis";
    throw new UsageError(`--encoding "${encoding}" is not known; ${examples}`);
  }
}

function progressText(count: number, done: number, all: number): string {
  const share = all === 0 ? "" : `, ${Math.floor((100 * done) / all)} %`;
  return `${counted(count, "key", "keys")}${share} …`;
}

/** Prints the entries instead of storing them. */
class Printer implements Batches {
  count = 0;
  readonly line = null;

  async add(entry: Exported): Promise<void> {
    this.count++;
    if (!(await write(process.stdout, lineOf(entry)))) process.exit();
  }

  async flush(): Promise<void> {}
}

/** Prints the lines of streams instead of storing them. */
class StreamPrinter {
  count = 0;
  readonly differing = 0;
  readonly line = null;

  async add(part: StreamPart): Promise<void> {
    if ("first" in part) this.count++;
    if (!(await write(process.stdout, `${jsonLine(part)}\n`))) process.exit();
  }

  async finish(): Promise<void> {}

  notes(): string[] {
    return [];
  }
}

interface Writers {
  readonly writer: PendingCallWriter;
  readonly streams: Pick<StreamWriter, "count" | "line">;
}

function withVerb(keys: number, streams: number): string {
  if (streams === 0) return counted(keys, "key was", "keys were");
  return keys === 0
    ? counted(streams, "stream was", "streams were")
    : `${keysAndStreams(keys, streams)} were`;
}

function howToGoOn({ writer, streams }: Writers, first = ""): string {
  const { count, hasOnlyCallsLeft } = writer;
  // A stream is continued from its first line.
  const line =
    streams.line === null ? writer.line : Math.min(streams.line, writer.line ?? Infinity);
  const done = `${withVerb(count, streams.count)} imported`;
  if (hasOnlyCallsLeft) return `${done}; ${first}continue with --only-calls`;
  return `${done}; ${first}${line === null ? "import again" : `continue with --from-line ${line}`}`;
}

/** The advice for errors that the user must correct before an import can continue. */
const firstSteps: Partial<Record<Failure["code"], string>> = {
  bad_request: "correct the input, and ",
  key_too_long: "correct the input, and ",
  too_large: "correct the input, and ",
  duplicate: "correct one of the two values, or delete the index, and ",
  forbidden: "use a token with this right, and ",
  no_space: "make room, and ",
};

const refused = ({ message, failure }: StoreRefused, writers: Writers): StartError =>
  new StartError(
    `${message}; ${howToGoOn(writers, firstSteps[failure.code])}`,
    exitCodeOf(failure),
  );

/** The error for the user if the import cannot continue at a line. `result` says what was stored. */
function unstarted(error: unknown, shown: string, result: string): unknown {
  if (error instanceof StoreRefused)
    return new StartError(`${error.message}; ${result}`, exitCodeOf(error.failure));
  const { code, syscall } = error as NodeJS.ErrnoException;
  if (typeof code === "string" && syscall !== undefined) {
    return new UsageError(`${shown} cannot be read (${code}); give a readable file`);
  }
  if (!(error instanceof InputProblem)) return error;
  const place = error.line === null ? shown : `${shown}: line ${error.line}`;
  return new UsageError(`${place} ${error.message}; ${result}`);
}

interface Stopped extends Writers {
  readonly shown: string;
  readonly keys: BatchWriter | null;
  readonly jobs: JobWriter | null;
}

/** Stores the keys before a wrong line, but no jobs, and returns the error for the user. */
async function explained(error: unknown, stopped: Stopped): Promise<unknown> {
  const { shown, writer, streams, keys, jobs } = stopped;
  if (error instanceof StoreRefused) return refused(error, stopped);
  if (!(error instanceof InputProblem) || error.line === null) {
    const some = `${withVerb(writer.count, streams.count)} imported, but no jobs or messages`;
    const result = writer.count + streams.count === 0 ? "nothing was imported" : some;
    return unstarted(
      error,
      shown,
      streams.line === null ? result : `${some}; a stream may be incomplete`,
    );
  }
  try {
    await keys?.flush();
  } catch (other) {
    return other instanceof StoreRefused ? refused(other, stopped) : other;
  }
  const before = counted(writer.count, "key before it was", "keys before it were");
  const unstored = Math.min(jobs?.firstHeldLine ?? error.line, streams.line ?? error.line);
  const next = writer.firstLineFor(unstored) ?? error.line;
  return unstarted(error, shown, `${before} imported; continue with --from-line ${next}`);
}
