/** The requests of KV Connect for one database. The client library chooses the node, and repeats requests safely. */

import type { Jobs } from "../jobs/jobs.ts";
import { CallOrder, type Claim, type Use } from "../keys/call-order.ts";
import type { RawRequest, Reply } from "../requests/call.ts";
import { joined, textOf } from "../values/bytes.ts";
import { checkLimit } from "./limits.ts";
import { bytesIn, field, hexOf, messageOf, type MessageField } from "./message.ts";
import { storedEntryIn, type DenoValues, type StoredEntry } from "./stored-value.ts";
import { WriteStrands } from "./write-strands.ts";
import { jsonPost } from "../requests/request-parts.ts";

/** The part of the client that a database uses. */
export interface DenoClient {
  request(request: RawRequest): Promise<Reply>;
  open(request: RawRequest, options?: { readonly signal?: AbortSignal }): Promise<Response>;
  jobs(name: string): Jobs;
}

export interface DenoReadOptions {
  /** Every read is strong, because a strong read is also a correct eventual one. */
  readonly consistency?: "strong" | "eventual" | undefined;
}

/** The keys from `start` to before `end`. */
export interface DenoRange {
  readonly start: Uint8Array;
  readonly end: Uint8Array;
  readonly limit: number;
  readonly reverse: boolean;
}

/** The first bytes that sort after `key`. */
export const successorOf = (key: Uint8Array): Uint8Array => joined([key, Uint8Array.of(0)]);

export const rangeOfKey = (key: Uint8Array): DenoRange => ({
  start: key,
  end: successorOf(key),
  limit: 1,
  reverse: false,
});

/** How a write uses each of its keys, which are in hexadecimal digits. */
export type KeyUses = ReadonlyMap<string, Use>;

function claimOf({ start, end }: DenoRange): Claim {
  const [first, last] = [hexOf(start), hexOf(end)];
  return last === `${first}00`
    ? { keys: first, use: "read" }
    : { keys: { start: first, end: last }, use: "look" };
}

/** If no node answers, a call that has waited this long for earlier calls is rejected with them. */
const waitMsMax = 10_000;

const headers = { "Content-Type": "application/x-protobuf", "X-Denokv-Version": "3" };

export class DenoConnection {
  readonly values: DenoValues;
  readonly #client: DenoClient;
  readonly #name: string;
  readonly #path: string;
  readonly #closing = new AbortController();
  /** Calls that wait for earlier ones are still sent after `close`. */
  readonly #order = new CallOrder(waitMsMax, new AbortController().signal);
  readonly #strands: WriteStrands;
  /** The query of a write, which says how the nodes store `expireIn`. */
  readonly #writeQuery: string;

  /** An empty `name` is the database at `/`. */
  constructor(
    client: DenoClient,
    { name, usesDates }: { readonly name: string; readonly usesDates: boolean },
    values: DenoValues,
  ) {
    // URL parsers remove the names `.` and `..` from a path.
    if (!/^(?!\.\.?$)[\w.-]{0,64}$/.test(name)) {
      throw new TypeError(
        `${JSON.stringify(name)} is not the name of a database; use at most 64 letters, digits, "-", "_" and "."`,
      );
    }
    this.values = values;
    this.#client = client;
    this.#name = name;
    this.#path = name === "" ? "" : `/deno/${name}`;
    this.#writeQuery = `?expiry=${usesDates ? "date" : "ttl"}`;
    this.#strands = new WriteStrands({
      path: `${this.#path}/v2/atomic_writes${this.#writeQuery}`,
      timeoutMs: waitMsMax,
      request: (request) => client.request({ ...request, headers }),
      alone: (write) => this.#writeAlone(write),
    });
  }

  /** Aborts when the database is closed. */
  get closed(): AbortSignal {
    return this.#closing.signal;
  }

  /** The jobs that hold the values of the queue. */
  get jobs(): Jobs {
    return this.#client.jobs(`deno/${this.#name}`);
  }

  close(): void {
    this.#closing.abort();
  }

  checkOpen(): void {
    if (!this.closed.aborted) return;
    const { Deno } = globalThis as { Deno?: { errors?: { BadResource?: ErrorConstructor } } };
    const error = new (Deno?.errors?.BadResource ?? Error)(
      "Bad resource ID: the database is closed",
    );
    throw Object.assign(error, { name: "BadResource" });
  }

  /** Rejects if no node answers, or if the token has no rights on the database. */
  async greet(): Promise<void> {
    const call = jsonPost(this.#path || "/", { supportedVersions: [3] });
    await this.#client.request({ ...call, readsOnly: true });
  }

  /** Reads all ranges at one moment. */
  async read(ranges: readonly DenoRange[], options?: DenoReadOptions): Promise<StoredEntry[][]> {
    this.checkOpen();
    const consistency: string = options?.consistency ?? "strong";
    if (consistency !== "strong" && consistency !== "eventual") {
      throw new TypeError(`\`consistency\` is "${consistency}"; use "strong" or "eventual"`);
    }
    checkLimit("ranges", ranges.length);
    if (ranges.length === 0) return [];
    const fields = ranges.map(({ start, end, limit, reverse }) => {
      checkLimit("readKey", Math.max(start.length, end.length));
      checkLimit("entries", limit);
      const range = [field(1, start), field(2, end), field(3, limit), field(4, reverse ? 1 : 0)];
      return field(1, messageOf(range));
    });
    const request = { ...this.#request("snapshot_read", fields), readsOnly: true };
    const answer = await this.#order.run(ranges.map(claimOf), { write: false }, () =>
      this.#ask(request),
    );
    return bytesIn(answer, 1).map((range) => bytesIn(range, 1).map(storedEntryIn));
  }

  /** Sends the fields of an `AtomicWrite`, also after `close`, and resolves to the answer. */
  write(fields: readonly MessageField[], uses: KeyUses = new Map()): Promise<Uint8Array> {
    const claims = Array.from(uses, ([keys, use]) => ({ keys, use }));
    const write = messageOf(fields);
    const inStrand = this.#strands.takes(write) ? this.#order.strandFor(claims, "queue") : null;
    return this.#order.run(inStrand?.claims ?? claims, { write: true }, () =>
      inStrand === null ? this.#writeAlone(write) : this.#strands.write(write, inStrand.strand),
    );
  }

  #writeAlone(body: Uint8Array): Promise<Uint8Array> {
    const path = `${this.#path}/v2/atomic_write${this.#writeQuery}`;
    return this.#ask({ method: "POST", path, headers, body });
  }

  /** Opens one connection of a watch. The first one keeps its place among the calls, as a read does. */
  watch(keys: readonly Uint8Array[], signal: AbortSignal, isFirst: boolean): Promise<Response> {
    const request = this.#request(
      "watch",
      keys.map((key) => field(1, messageOf([field(1, key)]))),
    );
    const claims = isFirst ? keys.map((key) => claimOf(rangeOfKey(key))) : [];
    return this.#order.run(claims, { write: false, signal }, () =>
      this.#client.open({ ...request, isResumable: true }, { signal }),
    );
  }

  #request(action: string, fields: readonly MessageField[]): RawRequest {
    return { method: "POST", path: `${this.#path}/v2/${action}`, headers, body: messageOf(fields) };
  }

  async #ask(request: RawRequest): Promise<Uint8Array> {
    const { status, bytes } = await this.#client.request({ ...request, also: [400, 413] });
    if (status !== 200) throw new TypeError(textOf(bytes));
    return bytes;
  }
}
