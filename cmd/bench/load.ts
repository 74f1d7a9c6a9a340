/**
 * The load of a measurement. There are two kinds:
 *
 * - Closed: each client sends a request, waits for the answer, and sends the next one.
 * - Open (`--rate`): requests arrive at a fixed rate, and each is sent by a free client.
 *
 * Results are counted in histograms, so memory does not grow with the number of requests.
 */

import { Buffer } from "node:buffer";
import { delay } from "../../server/base/delay.ts";
import { pathOfKey } from "../../server/store/format/key-path.ts";
import type { Clock, Random, Timer } from "../../server/ports.ts";
import { BenchConnection, type BenchEndpoint, type BenchReply } from "./connection.ts";
import { LatencyHistogram } from "./histogram.ts";

/** A request times out after this time. It counts as an error, and its connection is closed. */
const answerMsMax = 10_000;
/** Time between two attempts of a client to connect. */
const redialMs = 100;
/** With `--rate`, all requests that have become due are sent at this interval. */
const arrivalMs = 1;
/** The load starts when all clients are connected, but after this time at the latest. */
const connectMsMax = 2_000;
/** Maximum number of different error kinds. Further kinds are counted together as `other`. */
const errorKindsMax = 32;

export interface LoadOptions {
  /** The clients are distributed over the endpoints. After a failure, a client uses the next one. */
  readonly endpoints: readonly BenchEndpoint[];
  /** The text before each path, for a keyspace other than `default`. */
  readonly basePath?: string;
  readonly clients: number;
  readonly valueBytes: number;
  readonly keyCount: number;
  readonly keyPrefix: string;
  /** The percentage of reads, 0 to 100. */
  readonly readPercent: number;
  /** Reads have `level=local`: the node answers from its own data. */
  readonly isLocal: boolean;
  /** Writes every key once instead of the mixed load. `filled` resolves at the end. */
  readonly isFill: boolean;
  /** The rate of an open load, in requests per second. Null for a closed load. */
  readonly perSecond: number | null;
  readonly clock: Clock;
  readonly random: Random;
}

/** The results of one kind of request. */
export interface RequestTally {
  readonly latencies: LatencyHistogram;
  readonly errors: Map<string, number>;
  /** Latencies of rejected requests with a `Retry-After` header. */
  readonly refusals: LatencyHistogram;
}

const newTally = (): RequestTally => ({
  latencies: new LatencyHistogram(),
  errors: new Map(),
  refusals: new LatencyHistogram(),
});

export type LoadOperation = "put" | "get";

export class Load {
  readonly put = newTally();
  readonly get = newTally();
  /** Latencies since the last progress line. */
  readonly recent = new LatencyHistogram();
  /** Reads of keys that do not exist. They count as answered. */
  notFound = 0;
  /** Requests of an open load that were not sent because no client was free. */
  missed = 0;
  #came = 0;
  readonly #begun = Promise.withResolvers<void>();
  /** Resolves when the clients are connected. The measured time starts then. */
  readonly begun = this.#begun.promise;
  #isBegun = false;
  /** Resolves when the first request has succeeded or failed. */
  readonly #firstResult = Promise.withResolvers<void>();
  #arrivals: Timer | null = null;
  #connecting: Timer | null = null;
  /** Free clients. The client that became free last is at the end. */
  readonly #free = new Set<Client>();
  readonly options: LoadOptions;
  readonly value: Buffer;
  readonly #filled = Promise.withResolvers<void>();
  /** Resolves when every key is written. Only for a load with `isFill`. */
  readonly filled = this.#filled.promise;
  #nextKey = 0;
  readonly #clients: Client[] = [];
  readonly #keyDigits: number;
  #startedMs = 0;
  #endedMs: number | null = null;
  #watch: Timer | null = null;

  constructor(options: LoadOptions) {
    this.options = options;
    const letters = Array.from({ length: options.valueBytes }, () =>
      String.fromCharCode(97 + Math.floor(26 * options.random.fraction())),
    );
    this.value = Buffer.from(letters.join(""), "latin1");
    // With the default prefix, a key has 16 bytes.
    this.#keyDigits = Math.max(10, String(options.keyCount - 1).length);
  }

  start(): void {
    const { clients, clock, endpoints } = this.options;
    this.#startedMs = clock.monotonicMs();
    for (let i = 0; i < clients; i++) this.#clients.push(new Client(this, i % endpoints.length));
    for (const client of this.#clients) client.dial();
    this.#watch = clock.every(answerMsMax / 10, () => {
      for (const client of this.#clients) client.expire(answerMsMax);
    });
    this.#connecting = clock.after(connectMsMax, () => this.#begin());
  }

  #begin(): void {
    if (this.#isBegun || this.#endedMs !== null) return;
    this.#isBegun = true;
    this.#connecting?.cancel();
    const { clock, perSecond } = this.options;
    this.#startedMs = clock.monotonicMs();
    this.#begun.resolve();
    if (perSecond !== null) {
      this.#arrivals = clock.every(arrivalMs, () => this.#arrive());
      return;
    }
    const connected = [...this.#free];
    this.#free.clear();
    for (const client of connected) client.ask();
  }

  /**
   * Resolves when the load has run for `durationMs`. If no request has a result by then, it waits for the first result,
   * at most for the timeout of a request. Otherwise a slow cluster would count as unreachable.
   */
  async measured(durationMs: number): Promise<void> {
    const { clock } = this.options;
    await this.begun;
    await delay(clock, durationMs);
    const timeout = clock.after(answerMsMax, () => this.#firstResult.resolve());
    await this.#firstResult.promise;
    timeout.cancel();
  }

  /** Sends the requests that have become due. */
  #arrive(): void {
    const due = Math.floor(((this.options.perSecond ?? 0) * this.elapsedMs) / 1_000);
    for (; this.#came < due; this.#came++) {
      const [client] = this.#free;
      if (client === undefined) this.missed++;
      else {
        this.#free.delete(client);
        client.ask();
      }
    }
  }

  /** A client is connected and has no request. */
  free(client: Client): void {
    if (this.#isBegun && this.options.perSecond === null) {
      client.ask();
      return;
    }
    this.#free.add(client);
    if (this.#free.size === this.options.clients) this.#begin();
  }

  /** The connection of a client is lost. */
  busy(client: Client): void {
    this.#free.delete(client);
  }

  /** Stops immediately. Pending requests are not counted. */
  stop(): void {
    if (this.#endedMs !== null) return;
    this.#endedMs = this.options.clock.monotonicMs();
    this.#watch?.cancel();
    this.#arrivals?.cancel();
    this.#connecting?.cancel();
    for (const client of this.#clients) client.close();
  }

  /** The measured time so far, or in total after `stop`. */
  get elapsedMs(): number {
    return (this.#endedMs ?? this.options.clock.monotonicMs()) - this.#startedMs;
  }

  get errorCount(): number {
    let sum = 0;
    for (const { errors } of [this.put, this.get])
      for (const count of errors.values()) sum += count;
    return sum;
  }

  /** The path of the next key; null if a fill has no keys left. */
  drawPath(): string | null {
    const { basePath = "", isFill, keyCount, keyPrefix, random } = this.options;
    if (isFill && this.#nextKey === keyCount) return null;
    const number = isFill ? this.#nextKey++ : Math.floor(keyCount * random.fraction());
    return basePath + pathOfKey(keyPrefix + String(number).padStart(this.#keyDigits, "0"));
  }

  drawOperation(): LoadOperation {
    const { isFill, random, readPercent } = this.options;
    return !isFill && 100 * random.fraction() < readPercent ? "get" : "put";
  }

  count(operation: LoadOperation, elapsedMs: number): void {
    this[operation].latencies.record(1000 * elapsedMs);
    this.recent.record(1000 * elapsedMs);
    if (this[operation].latencies.count === 1) this.#firstResult.resolve();
    const { isFill, keyCount } = this.options;
    if (isFill && this.put.latencies.count === keyCount) this.#filled.resolve();
  }

  fail(operation: LoadOperation, kind: string): void {
    const { errors } = this[operation];
    const counted = errors.has(kind) || errors.size < errorKindsMax ? kind : "other";
    errors.set(counted, (errors.get(counted) ?? 0) + 1);
    this.#firstResult.resolve();
  }
}

/** One client. It has at most one connection and one pending request. */
class Client {
  readonly #load: Load;
  #endpoint: number;
  #connection: BenchConnection | null = null;
  #operation: LoadOperation = "put";
  /** The path of the current request. Null if a new key is to be chosen. */
  #path: string | null = null;
  #askedMs: number | null = null;
  #isClosed = false;

  constructor(load: Load, endpoint: number) {
    this.#load = load;
    this.#endpoint = endpoint;
  }

  dial(): void {
    if (this.#isClosed) return;
    const address = this.#load.options.endpoints[this.#endpoint];
    if (address === undefined) return;
    let isOpen = false;
    this.#connection = new BenchConnection(address, {
      opened: () => {
        isOpen = true;
        this.#load.free(this);
      },
      answered: (reply) => this.#answered(reply),
      closed: () => this.#lost(isOpen ? "connection_broken" : "unreachable"),
    });
  }

  close(): void {
    this.#isClosed = true;
    this.#connection?.close();
  }

  expire(afterMs: number): void {
    if (this.#askedMs === null) return;
    if (this.#load.options.clock.monotonicMs() - this.#askedMs < afterMs) return;
    this.#connection?.close();
    this.#lost("no_answer");
  }

  ask(): void {
    if (this.#isClosed || this.#connection === null) return;
    if (this.#path === null) {
      this.#operation = this.#load.drawOperation();
      this.#path = this.#load.drawPath();
      if (this.#path === null) return;
    }
    const { clock, isLocal } = this.#load.options;
    this.#askedMs = clock.monotonicMs();
    if (this.#operation === "put") this.#connection.put(this.#path, this.#load.value);
    else this.#connection.get(isLocal ? `${this.#path}?level=local` : this.#path);
  }

  #answered({ status, body, retryAfterMs }: BenchReply): void {
    if (this.#isClosed || this.#askedMs === null) return;
    const elapsedMs = this.#load.options.clock.monotonicMs() - this.#askedMs;
    this.#askedMs = null;
    const isMiss = status === 404 && this.#operation === "get" && !body.includes('"no_keyspace"');
    if (status < 400 || isMiss) {
      this.#path = null;
      this.#load.count(this.#operation, elapsedMs);
      if (isMiss) this.#load.notFound++;
    } else {
      this.#fail(kindOf(status, body));
      if (retryAfterMs > 0) {
        this.#load[this.#operation].refusals.record(1000 * elapsedMs);
        this.#retry(retryAfterMs);
        return;
      }
    }
    this.#load.free(this);
  }

  /** Retries after the time that the server has named. */
  #retry(afterMs: number): void {
    const connection = this.#connection;
    this.#load.options.clock.after(afterMs, () => {
      if (this.#connection === connection) this.#load.free(this);
    });
  }

  /** Connects to the next endpoint. */
  #lost(kind: string): void {
    if (this.#isClosed) return;
    const wasIdle = this.#askedMs === null && this.#load.options.perSecond !== null;
    this.#connection = null;
    this.#askedMs = null;
    this.#load.busy(this);
    if (!wasIdle || kind === "unreachable") this.#fail(kind);
    const { clock, endpoints } = this.#load.options;
    this.#endpoint = (this.#endpoint + 1) % endpoints.length;
    clock.after(redialMs, () => this.dial());
  }

  #fail(kind: string): void {
    this.#load.fail(this.#operation, kind);
    if (!this.#load.options.isFill) this.#path = null;
  }
}

/** The error code in the answer, or the status if there is none. */
function kindOf(status: number, body: string): string {
  const code = /"code": *"([a-z_]{1,40})"/.exec(body)?.[1];
  return code ?? `http_${status}`;
}
