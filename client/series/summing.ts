/**
 * Sums up the values of series, and sends them once in a second:
 *
 *   add ──► sums of this second ──► batches that wait ──► one request after the other
 *
 * A batch has an idempotency key. So it can be sent again after a lost answer, and its values count once. While no
 * node answers, batches wait. If there are too many, the oldest is dropped, with a warning.
 *
 * When the client is closed or the program has nothing left to do, the rest is sent. No value is lost without a
 * warning, and the next `flush` rejects.
 */

import { bytesOf } from "../values/bytes.ts";
import { badArgument, errorWith, KvError } from "../values/error.ts";
import { afterQuietly, elapsedMs, thisMoment, type Moment } from "../values/time.ts";
import { daySendingMsMax, newIdempotencyKey } from "../requests/idempotency-key.ts";
import { jsonHeaders } from "../requests/request-parts.ts";
import { forgetAtProgramEnd, tellAtProgramEnd, type AtProgramEnd } from "./program-end.ts";
import type { RequestPort } from "../requests/port.ts";

const sendEveryMs = 1_000;
/** Maximum number of series in a request. */
const seriesMax = 1_000;
/** Maximum number of batches that wait: ten minutes with up to 1,000 series. */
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
  readonly body: string;
  readonly idempotencyKey: string;
  readonly made: Moment;
}

export class Summing {
  readonly #port: RequestPort;
  #sums = new Map<string, Sum>();
  #batches: Batch[] = [];
  #sending: Promise<void> | null = null;
  #hasTimer = false;
  /** The last warning. */
  #warned = "";
  /** The number of the bucket that the sums belong to. */
  #bucket = 0;
  /** The last loss of values, and the last one that `flush` has reported. */
  #loss: KvError | null = null;
  #reported: KvError | null = null;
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
    const reported = this.#reported;
    const { closing } = this.#port;
    this.#close();
    try {
      if (!closing.aborted) await this.#send();
    } catch (error) {
      if (!closing.aborted) throw error;
    }
    if (closing.aborted) await this.#parting;
    this.#reported = this.#loss;
    if (this.#loss !== null && this.#loss !== reported) throw this.#loss;
  }

  /** Sends the rest, for a short time. */
  async #part(): Promise<void> {
    this.#close();
    if (this.#batches.length === 0) return;
    const cancel = afterQuietly(partingMs, () => this.#tries.abort());
    try {
      if (this.#sending !== null) await this.#sending.catch(() => {});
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
    this.#loss = errorWith(reason, { message, outcome: reason.outcome ?? "not_applied" });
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
      ...{ name, time, bucket },
      ...(isCount ? { count: true } : {}),
    }));
    this.#sums = new Map();
    this.#batches.push({
      body: JSON.stringify({ values }),
      idempotencyKey: newIdempotencyKey(daySendingMsMax),
      made: thisMoment(),
    });
    if (this.#batches.length <= batchesMax) return;
    this.#dropOldest("no node takes them, and the client keeps only the newest");
  }

  #dropOldest(detail: string): void {
    this.#batches.shift();
    this.#lose("were dropped", new KvError("overloaded", detail, { outcome: "unknown" }));
  }

  /** A problem usually comes back every second, and is reported once. */
  #warnOnce(message: string): void {
    if (message !== this.#warned) this.#port.warn(message);
    this.#warned = message;
  }

  /** Sends all batches. Rejects at the first one that may be sent again. */
  async #send(): Promise<void> {
    while (this.#sending !== null) await this.#sending;
    this.#sending = this.#sendAll();
    try {
      await this.#sending;
    } finally {
      this.#sending = null;
    }
  }

  async #sendAll(): Promise<void> {
    for (let batch = this.#batches[0]; batch !== undefined; batch = this.#batches[0]) {
      const { body, idempotencyKey, made } = batch;
      if (elapsedMs(made) > daySendingMsMax) {
        this.#dropOldest("no node has taken them for a day, and they might count twice now");
        continue;
      }
      const call = { method: "POST", path: "/v1/series", headers: jsonHeaders, body } as const;
      try {
        const { signal } = this.#tries;
        await this.#port.request({ ...call, isUncut: true }, { idempotencyKey, signal });
      } catch (error) {
        if (!isFinal(error)) throw error;
        this.#lose("were refused", error);
      }
      if (this.#batches[0] === batch) this.#batches.shift();
    }
    if (this.#sums.size === 0) forgetAtProgramEnd(this.#atEnd);
  }
}

/** Whether the nodes would refuse these values again. */
const isFinal = (error: unknown): error is KvError =>
  KvError.is(error, "bad_request", "too_large", "forbidden", "idempotency_mismatch");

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
