/**
 * The store of a running cluster, for the prompt and the commands. It implements the interface of
 * `server/store/command-store.ts` with the client library:
 *
 *   prompt, command ──► `RemoteStore` ──► `Client` ──► a node that answers
 *
 * 1. `direct-client.ts` creates the client. It asks only the given endpoints, by default each of them once.
 * 2. `node/outbound/http-transport.ts` sends the requests over `node:http` that the sockets of the library do not take.
 *    The prompt of a node skips steps 1 and 2.
 * 3. `node/outbound/answers.ts` translates its results and errors. A `KvError` becomes a `Failure`.
 *
 * `remote-watch.ts` has the watches.
 */

import { Buffer } from "node:buffer";
import { Client } from "../../client/client.ts";
import type { Fetch, KvError, RawRequest, Reply } from "../../client/client.ts";
import type { LocalPort } from "../../client/keyspaces/connections.ts";
import type { TakingPort } from "../../client/jobs/job-port.ts";
import { takeJob } from "../../client/jobs/taking.ts";
import { BatchSupport } from "../../client/requests/batch-support.ts";
import { newIdempotencyKey } from "../../client/requests/idempotency-key.ts";
import { errorOf } from "../../client/values/error.ts";
import { headerOf, jsonOf, notOfNode } from "../../client/requests/reply.ts";
import { headerText, timingOf } from "../../client/requests/request-parts.ts";
import type { RecencyValues } from "../../server/api/operations/read-fields.ts";
import { sentRequestOf } from "../../server/api/operations/sending.ts";
import { definedIn } from "../../server/domains/keys/fields.ts";
import { deleteOperation, getOperation, putOperation } from "../../server/domains/keys/key.ts";
import { listRange } from "../../server/domains/keys/range.ts";
import { index } from "../../server/raft/entry.ts";
import type { Row } from "../../server/state/commands/row.ts";
import { rowDeadline, rowOfJson, type JsonRow } from "../../server/store/format/json-row.ts";
import { continuedListing } from "../../client/wire/continued-listing.ts";
import { rowHeader, rowMetadataIn } from "../../server/store/format/row-header.ts";
import { queryOf, unsendableKey, pathOfJobs } from "../../server/store/format/key-path.ts";
import type {
  CommandStore,
  ListedPage,
  SendOptions,
  SentRequest,
} from "../../server/store/command-store.ts";
import type { DeleteAnswer, GetAnswer, PutAnswer, Status } from "../../server/store/store.ts";
import type { ReadOptions, RowMatch, WriteOptions } from "../../server/store/options.ts";
import type { Failure, Result } from "../../server/store/failure.ts";
import type { WatchAnswer } from "../../server/store/watching.ts";
import { answered, recencyOf, mustRevisionIn, revisionIn } from "../../node/outbound/answers.ts";
import { directClient } from "./direct-client.ts";
import { HttpTransport } from "../../node/outbound/http-transport.ts";
import { systemRandom } from "../../node/process/system.ts";
import type { Taking } from "../../server/domains/jobs/store/job-port.ts";
import { watchRemote, watchRemoteLeaders } from "./remote-watch.ts";
import { signalAfter } from "./signal-after.ts";

export interface RemoteOptions {
  /** The maximum time of one call, over all nodes that are asked. Default: 10 s. */
  readonly timeoutMs?: number;
  /** The maximum time of a page or of a part of a count, while its node is running. Default: `timeoutMs`, or 5 min without it. */
  readonly longReadTimeoutMs?: number;
  /** Whether writes get idempotency keys, so that they pass by a frozen node. Default: true. */
  readonly idempotencyKeys?: boolean;
  /** False: the nodes are asked again until the time is over. Default: true. */
  readonly eachNodeOnce?: boolean;
  /** The keyspace of all requests except that for the status. Default: `default`. */
  readonly keyspace?: string;
  /** The way to a node in this process. Default: HTTP. */
  readonly ownNode?: { readonly fetch: Fetch; readonly port: LocalPort };
  /** `librarySockets()`, which are faster and load faster than `node:http`. */
  readonly sockets?: LocalPort;
  /** Sends the requests, in place of a new client. */
  readonly client?: Client;
  readonly showProgress?: CommandStore["showProgress"];
}

export class RemoteStore implements CommandStore {
  readonly sessions: CommandStore["sessions"] = {
    watchLeaders: (name, { signal }) => watchRemoteLeaders(this.#kv, name, signal),
  };
  readonly random = systemRandom;
  readonly showProgress: CommandStore["showProgress"];
  readonly #kv: Client;
  readonly #isOwnNode: boolean;
  readonly #transport = new HttpTransport();

  /** Throws a `TypeError` if an endpoint is not `http://HOST:PORT`, and a `KvError` if `keyspace` is invalid. */
  constructor(
    endpoints: readonly string[],
    {
      timeoutMs,
      longReadTimeoutMs,
      showProgress,
      idempotencyKeys,
      eachNodeOnce = true,
      keyspace,
      ownNode,
      sockets,
      client,
    }: RemoteOptions = {},
  ) {
    const options = {
      eachNodeOnce,
      keyspace,
      ...definedIn({ timeout: timeoutMs, longReadTimeout: longReadTimeoutMs, idempotencyKeys }),
    };
    this.showProgress = showProgress;
    this.#isOwnNode = ownNode !== undefined;
    this.#kv = ownNode
      ? new Client(endpoints, { ...options, discover: false, fetch: ownNode.fetch }, ownNode.port)
      : (client ?? directClient(endpoints, options, this.#transport, sockets));
  }

  get client(): Client {
    return this.#kv;
  }

  /** Null if the keyspace has one shard, and until it has answered. */
  get layout(): Client["layout"] {
    return this.#kv.layout;
  }

  shards(): Promise<Result<{ readonly stores: readonly RemoteStore[] }>> {
    return answered(async () => ({
      stores: (await this.#kv.shards()).map((client) => new RemoteStore([], { client })),
    }));
  }

  /** Closes the idle connections. The store can be used again. */
  close(): void {
    this.#transport.close();
  }

  [Symbol.dispose](): void {
    this.close();
  }

  /** A command may wait for nothing else, and the timer of `AbortSignal.timeout` would not keep its process alive. */
  wallMs(): number {
    return Date.now();
  }

  signalAfter(ms: number): AbortSignal {
    return signalAfter(ms);
  }

  send(request: SentRequest, options: SendOptions) {
    return answered(async () => {
      const reply = await this.#request(request, options);
      // Without a revision, it is not a key that does not exist, but a path.
      if (reply.status === 404 && revisionIn(reply) === undefined) throw errorIn(reply);
      return { status: reply.status, headers: headersOf(reply), bytes: reply.bytes };
    });
  }

  takeJob(queue: string, asked: Taking) {
    return takeRemoteJob(this.#kv, queue, asked);
  }

  put(key: string, value: Uint8Array, options: WriteOptions = {}): Promise<PutAnswer> {
    return answeredOn(key, async () => {
      const { expiresAtMs: expiresAt, lease, contentType } = options;
      const ttl = options.keepsDeadline ? "keep" : options.ttlMs;
      const headers = conditionHeadersOf(options);
      if (typeof contentType === "string") {
        headers["Content-Type"] = headerText(contentType, "contentType");
      }
      const request = sentRequestOf(putOperation, { key, ttl, expiresAt, lease });
      const reply = await this.#request({ ...request, headers, body: value }, options);
      return { created: reply.status === 201, revision: mustRevisionIn(reply, "unknown") };
    });
  }

  delete(key: string, options: WriteOptions = {}): Promise<DeleteAnswer> {
    return answeredOn(key, async () => {
      const request = sentRequestOf(deleteOperation, { key });
      const reply = await this.#request(
        { ...request, headers: conditionHeadersOf(options) },
        options,
      );
      const { deleted } = jsonOf(reply);
      if (typeof deleted !== "number") throw notOfNode("unknown");
      return { deleted: deleted === 1 ? 1 : 0, revision: mustRevisionIn(reply, "unknown") };
    });
  }

  get(key: string, options: ReadOptions = {}): Promise<GetAnswer> {
    return answeredOn(key, async () => {
      const request = sentRequestOf(getOperation, { key, ...recencyValuesOf(options) });
      const reply = await this.#request({ ...request, also: [404] }, options);
      if (reply.status !== 404) return { ...recencyOf(reply), row: rowOf(key, reply) };
      return { ...recencyOf(reply), row: null, ...definedIn({ revision: revisionIn(reply) }) };
    });
  }

  list(options: Parameters<CommandStore["list"]>[0]): Promise<ListedPage | Failure> {
    const values = {
      ...options,
      ...recencyValuesOf(options),
      keys: options.keysOnly || undefined,
      jobs: options.withAddresses,
      reverse: options.reverse || undefined,
      cursor: options.after ?? undefined,
    };
    return answered(async () => {
      const request = sentRequestOf(listRange, values);
      const headers = {
        ...request.headers,
        ...(options.hidesPastDates && { accept: continuedListing }),
      };
      const reply = await this.#request({ ...request, headers }, options);
      const { rows, prefixes = [], cursor, revisions, ...one } = jsonOf(reply) as Partial<Listing>;
      const revision = revisions === undefined ? one.revision : index(0);
      if (!Array.isArray(rows) || revision === undefined) throw notOfNode();
      const more = cursor !== undefined;
      const last = more ? Buffer.from(cursor, "base64url").toString() : null;
      const page = { rows: rows.map(rowOfJson), prefixes, more, last, revision };
      return { ...recencyOf(reply), ...page, ...definedIn({ revisions }) };
    });
  }

  watch(options: Parameters<CommandStore["watch"]>[0]): Promise<WatchAnswer> {
    return watchRemote(this.#kv, options);
  }

  status(): Promise<Result<{ readonly status: Status }>> {
    return answered(async () => ({
      status: (await this.#kv.cluster.status()) as unknown as Status,
    }));
  }

  #request(request: SentRequest, { signal, idempotencyKey }: SendOptions): Promise<Reply> {
    // The own node shares the time with no other node, so it waits as long as it does by default.
    const sent = this.#isOwnNode
      ? { ...request, headers: { ...request.headers, [rowHeader]: "1" } }
      : { ...request, timing: timingFor(request.path) };
    return this.#kv.request(sent, definedIn({ signal, idempotencyKey }));
  }
}

const answeredOn = async <T extends object>(
  key: string,
  ask: () => Promise<T>,
): Promise<Result<T>> => unsendableKey(key) ?? answered(ask);

/** Unless the query has a `timeout`, the client tells each node how long it may wait until it is recent enough. */
function timingFor(path: string): RawRequest["timing"] {
  const query = new URLSearchParams(queryOf(path));
  const isBounded = query.has("min_revision") || query.has("max_stale");
  const minRevision = Number(query.get("min_revision"));
  return isBounded && !query.has("timeout") ? timingOf(path, { minRevision }) : undefined;
}

const recencyValuesOf = (options: ReadOptions): RecencyValues => ({
  level: options.level,
  min_revision: options.minRevision,
  max_stale: options.maxStaleMs,
  timeout: options.timeoutMs,
  revision: options.revision,
});

interface Listing {
  readonly rows: readonly JsonRow[];
  readonly prefixes: readonly string[];
  readonly cursor: string;
  readonly revision: Row["revision"];
  readonly revisions: readonly number[];
}

const conditionHeadersOf = ({ ifMatch, ifNoneMatch }: WriteOptions): Record<string, string> => ({
  ...(ifMatch !== undefined && { "If-Match": etagsOf(ifMatch) }),
  ...(ifNoneMatch !== undefined && { "If-None-Match": etagsOf(ifNoneMatch) }),
});

function etagsOf(match: RowMatch): string {
  if (match === "*") return "*";
  const revisions = typeof match === "number" ? [match] : match;
  // A weak tag matches no row in the condition of a write.
  return revisions.length === 0 ? 'W/"0"' : revisions.map((each) => `"${each}"`).join(", ");
}

const errorIn = ({ status, headers, bytes }: Reply): KvError =>
  errorOf({ status, headers, body: Buffer.from(bytes).toString() }, true);

const headersOf = (reply: Reply): Pick<Headers, "get"> => ({
  get: (name) => headerOf(reply, name.toLowerCase()),
});

function rowOf(key: string, reply: Reply): Row {
  const [headers, value] = [headersOf(reply), reply.bytes];
  const metadata = rowMetadataIn(headers);
  if (metadata !== null) return { key, value, ...metadata };
  const revision = mustRevisionIn(reply);
  // The header is missing if both revisions are equal.
  const createRevision = revisionIn(reply, "x-kv-create-revision") ?? revision;
  const contentType = headers.get("content-type");
  const row = { key, value, contentType, revision, createRevision };
  const seconds = headers.get("x-ttl");
  if (seconds === null) return row;
  const expiresAtMs = Date.parse(headers.get("x-expires-at") ?? "") || undefined;
  return { ...row, ...rowDeadline({ ttlMs: Math.round(1000 * Number(seconds)), expiresAtMs }) };
}

/** Takes a job through the client, which waits as long as it is asked to, and gives a job back after an abort. */
function takeRemoteJob(kv: Client, queue: string, { leaseMs, waitMs, gone }: Taking) {
  // Two nodes that are asked at a time could both give a job.
  const alone = { isExclusive: true, isUncut: true };
  const port: TakingPort = {
    claim: (call, signal) =>
      kv.request(
        { ...call, ...alone },
        { idempotencyKey: call.headers?.["Idempotency-Key"] ?? false, signal },
      ),
    wait({ path, ...part }, signal) {
      const held = part.waitMs > 0 && { ...part, timing: timingOf(path, {}, true) };
      return kv.request({ method: "GET", path, ...held }, { signal });
    },
    writeUncut: (call) =>
      kv.request(
        { ...call, ...alone },
        { idempotencyKey: call.headers?.["Idempotency-Key"] ?? port.newKey() },
      ),
    // Long enough for an election.
    doubtMs: 10_000,
    support: new BatchSupport(),
    newKey: () => newIdempotencyKey(waitMs),
    // A command that has ended sends no further request.
    closing: AbortSignal.abort(),
    warn: console.warn,
  };
  return answered(async () => {
    const held = await takeJob(port, {
      path: pathOfJobs(queue),
      ttlMs: leaseMs,
      waitMs,
      signal: gone,
    });
    if (held === undefined) return { job: null };
    const { token, attempt, value, contentType = null, id, attemptsLeft } = held;
    const wantsResult = held.wantsResult === true || undefined;
    const schedule = held.schedule && {
      name: held.schedule.name,
      atMs: held.schedule.at.getTime(),
    };
    const more = { id, attemptsLeft, wantsResult, schedule, group: held.group } as const;
    return { job: { token, attempt, value: { value, contentType }, ...more } };
  });
}
