/**
 * `kv import`: stores the keys of a file. Everything is a stream, so memory does not grow with the file:
 *
 *   bytes ──text-source──> text ──json-records or csv-records──> records ──entry-reader──> keys ──batches──> cluster
 *
 * Without shards, a batch is one transaction, so it is stored as a whole or not at all. Wrong input ends the import after the
 * keys before it are stored, and the message says how to continue. To import a line twice changes nothing.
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
import { BatchWriter, StoreRefused, type Batches } from "./batches.ts";
import { csvRecords, withStart } from "./csv-records.ts";
import { isSqlite } from "./deno-file.ts";
import { runDenoImport } from "./deno-import.ts";
import { withDumpDetected, withDumpReported } from "./dump-detection.ts";
import { mayBeDump } from "./dumps.ts";
import { EntryReader } from "./entry-reader.ts";
import { InputProblem, lineOf, type EntryNames, type Exported } from "./entry.ts";
import { JobWriter } from "./jobs.ts";
import { jsonRecords, type InputRecord } from "./json-records.ts";
import type { DataTarget } from "../../node/config/endpoints.ts";
import { patientStore } from "./patient-store.ts";
import { PendingCallWriter } from "./pending-calls.ts";
import { TransferProgress } from "../remote/transfer-progress.ts";
import { TextSource } from "./text-source.ts";
import { requireKeyspace } from "../remote/keyspace-store.ts";
import { QueueRenames } from "./queue-renames.ts";
import { UnfitObjects } from "./unfit-objects.ts";
import { UnfitQueueFilter } from "./unfit-queues.ts";
import { importFlags, type ImportFlags } from "./import-command.ts";

export interface RecordOptions {
  readonly names: EntryNames;
  /** The value of `--format`. */
  readonly format: string | undefined;
  /** The format that the name of the file tells. It does not say whether JSON is a dump. */
  readonly formatOfName?: string | undefined;
  readonly separator: string | undefined;
  readonly columns: readonly string[] | undefined;
  readonly fromLine: number;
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
  if (source.guess !== null) options.note(source.guess);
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
  let isUndecoded = false;
  const options = recordOptions(flags, name, () => (isUndecoded = true));
  const source = new TextSource(bytesOf(name), encodingOf(flags));
  const renames = new QueueRenames(flags["rename-queue"]?.split("\0") ?? [], flags.prefix);
  const store = isDry ? null : (await patientStore(target)).store;
  const layout = store === null ? await layoutForDryRun(target) : store.layout;
  const objects = new UnfitObjects(layout);
  const ifAbsent = flags["if-absent"] === true;
  if (isDry && ifAbsent)
    options.note(
      "--dry-run reads no stored keys, so it also prints keys that --if-absent would skip",
    );
  const keys = store && new BatchWriter(store, layout, { ifAbsent });
  const batches = store && keys ? new JobWriter(store, keys, Date.now) : new Printer();
  const calls = new PendingCallWriter(batches, flags["only-calls"] === true);
  const writer = new UnfitQueueFilter(calls, layout, { isDry, renames });
  const progress = new TransferProgress(!isDry || !process.stdout.isTTY);
  const size = isStandard ? 0 : (statSync(name, { throwIfNoEntry: false })?.size ?? 0);
  const reader = new EntryReader({ ...options, holdsDates: flags["hold-dates"] === true });
  const printNotes = (): void => {
    for (const note of [
      ...reader.notes({ ifAbsent }),
      ...batches.notes(),
      ...(keys?.notes() ?? []),
      ...objects.notes(),
      ...writer.notes(),
    ])
      printStderr(`kv: ${note}`);
  };
  const keep = cleanOnSignal(() => {
    progress.end();
    printNotes();
    if (!isDry) printStderr(`kv: stopped; ${howToGoOn(writer)}`);
  });
  /** A document is checked as a whole before its first key is stored. */
  const checked: Exported[] = [];
  let isEmpty = true;
  try {
    for await (const record of recordsOf(source, options)) {
      isEmpty = false;
      const entry = reader.read(record);
      const { firstLine } = record;
      if (entry === null) continue;
      const put = renames.row(entry);
      objects.add(put);
      if (firstLine === null) checked.push(put);
      else await writer.add(put, firstLine);
      progress.show(() => progressText(writer.count, source.bytesRead, size));
    }
    for (const put of checked) {
      await writer.add(put, null);
      progress.show(() => progressText(writer.count, writer.count, checked.length));
    }
    await writer.finish();
  } catch (error) {
    progress.end();
    const explanation = await explained(error, { shown, writer, isDry });
    // The notes concern the keys that are stored too.
    if (writer.count > 0) printNotes();
    throw explanation;
  }
  keep();
  progress.end();
  printNotes();
  for (const note of renames.notes()) options.note(note);
  if (renames.unused.length > 0 && options.names.prefix !== "")
    options.note("the names in --rename-queue must include the text of --prefix");
  if (isEmpty) printStderr(`kv: ${shown} has no keys from line ${options.fromLine} on`);
  const summary = counted(writer.count, "key", "keys");
  if (isDry) printStderr(`(${summary}; nothing was stored)`);
  else await write(process.stdout, `imported ${summary}\n`);
  if (isUndecoded)
    printStderr(`kv: nothing was decoded; if ${shown} is a dump, import it with --format dump`);
  if (writer.problem !== null) throw new UsageError(writer.problem);
  process.exit(exitCodes.done);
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
  if (separator?.length === 0) throw new UsageError("--separator is empty; use a character or tab");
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

  notes(): string[] {
    return [];
  }
}

function howToGoOn({ count, line, hasOnlyCallsLeft }: UnfitQueueFilter, first = ""): string {
  const done = `${counted(count, "key was", "keys were")} imported`;
  if (hasOnlyCallsLeft) return `${done}; ${first}continue with --only-calls`;
  return `${done}; ${first}${line === null ? "import again" : `continue with --from-line ${line}`}`;
}

/** The advice for errors that the user must correct before an import can continue. */
const firstSteps: Partial<Record<Failure["code"], string>> = {
  bad_request: "correct the input, and ",
  key_too_long: "correct the input, and ",
  too_large: "correct the input, and ",
  forbidden: "use a token with this right, and ",
  no_space: "make room, and ",
};

const refused = ({ message, failure }: StoreRefused, writer: UnfitQueueFilter): StartError =>
  new StartError(`${message}; ${howToGoOn(writer, firstSteps[failure.code])}`, exitCodeOf(failure));

/** Stores the keys before wrong input, and returns the error for the user. */
async function explained(
  error: unknown,
  { shown, writer, isDry }: { shown: string; writer: UnfitQueueFilter; isDry: boolean },
): Promise<unknown> {
  if (error instanceof StoreRefused) return refused(error, writer);
  const { code, syscall } = error as NodeJS.ErrnoException;
  if (typeof code === "string" && syscall !== undefined) {
    return new UsageError(`${shown} cannot be read (${code}); give a readable file`);
  }
  if (!(error instanceof InputProblem)) return error;
  try {
    await writer.flush();
  } catch (other) {
    return other instanceof StoreRefused ? refused(other, writer) : other;
  }
  const { line, message } = error;
  if (line === null) return new UsageError(`${shown} ${message}; nothing was imported`);
  const where = `${shown}: line ${line} ${message}`;
  if (isDry) return new UsageError(`${where}; nothing was stored`);
  const before = counted(writer.count, "key before it was", "keys before it were");
  const next = writer.firstLineFor(line) ?? line;
  return new UsageError(`${where}; ${before} imported; continue with --from-line ${next}`);
}
