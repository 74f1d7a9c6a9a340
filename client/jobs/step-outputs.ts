/**
 * The streams that a step writes while it runs. A closed output is always the whole output of a stored step:
 *
 *   the step runs                   `job.output` empties the stream, and readers learn of the restart
 *   it returns                      its writes are awaited, and its commit closes the stream
 *   it throws, or has a conflict    the stream stays open for the next run
 *   a write finds no space          the step runs again later, and keeps its attempt
 *   it fails for good               the stream is deleted, so readers get an error, and neither wait nor keep half of an output
 *   its job ends meanwhile          the nodes delete the stream (`server/domains/jobs/state/job-outputs.ts`)
 *   another program ends it         the step fails for good, because its next run would undo that close or deletion
 *
 * Each request is conditional on the token of the job, so a lost worker changes nothing. Each write also names the last offset, so
 * it can be repeated after an outage.
 */

import { partsOfCommit, type StreamOperation, type Transaction } from "../keys/transaction.ts";
import type { MessageEncoder } from "../streams/message-form.ts";
import { fetchPage } from "../streams/stream-pages.ts";
import type { Stream, StreamParts } from "../streams/stream.ts";
import { base64Of, bytesOf } from "../values/bytes.ts";
import { badArgument, isOutage, KvError } from "../values/error.ts";
import { shardHash } from "../wire/shard-key.ts";
import { partsOfOutput } from "./added-output.ts";
import type { JobCustody } from "./job-custody.ts";
import type { Patience } from "./outages.ts";

/** The result of `job.output`. */
export interface JobOutput<T> {
  /**
   * Appends a message, and resolves when it is stored. Messages that are written meanwhile share the next request. A rejection
   * also fails the step, so a program need not await it.
   */
  write(message: T): PromiseLike<void>;
  /** Waits for the writes, and resolves to the part of the step's transaction that closes the stream. The step adds that part if it is missing. */
  closing(): Promise<Transaction<["appendStream"], [], false>>;
}

interface OutputTerms {
  readonly custody: JobCustody;
  readonly patience: Patience;
  readonly step: string;
  /** Gets an error that can no longer fail the step. */
  readonly onError: (error: unknown) => void;
  /** Throws if the running code may not write for the step. */
  readonly checkWriter: () => void;
}

/** The messages of one request. */
interface Batch {
  readonly messages: Uint8Array[];
  bytes: number;
  readonly stored: Promise<void>;
}

/** A larger message has a request of its own. */
const batchBytesMax = 256 << 10;
/** The nodes take an owner of at most 255 characters. */
const ownerLengthMax = 255;

const nothing = (): void => {};
const wrongUse = (detail: string, field: string): KvError =>
  badArgument(detail, field, { outcome: "not_applied" });

function handled<V>(promise: Promise<V>): Promise<V> {
  promise.catch(nothing);
  return promise;
}

/** True if another program has closed, deleted or taken an output. */
const isTaken = (error: unknown): boolean =>
  (KvError.is(error, "conflict") || KvError.is(error, "not_found")) &&
  /\b(?:close|owner|stream)$/.test(error.field ?? "");

/** The nodes add the queue and the id of the job. */
function ownerOf({ step }: OutputTerms): string {
  const owner = encodeURIComponent(step);
  if (owner.length <= ownerLengthMax) return owner;
  const hashes = ["a", "b", "c", "d"].map((salt) => shardHash(salt + owner).toString(36));
  return [owner.slice(0, 200), ...hashes].join(" ");
}

/** Resolves to the offset after the operation. */
async function commitHeld(custody: JobCustody, token: string, operation: StreamOperation) {
  const { results, succeeded } = await custody.whenHeld(token).do(operation).commit();
  if (succeeded) return results[0].offset ?? "";
  custody.renewNow();
  const detail =
    "this client no longer has the job, because it was cancelled, its lease has ended, or it was deleted";
  throw new KvError("conflict", detail, { outcome: "not_applied" });
}

/** One stream in one run of a step. */
class Output<T> implements JobOutput<T> {
  readonly stream: StreamParts<T>;
  readonly restarted: Promise<void>;
  /** The last request. It rejects if an earlier one has, so no message follows a gap. */
  last: Promise<void>;
  /** `closing`: no write may follow. `over`: the function of the step has returned. `failed`: no request may begin. */
  phase: "open" | "closing" | "over" | "failed" = "open";
  readonly #terms: OutputTerms;
  readonly #encoder: MessageEncoder<T>;
  #offset = "";
  /** Null unless a batch waits for the request before it. */
  #waiting: Batch | null = null;

  constructor(stream: StreamParts<T>, terms: OutputTerms) {
    const { custody, patience } = terms;
    const restart = { op: "restartStream", ...stream.fields, owner: ownerOf(terms) } as const;
    this.stream = stream;
    this.#terms = terms;
    this.#encoder = stream.form.encoder();
    this.last = this.restarted = custody
      .whileHeld(patience, (token) => commitHeld(custody, token, restart))
      .then((offset) => void (this.#offset = offset));
  }

  /** It never throws, because a listener of events may call it. */
  write(message: T): Promise<void> {
    try {
      if (this.phase !== "open")
        throw wrongUse("the output has ended; write before `closing` and the step's end", "output");
      this.#terms.checkWriter();
      return this.#add(this.#encoder.encode(message));
    } catch (error) {
      if (this.phase === "over") this.#terms.onError(error);
      this.#waiting = null;
      this.last = handled(this.last.then(() => Promise.reject(error)));
      return this.last;
    }
  }

  #add(message: Uint8Array): Promise<void> {
    if (message.length === 0) return this.last;
    if (this.#waiting === null || this.#waiting.bytes + message.length > batchBytesMax) {
      const stored = handled(this.last.then(() => this.#store(batch)));
      const batch: Batch = { messages: [], bytes: 0, stored };
      this.#waiting = batch;
      this.last = stored;
    }
    this.#waiting.messages.push(message);
    this.#waiting.bytes += message.length + 1;
    return this.#waiting.stored;
  }

  async #store(batch: Batch): Promise<void> {
    if (this.#waiting === batch) this.#waiting = null;
    if (this.phase === "failed") throw wrongUse("the run of the step has failed", "output");
    const { custody, patience } = this.#terms;
    const [after, value] = [this.#offset, this.stream.form.valueOf(batch.messages)];
    const append = { op: "appendStream", ...this.stream.fields, value, after } as const;
    let isInDoubt = false;
    this.#offset = await custody.whileHeld(patience, async (token) => {
      try {
        return await commitHeld(custody, token, append);
      } catch (error) {
        isInDoubt ||= isOutage(error);
        if (!isInDoubt || !KvError.is(error, "conflict") || !error.field?.endsWith("after"))
          throw error;
        // An earlier try has stored the batch, unless another program writes to the stream.
        const page = await fetchPage(this.stream, { offset: after });
        if (base64Of(page.bytes) === base64Of(bytesOf(value))) return page.offset;
        throw error;
      }
    });
  }

  /** Waits for the writes. Rejects if they end within a character. */
  async written(): Promise<void> {
    await this.last;
    this.#encoder.end();
  }

  async closing(): Promise<Transaction<["appendStream"], [], false>> {
    if (this.phase === "open") this.phase = "closing";
    await this.written();
    return this.stream.port.txn().do(this.close);
  }

  get close(): StreamOperation & { readonly op: "appendStream" } {
    return { op: "appendStream", ...this.stream.fields, close: true, after: this.#offset };
  }
}

export class StepOutputs {
  /** Null unless the nodes had no space for an output in the last run of the step. */
  shortage: KvError | null = null;
  readonly #terms: OutputTerms;
  /** The outputs of the present or the last run, by name. */
  #present = new Map<string, Output<unknown>>();
  #isRunning = false;
  /** The streams that any run has restarted. */
  readonly #owned = new Set<string>();
  #hasLostOne = false;

  constructor(terms: OutputTerms) {
    this.#terms = terms;
  }

  /** Whether the function of the step runs. */
  get isRunning(): boolean {
    return this.#isRunning;
  }

  /** The value of a failed attempt, by which a later run of the job knows the outputs. */
  get json(): string | undefined {
    return this.#owned.size === 0 ? undefined : JSON.stringify({ outputs: [...this.#owned] });
  }

  /** Takes a result of `json`. */
  recall(json = "{}"): void {
    const { outputs = [] } = JSON.parse(json) as { readonly outputs?: readonly string[] };
    for (const stream of outputs) this.#owned.add(stream);
  }

  /** True if the step, which has failed with `error`, must not run again. */
  areEnded(error: unknown): boolean {
    const isOfCommit = this.#present.size > 0 && KvError.is(error, "not_found") && isTaken(error);
    return this.#hasLostOne || isOfCommit;
  }

  async open<T>(stream: Stream<T>): Promise<JobOutput<T>> {
    const parts = partsOfOutput<T>(stream, this.#terms.custody.port.txn(), "stream");
    if (!this.#isRunning) throw wrongUse("the step has ended; await its work", "job");
    if (this.#present.has(parts.name))
      throw wrongUse("the step already has this output; call `output` once, and keep it", "stream");
    const output = new Output(parts, this.#terms);
    this.#present.set(parts.name, output);
    await output.restarted;
    this.#owned.add(parts.name);
    return output;
  }

  /** Runs the function of the step, which resolves to null if it has to run again. Afterwards, no write is in flight. */
  async during<R>(run: () => Promise<R | null>): Promise<R | null> {
    const outputs = (this.#present = new Map<string, Output<unknown>>());
    let phase: "over" | "failed" = "failed";
    this.#isRunning = true;
    this.shortage = null;
    try {
      const done = await run();
      this.#isRunning = false;
      if (done === null) return null;
      for (const output of outputs.values()) output.phase = "over";
      for (const output of outputs.values()) await output.written();
      phase = "over";
      return done;
    } finally {
      this.#isRunning = false;
      for (const output of outputs.values()) output.phase = phase;
      for (const [stream, { last }] of outputs) {
        const error: unknown = await last.catch((rejection: unknown) => rejection);
        if (KvError.is(error, "no_space")) this.shortage = error;
        if (!isTaken(error)) continue;
        this.#hasLostOne = true;
        this.#owned.delete(stream);
      }
    }
  }

  /** Makes the commit of the step close the outputs of its last run, and delete those that only earlier runs had. */
  withEnds(txn: Transaction<[], [], false>): Transaction<[], [], false> {
    for (const stream of this.#owned) {
      const isEnded = txn[partsOfCommit].operations.some(
        (each) =>
          "stream" in each && each.stream === stream && (each.op === "deleteStream" || each.close),
      );
      if (isEnded) continue;
      const close = this.#present.get(stream)?.close;
      if (close === undefined) txn.do({ op: "deleteStream", stream });
      else txn.do(close);
    }
    return txn;
  }

  /** Deletes the outputs, because the step will not run again. A later ending of the job waits for that. It never rejects. */
  async discard(): Promise<void> {
    const { custody, patience } = this.#terms;
    for (const output of this.#present.values()) output.phase = "failed";
    const deletions = Array.from(this.#owned, (stream) => {
      const deletion = { op: "deleteStream", stream } as const;
      return custody.whileHeld(patience, (token) => commitHeld(custody, token, deletion));
    });
    await Promise.allSettled(deletions);
  }
}
