/**
 * Stores the streams of an import with their offsets. Each append demands the offset before it, so no append is stored twice, and
 * none follows a message of another writer.
 *
 * If the name has a stream, an earlier import may have stored it. Two clusters can give different streams the same offsets, so the
 * settings and all kept appends are compared. An equal beginning is continued. Any other stream stays as it is, and is reported.
 *
 * An open output is skipped if its job will be skipped (`jobs.ts`), because nothing would end it.
 */

import { Buffer } from "node:buffer";
import { sendOperation } from "../../server/api/operations/sending.ts";
import { sendTransaction } from "../../server/domains/keys/transaction.ts";
import {
  listAppends,
  type ListedAppend,
  type ListedStream,
} from "../../server/domains/streams/routes/listing.ts";
import { areEqualBytes } from "../../server/state/commands/row.ts";
import { offsetOfText } from "../../server/domains/streams/state/stream.ts";
import { operationsMax } from "../../server/state/commands/transaction.ts";
import { jobOfOwner } from "../../server/domains/streams/state/stream-owner.ts";
import { mediaTypeOf } from "../../server/domains/streams/state/stream-rows.ts";
import type { CommandStore } from "../../server/store/command-store.ts";
import { conflict } from "../../server/store/failure.ts";
import { counted } from "../../server/store/format/counted.ts";
import { valueOfJson } from "../../server/store/format/json-row.ts";
import { renderKey } from "../../server/store/format/terminal-text.ts";
import { batchBytesMax, StoreRefused, type Existing } from "./batches.ts";
import { listed, listedMax } from "./entry.ts";
import {
  appendJson,
  haveOneStart,
  type StreamAppend,
  type StreamEnd,
  type StreamPart,
  type StreamStart,
} from "./stream-lines.ts";
import type { TargetQueues } from "./target-queues.ts";

interface StreamWriterOptions {
  readonly existing: Existing;
  readonly holdsDates: boolean;
  readonly target: Pick<TargetQueues, "knows">;
  readonly wallMs: () => number;
}

interface Current {
  readonly start: StreamStart;
  /** The stream that the name had. Null if the import creates it. */
  readonly found: ListedStream | null;
  /** The next appends of `found`. */
  known: ListedAppend[];
  /** The operations that are not sent yet. */
  batch: { readonly operations: object[]; bytes: number; offset: string };
}

const emptyBatch = (): Current["batch"] => ({ operations: [], bytes: 0, offset: "" });
const msText = (ms: number | undefined): string | undefined =>
  ms === undefined ? undefined : `${ms}ms`;

export class StreamWriter {
  /** The number of streams that are stored. */
  count = 0;
  /** The number of names that have another stream. */
  differing = 0;
  /** The first line of the stream that is not stored yet. */
  line: number | null = null;
  readonly #store: Pick<CommandStore, "send">;
  readonly #options: StreamWriterOptions;
  readonly #differingNames: string[] = [];
  readonly #counts = { expired: 0, skipped: 0, outputs: 0 };
  /** Null while the lines of a stream are skipped. */
  #current: Current | null = null;

  constructor(store: Pick<CommandStore, "send">, options: StreamWriterOptions) {
    this.#store = store;
    this.#options = options;
  }

  /** Takes the lines of a `StreamReader`. Throws a `StoreRefused`. */
  async add(part: StreamPart, line: number | null): Promise<void> {
    if ("first" in part) {
      this.line = line;
      return this.#begin(part);
    }
    const current = this.#current;
    if (current !== null)
      await ("last" in part ? this.#end(current, part) : this.#append(current, part));
    if ("last" in part) this.line = null;
  }

  /** Stores a stream that lacks its last line. Throws a `StoreRefused`. */
  async finish(): Promise<void> {
    if (this.#current !== null) await this.#send(this.#current);
    if (this.#current !== null) this.count++;
    [this.#current, this.line] = [null, null];
  }

  notes(): string[] {
    const { expired, skipped, outputs } = this.#counts;
    const names = listed(this.#differingNames) + (this.differing > listedMax ? ", …" : "");
    return [
      expired &&
        `${counted(expired, "stream is past its date and was", "streams are past their dates and were")} skipped`,
      skipped &&
        `${counted(skipped, "stream exists already, and was", "streams exist already, and were")} not imported`,
      outputs &&
        counted(outputs, "output was skipped with its job", "outputs were skipped with their jobs"),
      this.differing &&
        `${counted(this.differing, "stream exists", "streams exist")} with other content: ${names}`,
    ].filter((note) => typeof note === "string");
  }

  async #begin(given: StreamStart): Promise<void> {
    const { holdsDates, wallMs, existing, target } = this.#options;
    const { expiresInMs } = given;
    const isHeld = holdsDates && given.expiresAtMs !== undefined && expiresInMs !== undefined;
    const start = isHeld ? { ...given, expiresAtMs: wallMs() + expiresInMs } : given;
    this.#current = null;
    if (this.#hasExpired(start)) return void this.#counts.expired++;
    const job = start.awaitsJob === true ? jobOfOwner(start.owner) : null;
    if (job !== null && (await target.knows(job))) return void this.#counts.outputs++;
    const { kvStream: stream, first } = start;
    const page = existing === "replace" ? null : await this.#appendsAfter(stream, first);
    const found = page?.stream ?? null;
    const current = { start, found, known: page?.appends ?? [], batch: emptyBatch() };
    if (found !== null && !mayBeCopy(found, start, isHeld)) return this.#leave(stream);
    this.#current = current;
    if (found !== null) return;
    if (existing === "replace") await this.#push(current, { op: "deleteStream", stream }, first);
    const { contentType, ttlMs, expiresAtMs: expiresAt, keepMs, owner } = start;
    const settings = { contentType, ttl: msText(ttlMs), expiresAt, keep: msText(keepMs), owner };
    await this.#push(current, { op: "createStream", stream, offset: first, ...settings }, first);
  }

  #hasExpired({ expiresAtMs = Infinity, ttlMs }: StreamStart): boolean {
    return ttlMs === 0 || expiresAtMs <= this.#options.wallMs();
  }

  async #append(current: Current, append: StreamAppend): Promise<void> {
    const { found, start } = current;
    if (found !== null && append.after < found.offset) {
      if (!(await this.#isStored(current, found, append))) this.#leave(append.kvStream);
    } else if (found?.closed === true) this.#leave(append.kvStream);
    else await this.#push(current, appendJson(append, start), append.offset);
  }

  async #isStored(current: Current, found: ListedStream, append: StreamAppend): Promise<boolean> {
    if (current.known.length === 0)
      current.known = (await this.#appendsAfter(append.kvStream, append.after)).appends;
    const [next] = current.known;
    if (next?.after !== append.after)
      return found.keepMs !== undefined && append.offset <= (next?.after ?? found.offset);
    current.known.shift();
    return next.offset === append.offset && areEqualBytes(valueOfJson(next), valueOfJson(append));
  }

  /** A program may have continued or closed a stream that was open at the export. */
  async #end(current: Current, { kvStream: stream, last, closed }: StreamEnd): Promise<void> {
    const { found, start } = current;
    if (closed && found !== null && found.offset > last) return this.#leave(stream);
    if (closed && found?.closed !== true) {
      const { contentType } = start;
      const closing = { op: "appendStream", stream, contentType, after: last, close: true };
      await this.#push(current, closing, last);
    }
    await this.finish();
  }

  #leave(name: string): void {
    this.#current = null;
    if (this.#options.existing === "skip") this.#counts.skipped++;
    else if (this.differing++ < listedMax) this.#differingNames.push(name);
  }

  async #appendsAfter(name: string, offset: string) {
    const after = offsetOfText(offset) ?? undefined;
    const sent = await sendOperation(this.#store, listAppends, { name, after });
    if (!sent.ok) throw new StoreRefused(sent);
    return sent.answer;
  }

  /** `offset` is the last offset of the stream after the operation. */
  async #push(current: Current, operation: object, offset: string): Promise<void> {
    const bytes = Buffer.byteLength(JSON.stringify(operation));
    const { operations, bytes: before } = current.batch;
    if (operations.length === operationsMax || before + bytes > batchBytesMax)
      await this.#send(current);
    current.batch.operations.push(operation);
    current.batch.bytes += bytes;
    current.batch.offset = offset;
  }

  async #send(current: Current): Promise<void> {
    const { start, batch } = current;
    if (batch.operations.length === 0 || this.#current !== current) return;
    current.batch = emptyBatch();
    const sent = await sendTransaction(this.#store, { then: batch.operations });
    if (!sent.ok && sent.code === "not_found" && this.#hasExpired(start)) {
      this.#current = null;
      return void this.#counts.expired++;
    }
    if (!sent.ok) throw new StoreRefused(sent);
    // `createStream` keeps a stream with equal settings that was created meanwhile.
    if (sent.answer.results.at(-1)?.["offset"] !== batch.offset)
      throw new StoreRefused(
        conflict(`another writer has the stream ${renderKey(start.kvStream)}`),
      );
  }
}

/** A held date differs in each import. */
const mayBeCopy = (found: ListedStream, start: StreamStart, isHeld: boolean): boolean =>
  haveOneStart(found.offset, start.first) &&
  found.offset >= start.first &&
  mediaTypeOf(found.contentType) === mediaTypeOf(start.contentType) &&
  found.ttlMs === start.ttlMs &&
  found.keepMs === start.keepMs &&
  found.owner === start.owner &&
  (isHeld ? found.expiresAtMs !== undefined : found.expiresAtMs === start.expiresAtMs);
