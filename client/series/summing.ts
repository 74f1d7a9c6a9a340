/**
 * Sums up the values of series, and sends them once in a second:
 *
 *   add ──► sums of this second ──► batches that wait ──► one request after the other
 *
 * A batch has an idempotency key. So it can be sent again after a lost answer, and its values count once. While no
 * node answers, batches wait. If there are too many, the oldest is dropped, with a warning.
 *
 * Each shard has its own batches, and gets them beside the others.
 *
 * When the client is closed or the program has nothing left to do, the rest is sent. No value is lost without a
 * warning, and the next `flush` rejects.
 */

import { bytesOf } from "../values/bytes.ts";
import { badArgument, errorWith, KvError } from "../values/error.ts";
import { shardOfKey } from "../wire/shard-key.ts";
import { afterQuietly, elapsedMs, thisMoment, type Moment } from "../values/time.ts";
import { CallEffect } from "../values/call-effect.ts";
import { daySendingMsMax, newIdempotencyKey } from "../requests/idempotency-key.ts";
import { jsonHeaders } from "../requests/request-parts.ts";
import type { RequestPort } from "../requests/port.ts";

const sendEveryMs = 1_000;
/** Maximum number of series in a request. */
const seriesMax = 1_000;
/** Maximum number of batches that wait for one shard: ten minutes with up to 1,000 series. */
const batchesMax = 660;
/** The time of the finest buckets. A sum has the values of one bucket, even if the event loop is blocked for longer. */
const bucketMs = 10_000;
/** At the end of the client or the program, no further try begins after this time. */
const partingMs = 2_000;

interface Sum {
  readonly name: string;
  readonly time: number;
  readonly isCount: boolean;
  count: number;
  min: number;
  max: number;
  sum: number;
  squares: number;
}

interface Batch {
  /** 0 if the keyspace has no shards, or the client does not know them yet. */
  readonly shard: number;
  readonly body: string;
  readonly idempotencyKey: string;
  readonly made: Moment;
}

export class Summing {
  readonly #port: RequestPort;
  #sums = new Map<string, Sum>();
  #batches: Batch[] = [];
  /** By shard. */
  readonly #sending = new Map<number, Promise<void>>();
  /** The number of batches that were made before the client knew the shards, and have been split. */
  #splits = 0;
  #hasTimer = false;
  /** The last warning. */
  #warned = "";
  /** The number of the bucket that the sums belong to. */
  #bucket = 0;
  /** The last loss of values, and the last one that `flush` has reported. */
  #loss: KvError | null = null;
  #reported: KvError | null = null;
  /** Whether the cluster may have any of the values that the next `flush` reports on. */
  #effect = new CallEffect();
  /** Prevents further tries of the request under way. */
  #tries = new AbortController();
  /** The last sending. Null until the client is closed or the program is at its end. */
  #parting: Promise<void> | null = null;

  readonly #atEnd: AtProgramEnd = {
    // Only once, because a program that counts its requests would never end.
    idle: () => void (this.#parting ??= this.#part()),
    exit: () =>
      this.#warnOnce(
        "kv: the program ends before values for series were sent; await `series.flush()` first",
      ),
  };

  constructor(port: RequestPort) {
    this.#port = port;
    port.closing.addEventListener("abort", () => void (this.#parting = this.#part()));
  }

  add(name: string, value: number, isCount: boolean): void {
    if (!Number.isFinite(value) || Math.abs(value) > valueMax) {
      throw badArgument(
        `the value ${value} is not a number from -${valueMax} to ${valueMax}`,
        "value",
      );
    }
    if (this.#port.closing.aborted) {
      checkName(name);
      return this.#lose("were dropped", new KvError("aborted", "the client is closed"));
    }
    const time = Date.now();
    const bucket = Math.floor(time / bucketMs);
    if (bucket !== this.#bucket) this.#close();
    this.#bucket = bucket;
    const key = isCount ? `*${name}` : name;
    const sum = this.#sums.get(key);
    if (sum !== undefined) {
      sum.count++;
      sum.min = Math.min(sum.min, value);
      sum.max = Math.max(sum.max, value);
      sum.sum += value;
      sum.squares += value * value;
      return;
    }
    checkName(name);
    const first = { count: 1, min: value, max: value, sum: value, squares: value * value };
    this.#sums.set(key, { name, time, isCount, ...first });
    if (this.#sums.size === seriesMax) this.#close();
    tellAtProgramEnd(this.#atEnd);
    this.#start();
  }

  /** Rejects if values have been lost since the last `flush`, or are still waiting. */
  async flush(): Promise<void> {
    const [reported, effect] = [this.#reported, this.#effect];
    const { closing } = this.#port;
    this.#close();
    try {
      if (!closing.aborted) await this.#send();
    } catch (error) {
      if (!closing.aborted) {
        // The values still wait, and the client sends them again.
        effect.mark();
        throw effect.errorFor(error);
      }
    }
    if (closing.aborted) await this.#parting;
    this.#reported = this.#loss;
    if (this.#batches.length === 0) this.#effect = new CallEffect();
    if (this.#loss !== null && this.#loss !== reported) throw effect.errorFor(this.#loss);
  }

  /** Sends the rest, for a short time. */
  async #part(): Promise<void> {
    this.#close();
    if (this.#batches.length === 0) return;
    const cancel = afterQuietly(partingMs, () => this.#tries.abort());
    try {
      if (this.#sending.size > 0) await Promise.allSettled(this.#sending.values());
      await this.#send();
    } catch (cause) {
      this.#batches = [];
      forgetAtProgramEnd(this.#atEnd);
      const late = new KvError("timeout", "no node has taken them", { outcome: "unknown", cause });
      this.#lose("were dropped", KvError.is(cause) && cause.code !== "aborted" ? cause : late);
    } finally {
      cancel();
      this.#tries = new AbortController();
    }
  }

  #lose(how: "were dropped" | "were refused", reason: KvError): void {
    const message = `values for series ${how}: ${reason.message}`;
    this.#loss = errorWith(reason, { message });
    this.#warnOnce(`kv: ${message}`);
  }

  #start(): void {
    if (this.#hasTimer) return;
    this.#hasTimer = true;
    afterQuietly(sendEveryMs, () => {
      this.#hasTimer = false;
      this.#close();
      void this.#send().catch(() => {
        // The batches wait for the next second.
        if (!this.#port.closing.aborted) this.#start();
      });
    });
  }

  /** Makes a batch of the sums. */
  #close(): void {
    if (this.#sums.size === 0) return;
    const values = [...this.#sums.values()].map(({ name, time, isCount, ...bucket }) => ({
      name,
      time,
      bucket,
      ...(isCount ? { count: true } : {}),
    }));
    this.#sums = new Map();
    for (const batch of this.#batchesOf(values, thisMoment())) {
      this.#batches.push(batch);
      const waiting = this.#batches.filter(({ shard }) => shard === batch.shard);
      if (waiting.length <= batchesMax) continue;
      this.#drop(waiting[0] as Batch, "no node takes them, and the client keeps only the newest");
    }
  }

  #batchesOf(values: readonly { readonly name: string }[], made: Moment): Batch[] {
    const layout = this.#port.layout();
    const byShard: object[][] = [];
    for (const value of values) {
      (byShard[layout === null ? 0 : shardOfKey(value.name, layout)] ??= []).push(value);
    }
    return byShard.flatMap((own, shard) => {
      const body = JSON.stringify({ values: own });
      return { shard, body, idempotencyKey: newIdempotencyKey(daySendingMsMax), made };
    });
  }

  #drop(batch: Batch, detail: string): void {
    this.#replace(batch);
    this.#lose("were dropped", new KvError("overloaded", detail, { outcome: "unknown" }));
  }

  #replace(batch: Batch, parts: readonly Batch[] = []): void {
    const at = this.#batches.indexOf(batch);
    if (at >= 0) this.#batches.splice(at, 1, ...parts);
  }

  /** A problem usually comes back every second, and is reported once. */
  #warnOnce(message: string): void {
    if (message !== this.#warned) this.#port.warn(message);
    this.#warned = message;
  }

  /** Sends all batches. For each shard, this ends at the first one that may be sent again, and then rejects. */
  async #send(): Promise<void> {
    const splits = this.#splits;
    const shards = new Set(this.#batches.map(({ shard }) => shard));
    const ends = await Promise.allSettled(Array.from(shards, (shard) => this.#sendInTurn(shard)));
    if (this.#splits !== splits) return this.#send();
    for (const end of ends) if (end.status === "rejected") throw end.reason;
    if (this.#sums.size + this.#batches.length === 0) forgetAtProgramEnd(this.#atEnd);
  }

  async #sendInTurn(shard: number): Promise<void> {
    while (this.#sending.has(shard)) await this.#sending.get(shard);
    const sending = this.#sendAll(shard).finally(() => this.#sending.delete(shard));
    this.#sending.set(shard, sending);
    await sending;
  }

  async #sendAll(shard: number): Promise<void> {
    const next = (): Batch | undefined => this.#batches.find((each) => each.shard === shard);
    for (let batch = next(); batch !== undefined; batch = next()) {
      const { body, idempotencyKey, made } = batch;
      if (elapsedMs(made) > daySendingMsMax) {
        this.#drop(batch, "no node has taken them for a day, and they might count twice now");
        continue;
      }
      const call = { method: "POST", path: "/v1/series", headers: jsonHeaders, body } as const;
      try {
        const how = { idempotencyKey, signal: this.#tries.signal };
        await this.#effect.of(
          this.#port.request({ ...call, isUncut: true, shardHint: shard }, how),
        );
        this.#replace(batch);
      } catch (error) {
        if (!isFinal(error)) throw error;
        const { values } = JSON.parse(body) as { values: Sum[] };
        const parts = error.code === "cross_shard" ? this.#batchesOf(values, made) : [];
        const isSplit = parts.some((part) => part.shard !== shard);
        if (isSplit) this.#splits++;
        else this.#lose("were refused", error);
        // If one shard has all values, it may have taken an earlier try. It knows that by the key.
        const keyed =
          parts.length === 1 ? parts.map((part) => ({ ...part, idempotencyKey })) : parts;
        this.#replace(batch, isSplit ? keyed : []);
      }
    }
  }
}

/** Whether the nodes would refuse these values again. */
const isFinal = (error: unknown): error is KvError =>
  KvError.is(error, "bad_request", "too_large", "forbidden", "idempotency_mismatch", "cross_shard");

const valueMax = 1e100;
const nameBytesMax = 200;
const nameForm = /^[^\s\p{Cc}\p{Cs}*][^\s\p{Cc}\p{Cs}]*$/u;

/** The nodes have the same rule. They would refuse a wrong name together with all values that are sent with it. */
function checkName(name: string): void {
  const isText = typeof name === "string";
  if (isText && nameForm.test(name) && bytesOf(name).length <= nameBytesMax) return;
  const detail = `${JSON.stringify(name)} is not the name of a series; use 1 to ${nameBytesMax} bytes without spaces and without \`*\` at the beginning`;
  throw badArgument(detail, "name");
}

interface AtProgramEnd {
  /** The program has nothing left to do. It ends after the work that this function begins. */
  readonly idle: () => void;
  /** The program ends now, and nothing can be sent any more. */
  readonly exit: () => void;
}

interface Process {
  readonly on?: (event: string, listener: () => void) => void;
}

const told = new Set<AtProgramEnd>();
let isListening = false;

/** Tells when the program ends, on runtimes that have a `process`. A page in a browser gets no such call. */
function tellAtProgramEnd(handlers: AtProgramEnd): void {
  told.add(handlers);
  if (isListening) return;
  // All clients share two listeners, because a runtime warns of more than ten.
  isListening = true;
  const { process } = globalThis as { process?: Process };
  process?.on?.("beforeExit", () => told.forEach(({ idle }) => idle()));
  process?.on?.("exit", () => told.forEach(({ exit }) => exit()));
}

const forgetAtProgramEnd = (handlers: AtProgramEnd): void => void told.delete(handlers);
