/**
 * Deno KV databases on a node: turns the messages of clients into a command or queries, and rows into answers.
 *
 *     atomic write   AtomicWrite --> DenoWriteCommand --> log --> DenoWriteResult
 *     read           all ranges in one turn, after one linearizable read
 *     watch          the rows as they are now, whenever one of the keys has changed; no history is needed
 *
 * The clients print a line for each request that fails for want of a leader, and some stop after ten. So a node holds
 * requests until there is a leader again, much longer than other requests (`holdMs`).
 */

import {
  byteText,
  denoChecksMax,
  denoKeyBytesMax,
  denoMutationsMax,
  denoPrefix,
  denoValueBytesMax,
  type DenoCheck,
  type DenoDeadline,
  type DenoMutation,
  type DenoValue,
  type DenoWriteCommand,
  type DenoWriteResult,
} from "../state/deno-write.ts";
import { writeLinked } from "../../../replica/requests/batch-chain.ts";
import { batchTransactionsMax } from "../../../state/commands/batch.ts";
import { ttlMsMax, type Query, type QueryResult } from "../../../state/commands/command.ts";
import { dateMsMax, dateMsMin } from "../../../state/commands/dates.ts";
import { prefixRange } from "../../../state/commands/key-range.ts";
import type { Row } from "../../../state/commands/row.ts";
import { assert } from "../../../base/assert.ts";
import type { Clock } from "../../../ports.ts";
import {
  encodings,
  type AtomicWrite,
  type DenoPort,
  type DenoWriteOptions,
  type Mutation,
  type ReadRange,
  type WatchedStates,
} from "./deno-port.ts";
import { badRequest, notApplied, type Failure, type Result } from "../../../store/failure.ts";
import type { WriteOptions } from "../../../store/options.ts";
import { lacksResponseRoom } from "../../../budget/response-budget.ts";

import type * as messages from "./messages.ts";
import { delay } from "../../../base/delay.ts";
import type { AnswerOfQuery } from "../../../replica/requests/metered-reads.ts";
import type { ReplicaAccess } from "../../../api/access/replica-access.ts";

type ReadMessage = typeof messages.readMessage;

type Ranges = { readonly ranges: readonly (readonly Row[])[] };

/** An election takes a second or two. */
const holdMs = 15_000;
const retryMs = 100;

const writeBytesMax = 819_200;
const rangesMax = 10;
const rowsMax = 1_000;
const watchedKeysMax = 10;
const versionstampBytes = 10;

/** A revision that no row has. */
const noRevision = Number.MAX_SAFE_INTEGER;

const rejected = (detail: string): Failure => notApplied(badRequest(detail));

const tooMany = (what: string, count: number, max: number): Failure =>
  badRequest(`there are ${count} ${what}; the maximum is ${max}`);

export class DenoDatabases implements DenoPort {
  readonly #replica: ReplicaAccess;
  readonly #clock: Clock;
  readonly #readMessage: ReadMessage;

  /** `port.ts` loads this file with `require`, so it cannot import `messages.ts`, which awaits a module. */
  constructor(replica: ReplicaAccess, readMessage: ReadMessage) {
    this.#readMessage = readMessage;
    this.#replica = replica;
    this.#clock = replica.clock;
  }

  async write(
    database: string,
    write: AtomicWrite,
    { usesDates = false, ...options }: DenoWriteOptions = {},
  ): Promise<Result<{ readonly result: DenoWriteResult }>> {
    const command = commandOf(database, write, this.#contextOf(usesDates));
    if ("ok" in command) return command;
    return this.#held(async () => {
      const written = await this.#write(command, options);
      return written.ok ? { ok: true, result: written.result as DenoWriteResult } : written;
    }, options.signal);
  }

  async writeEach(
    database: string,
    writes: readonly AtomicWrite[],
    { usesDates = false, ...options }: DenoWriteOptions,
  ): Promise<Result<{ readonly results: readonly DenoWriteResult[] }>> {
    const max = batchTransactionsMax;
    if (writes.length > max) return notApplied(tooMany("writes", writes.length, max));
    const commands: DenoWriteCommand[] = [];
    for (const write of writes) {
      const command = commandOf(database, write, this.#contextOf(usesDates));
      if ("ok" in command) return notApplied(command);
      commands.push(command);
    }
    const written = await writeLinked(commands, options, (command, { link, once }) =>
      this.#write({ ...command, link }, once),
    );
    return written.ok ? { ok: true, results: written.results as DenoWriteResult[] } : written;
  }

  #contextOf(usesDates: boolean): WriteContext {
    return { wallMs: this.#clock.wallMs(), usesDates, readMessage: this.#readMessage };
  }

  async #write(command: DenoWriteCommand, options: WriteOptions) {
    // The access of the caller may have ended without this node's knowledge. Then `signal` aborts now.
    const failure = this.#replica.isBehind() ? await this.#replica.refresh() : null;
    return failure ? notApplied(failure) : this.#replica.write(command, options);
  }

  /** Repeats `run` until it succeeds, or fails for another reason than a missing leader, or until `signal` aborts. */
  async #held<T>(run: () => Promise<Result<T>>, signal?: AbortSignal): Promise<Result<T>> {
    const untilMs = this.#clock.monotonicMs() + holdMs;
    for (;;) {
      const answer = await run();
      if (answer.ok || !isPassing(answer) || this.#clock.monotonicMs() >= untilMs) return answer;
      await delay(this.#clock, retryMs);
      if (signal?.aborted) return answer;
    }
  }

  async read(database: string, ranges: readonly ReadRange[]): Promise<Result<Ranges>> {
    const rows = ranges.reduce((sum, { limit }) => sum + limit, 0);
    if (ranges.length > rangesMax) return tooMany("ranges", ranges.length, rangesMax);
    if (rows > rowsMax) return tooMany("rows", rows, rowsMax);
    if (ranges.some(({ limit }) => limit < 1)) return badRequest("a limit is less than 1");
    for (const { start, end } of ranges) {
      const wrong =
        lengthProblem(start, denoKeyBytesMax + 1) ?? lengthProblem(end, denoKeyBytesMax + 1);
      if (wrong !== null) return wrong;
    }
    const prefix = denoPrefix(database);
    return this.#readNewest(ranges.map((range) => queryOf(prefix, range)));
  }

  async exists(prefix: string): Promise<Result<{ readonly exists: boolean }>> {
    const name = prefix.slice("deno/".length);
    // Without its slash, the name is only the beginning of names.
    const start = name.endsWith("/")
      ? denoPrefix(name.slice(0, -1))
      : denoPrefix(name).slice(0, -1);
    const first = { limit: 1, reverse: false, after: null, keysOnly: true, bytesMax: Infinity };
    const found = await this.#readNewest([
      { type: "list", range: prefixRange(start), groups: null, ...first },
    ]);
    return found.ok ? { ok: true, exists: found.ranges.flat().length > 0 } : found;
  }

  #readNewest(queries: readonly Query[]): Promise<Result<Ranges>> {
    return this.#held(async () => {
      const failure = await this.#replica.becomeNewest();
      return failure ?? readRanges(this.#replica, queries);
    });
  }

  async watch(
    database: string,
    keys: readonly Uint8Array[],
    { signal }: { readonly signal: AbortSignal },
  ): Promise<Result<{ readonly states: WatchedStates }>> {
    if (keys.length > watchedKeysMax) return tooMany("keys", keys.length, watchedKeysMax);
    for (const key of keys) {
      const wrong = keyProblem(key);
      if (wrong !== null) return wrong;
    }
    const prefix = denoPrefix(database);
    const watched = keys.map((key) => prefix + byteText(key));
    const opened = await this.#held(
      async () => (await this.#replica.becomeNewest()) ?? this.#replica.watchKeys(watched, signal),
      signal,
    );
    if (!opened.ok) return opened;
    const queries = watched.map((key): Query => ({ type: "get", key }));
    const states = async function* (replica: ReplicaAccess): WatchedStates {
      let isChanged = true;
      const batches = opened.batches[Symbol.asyncIterator]();
      try {
        while (!signal.aborted) {
          const found: Result<Ranges> | null = isChanged
            ? await readRanges(replica, queries)
            : null;
          if (found?.ok === false && !lacksResponseRoom(found)) return;
          // While the rows wait for room, the client gets signs of life.
          yield found?.ok ? found.ranges.map(([row]) => row ?? null) : null;
          if (found?.ok === false) continue;
          const { done, value: batch } = await batches.next();
          if (done === true || batch.some(({ type }) => type === "over")) return;
          isChanged = batch.some(({ type }) => type !== "progress");
        }
      } finally {
        await batches.return?.();
      }
    };
    return { ok: true, states: states(this.#replica) };
  }
}

/** Whether the request was not executed, and a retry on this node may soon succeed. */
const isPassing = ({ code, outcome }: Failure): boolean =>
  outcome !== "unknown" && code === "no_leader";

// ------------------------------------------------------------------ reads

/** Reading one key is much cheaper than reading a range. */
function queryOf(prefix: string, { start, end, limit, reverse }: ReadRange): Query {
  const first = prefix + byteText(start);
  const last = prefix + byteText(end);
  if (last === `${first}\0`) return { type: "get", key: first };
  const range = { start: first, end: last };
  const all = { after: null, keysOnly: false, bytesMax: Infinity, groups: null };
  return { type: "list", range, limit, reverse, ...all };
}

function rangesOf(queries: readonly Query[], look: AnswerOfQuery): Result<Ranges> {
  const ranges: (readonly Row[])[] = [];
  for (const query of queries) {
    const found = look(query);
    if (!found.ok) return found;
    ranges.push(rowsIn(found.answer));
  }
  return { ok: true, ranges };
}

function rowsIn(answer: QueryResult): readonly Row[] {
  if (answer.type === "list") return answer.rows;
  assert(answer.type === "get", "rows were asked for");
  return answer.row === null ? [] : [answer.row];
}

// ------------------------------------------------------------------ writes

/** Besides a write, its command depends on these. `usesDates`: how its times become deadlines. */
interface WriteContext {
  readonly readMessage: ReadMessage;
  readonly wallMs: number;
  readonly usesDates: boolean;
}

function commandOf(
  database: string,
  { checks, mutations, enqueues }: AtomicWrite,
  context: WriteContext,
): DenoWriteCommand | Failure {
  if (checks.length > denoChecksMax) return tooMany("checks", checks.length, denoChecksMax);
  const mutationCount = mutations.length + enqueues.length;
  if (mutationCount > denoMutationsMax) {
    return tooMany("mutations", mutationCount, denoMutationsMax);
  }
  const command = { checks: [] as DenoCheck[], mutations: [] as DenoMutation[] };
  let bytes = 0;
  for (const { key, versionstamp } of checks) {
    const wrong = keyProblem(key) ?? versionstampProblem(versionstamp);
    if (wrong !== null) return wrong;
    bytes += key.byteLength;
    command.checks.push({ key: byteText(key), revision: revisionOf(versionstamp) });
  }
  for (const mutation of mutations) {
    const wrong = keyProblem(mutation.key);
    if (wrong !== null) return wrong;
    bytes += mutation.key.byteLength + (mutation.value?.data.byteLength ?? 0);
    const made = mutationOf(mutation, context);
    if ("ok" in made) return made;
    command.mutations.push(made);
  }
  for (const message of enqueues) {
    bytes += message.byteLength;
    const made = enqueueOf(message, context);
    if ("ok" in made) return made;
    command.mutations.push(made);
  }
  if (bytes <= writeBytesMax) return { op: "deno", database, ...command };
  return rejected(`the atomic write has ${bytes} bytes; the maximum is ${writeBytesMax}`);
}

const keyProblem = (key: Uint8Array): Failure | null =>
  key.byteLength === 0 ? rejected("a key is empty") : lengthProblem(key, denoKeyBytesMax);

function lengthProblem({ byteLength }: Uint8Array, max: number): Failure | null {
  if (byteLength <= max) return null;
  return rejected(`a key has ${byteLength} bytes; the maximum is ${max}`);
}

/** An empty versionstamp says that the key is missing. */
function versionstampProblem({ byteLength }: Uint8Array): Failure | null {
  if (byteLength === 0 || byteLength === versionstampBytes) return null;
  return rejected(`a versionstamp has ${byteLength} bytes; it must have ${versionstampBytes}`);
}

/** A versionstamp of another server is one that no row has. */
function revisionOf(versionstamp: Uint8Array): number {
  if (versionstamp.byteLength === 0) return 0;
  let revision = 0;
  for (const byte of versionstamp.subarray(0, 8)) revision = revision * 256 + byte;
  const isOwn = versionstamp[8] === 0 && versionstamp[9] === 0 && revision > 0;
  return isOwn && Number.isSafeInteger(revision) ? revision : noRevision;
}

/** The position is the number in the message. */
const kinds = [null, "set", "delete", "sum", "max", "min", null, null, null, "setStamped"] as const;

function mutationOf(given: Mutation, context: WriteContext): DenoMutation | Failure {
  const op = kinds[given.mutationType] ?? null;
  const key = byteText(given.key);
  if (op === null) return rejected(`there is no mutation of type ${given.mutationType}`);
  if (op === "delete") return { op, key };
  const value = valueOf(given.value);
  if ("ok" in value) return value;
  const deadline = deadlineOf(Number(given.expireAtMs), context);
  if (op !== "sum") return { op, key, value, ...deadline };
  return {
    op,
    key,
    value,
    ...deadline,
    min: given.sumMin,
    max: given.sumMax,
    clamps: given.sumClamp,
  };
}

function deadlineOf(atMs: number, { wallMs, usesDates }: WriteContext): DenoDeadline {
  if (atMs <= 0) return { ttlMs: null };
  if (usesDates)
    return { ttlMs: null, expiresAtMs: Math.min(dateMsMax, Math.max(dateMsMin, atMs)) };
  return { ttlMs: Math.min(ttlMsMax, Math.max(1, atMs - Math.floor(wallMs))) };
}

function enqueueOf(
  message: Uint8Array,
  { wallMs, readMessage }: WriteContext,
): DenoMutation | Failure {
  const enqueue = readMessage("Enqueue", message);
  if (enqueue === null) return rejected("a value for the queue is not a message Enqueue");
  const { payload, deadlineMs } = enqueue;
  if (payload.byteLength > denoValueBytesMax) {
    const detail = `a value for the queue has ${payload.byteLength} bytes`;
    return rejected(`${detail}; the maximum is ${denoValueBytesMax}`);
  }
  const delayMs = Math.min(ttlMsMax, Number(deadlineMs) - Math.floor(wallMs));
  const ttlMs = delayMs > 0 ? delayMs : null;
  return { op: "enqueue", key: "", value: { encoding: "bytes", data: message }, ttlMs };
}

function valueOf(given: Mutation["value"]): DenoValue | Failure {
  const encoding = encodings[given?.encoding ?? 0];
  if (given === undefined || encoding === undefined) {
    return rejected("a mutation has no value with a known encoding");
  }
  const { data } = given;
  if (encoding === "u64" && data.byteLength !== 8) {
    return rejected("an unsigned integer does not have 8 bytes");
  }
  if (data.byteLength <= denoValueBytesMax) return { encoding, data };
  return rejected(`a value has ${data.byteLength} bytes; the maximum is ${denoValueBytesMax}`);
}

const readRanges = (replica: ReplicaAccess, queries: readonly Query[]): Promise<Result<Ranges>> =>
  replica.readNow(queries, (look) => rangesOf(queries, look));
