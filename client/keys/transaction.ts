/**
 * Transactions: conditions and operations on any keys, executed together or not at all.
 *
 *   const { succeeded } = await kv
 *     .txn()
 *     .when({ key: "seat/7", exists: false })
 *     .do({ op: "put", key: "seat/7", value: "Ada" }, { op: "incr", key: "taken" })
 *     .otherwise({ op: "get", key: "seat/7" })
 *     .commit();
 *
 *   1. `when`, `do` and `otherwise` collect conditions and operations. `and` copies those of another transaction, such as
 *      that of another typed store. These methods send nothing.
 *   2. `commit` sends all of them in one request.
 *   3. The nodes execute the operations of `do` if all conditions are met, otherwise those of `otherwise`.
 *   4. Each operation has its result at the same place in the list. TypeScript knows the type of each result,
 *      because the names of the operations are type parameters.
 *
 * Two files of this folder build on transactions: `update.ts` changes a value that no other client has changed
 * meanwhile, and `dot-keys.ts` writes keys that a URL cannot name. `listing.ts` reads a range of keys in
 * pages. `key-calls.ts` has the calls about one key.
 */

import { isBytes } from "../wire/realms.ts";
import { newJobJson, type NewJobJson } from "../requests/new-job.ts";
import type { AddOptions, GroupOptions } from "../wire/job-options.ts";
import { base64Of, type Value } from "../values/bytes.ts";
import type { JoinedTransaction, ResultList, Results } from "./joined-transaction.ts";
import { lifetimeJson, type Lifetime } from "./lifetime.ts";
import { dateMsOf, isDate, type ExpiryDate } from "../values/date.ts";
import { badArgument, type KvError } from "../values/error.ts";
import { entryOfJson, isJsonRow, bytesOfJson, type Entry } from "../values/entry.ts";
import { isObjectValue, jsonBytesOf, storable, type GivenValue } from "../values/forms.ts";
import { integerOf, type Integer } from "../values/integer.ts";
import { valueCopyOf } from "../values/value-bytes.ts";
import { ttlText } from "../requests/request-parts.ts";
import type { DeletionSelection, Selection } from "../values/selection.ts";
import { millisecondsOf, type Duration } from "../values/time.ts";
import type { ClientOrigin } from "../requests/endpoints.ts";
import type { WriteCallOptions } from "../requests/options.ts";

/** A condition on a key, a lock or an election. A key that does not exist has revision 0. */
export type Condition<V = Value> = { readonly not?: boolean } & (
  | { readonly key: string; readonly revision: number }
  | { readonly key: string; readonly createRevision: number }
  | { readonly key: string; readonly exists: boolean }
  | { readonly key: string; readonly value: V }
  /** The holder of the lock has this token. 0: no client holds it. */
  | { readonly lock: string; readonly token: number }
  /** The leader of the election has this token. 0: the election has no leader. */
  | { readonly election: string; readonly token: number }
);

export type Operation<V = Value> =
  | {
      readonly op: "put";
      readonly key: string;
      readonly value: V;
      readonly contentType?: string;
      /** `keep`: the key keeps its deadline or its lease. */
      readonly ttl?: Duration;
      readonly expiresAt?: ExpiryDate | null | undefined;
      readonly lease?: number;
    }
  | { readonly op: "get" | "delete"; readonly key: string }
  | ({ readonly op: "range"; readonly limit?: number } & Selection)
  | ({ readonly op: "deleteRange"; readonly limit?: number } & DeletionSelection)
  | {
      readonly op: "incr";
      readonly key: string;
      readonly by?: Integer;
      readonly min?: Integer;
      readonly max?: Integer;
      /** The time to live of a counter that this operation creates. */
      readonly ttl?: Duration;
    }
  | TouchOperation
  | { readonly op: "max" | "min"; readonly key: string; readonly value: Integer }
  | { readonly op: "append"; readonly key: string; readonly value: Value };

/** Adds a job as `kv.jobs(queue).add(value, options)` does. It counts as two operations. */
export interface JobOperation extends AddOptions, GroupOptions {
  readonly op: "addJob";
  readonly queue: string;
  readonly value: GivenValue;
}

const encodedJob = Symbol("encodedJob");

/** The operation of `queue.adding`. Its queue has already checked and encoded the value and the options. */
type EncodedJobOperation = JobOperation & { readonly [encodedJob]?: NewJobJson };

/** The operation that adds `job` as it is now. */
export function operationOfJob(queue: string, job: NewJobJson): EncodedJobOperation {
  const copy = JSON.parse(JSON.stringify(job)) as NewJobJson;
  return { op: "addJob", queue, value: "", [encodedJob]: copy };
}

/** An operation on a stream. `appending`, `creating` and `closing` of `kv.stream(name)` make them. */
export interface StreamOperation {
  readonly op: "createStream" | "appendStream" | "restartStream" | "deleteStream";
  readonly stream: string;
  readonly value?: Value;
  readonly contentType?: string;
  readonly close?: boolean;
  /** The append fails unless this is the last offset. */
  readonly after?: string;
  readonly owner?: string;
  readonly keep?: Duration;
  readonly ttl?: Duration;
  readonly expiresAt?: ExpiryDate;
}

/** An operation on a job that exists. `signalling` and `cancelling` of its queue make them. */
export type OperationOnJob = { readonly queue: string; readonly id: string } & (
  | {
      readonly op: "signalJob";
      readonly name: string;
      /** As JSON. */
      readonly value?: string | undefined;
    }
  | { readonly op: "cancelJob"; readonly children?: boolean | undefined }
);

/** An operation on keys, on a stream or on a job. */
export type AnyOperation<V = Value> =
  | Operation<V>
  | JobOperation
  | OperationOnJob
  | StreamOperation;

const isOnQueue = (operation: AnyOperation<unknown>): operation is JobOperation | OperationOnJob =>
  operation.op === "addJob" || operation.op === "signalJob" || operation.op === "cancelJob";

const isOnStream = (operation: AnyOperation<unknown>): operation is StreamOperation =>
  typeof operation.op === "string" && operation.op.endsWith("Stream");

/** Gives a key a date or a time to live. `ttl: null` removes its deadline. */
export type TouchOperation =
  | { readonly op: "touch"; readonly key: string; readonly expiresAt: ExpiryDate }
  | { readonly op: "touch"; readonly key: string; readonly ttl: Duration | null };

/** The result of the operation at the same place in the list. */
export type OperationResult<E = Entry> =
  | { readonly op: "put"; readonly revision: number }
  | { readonly op: "get" | "touch"; readonly entry: E | undefined }
  | { readonly op: "delete" | "deleteRange"; readonly deleted: number }
  | { readonly op: "range"; readonly entries: readonly E[]; readonly more: boolean }
  | { readonly op: "incr" | "max" | "min"; readonly value: Integer }
  | { readonly op: "append"; readonly value: Uint8Array };

interface JobResult {
  readonly op: "addJob";
  readonly revision: number;
  /** The id of the job. Set if the operation has `id`, `at`, `keepId`, `keep`, `group`, or a `priority` other than 0. */
  readonly id?: string;
  /** Set together with `id`. False if the id was taken: the transaction has then skipped this job. */
  readonly added?: boolean;
}

interface StreamResult {
  readonly op: StreamOperation["op"];
  /** The offset after the last message. Null if there was no stream to delete. */
  readonly offset: string | null;
  readonly created: boolean;
}

type ResultOnJob =
  /** `first` is false if the job has an earlier signal of the name that it has not rejected. */
  | { readonly op: "signalJob"; readonly first: boolean }
  | { readonly op: "cancelJob"; readonly cancelled: boolean };

export type AnyResult<E = Entry> = OperationResult<E> | JobResult | ResultOnJob | StreamResult;

export type Names = readonly AnyOperation["op"][];
type KeyNames = readonly Operation["op"][];

/** The results of operations with these names. A place whose operation is not known has any result. */
type ResultsOf<N extends Names, E> = readonly (
  | OperationResult<E>
  | (N extends KeyNames ? never : JobResult)
  | (Extract<N[number], ResultOnJob["op"]> extends never ? never : ResultOnJob)
  | (Extract<N[number], StreamResult["op"]> extends never ? never : StreamResult)
)[] & {
  readonly [At in Exclude<keyof N, keyof Names>]: AnyResult<E> & { readonly op: N[At] };
};

export interface TransactionResult<N extends Names = KeyNames, E = Entry> {
  /** True if all conditions were met and the operations of `do` were executed, otherwise those of `otherwise`. */
  readonly succeeded: boolean;
  readonly results: ResultsOf<N, E>;
  readonly revision: number;
}

/** `succeeded` tells which operations the results belong to. */
type Committed<Then extends Names, Else extends Names, Conditional, E> = Conditional extends false
  ? TransactionResult<Then, E>
  : | (TransactionResult<Then, E> & { readonly succeeded: true })
    | (TransactionResult<Else, E> & { readonly succeeded: false });

/** The form in which a transaction shows keys and values. */
export interface TransactionView<V, E> {
  readonly condition: (condition: Condition<V>) => Condition;
  readonly operation: (operation: Operation<V>) => Operation;
  /** Undefined leaves the entry out. */
  readonly entry: (entry: Entry) => E | undefined;
  /** The name of the keyspace, for errors and for `and`. */
  readonly keyspace?: string;
  /** An object that only the clients of one `connect` share. `and` compares it. */
  readonly origin?: ClientOrigin;
}

/** An operation as the nodes get it, and the function with which its store shows the entries of its result. */
interface StoredOperation {
  readonly operation: AnyOperation;
  readonly entry: (entry: Entry) => unknown;
}

/** The part of a transaction, with the JSON of its value if that is an object or an array. */
function withJson<Part extends object>(part: Part): Part {
  const { value, op, key } = part as { value?: unknown; op?: string; key?: string };
  if (!isObjectValue(value)) return part;
  if (op === undefined) return { ...part, value: jsonBytesOf(value, key) };
  if (op !== "put" && op !== "addJob") return part;
  const [stored, described] = storable(value, part, key);
  return { ...described, value: stored };
}

export const plainView: TransactionView<GivenValue, Entry> = {
  condition: (condition) => withJson(condition) as Condition,
  operation: (operation) => withJson(operation) as Operation,
  entry: (entry) => entry,
};

type OperationsOf<N extends Names, V> = {
  readonly [At in keyof N]: AnyOperation<V> & { readonly op: N[At] };
};

export interface TransactionJson {
  readonly if: readonly object[];
  readonly then: readonly object[];
  readonly else: readonly object[];
}

/** Names the method that `job.commit` uses. It is the same in all copies of this library that a program has. */
export const prepareCommit: unique symbol = Symbol.for("kv.prepareCommit");

export const keyspaceOfCommit: unique symbol = Symbol.for("kv.keyspaceOfCommit");

/** Names the parts of a transaction, for `tx-run.ts`. */
export const partsOfCommit: unique symbol = Symbol("partsOfCommit");

interface TransactionParts {
  readonly conditions: readonly Condition[];
  readonly operations: readonly AnyOperation[];
  readonly hasOtherwise: boolean;
  readonly client: ClientOfView;
}

export type CommitVerdict = Pick<TransactionResult, "succeeded">;

/** A transaction whose `commit` resolves to `Done`. */
export interface PreparableCommit<Done> {
  readonly [keyspaceOfCommit]?: string | undefined;
  /**
   * Copies the transaction as it is now. The returned function commits the copy. `last` has the JSON of further operations
   * of `do`, which get no results.
   */
  [prepareCommit](): (options: WriteCallOptions, ...last: object[]) => Promise<Done>;
}

/** `Then` and `Else` are the names of the operations, so that the results have their types. */
export class Transaction<
  Then extends Names = KeyNames,
  Else extends Names = KeyNames,
  Conditional extends boolean = boolean,
  V = GivenValue,
  E = Entry,
> {
  readonly #conditions: Condition[] = [];
  readonly #then: StoredOperation[] = [];
  readonly #otherwise: StoredOperation[] = [];
  readonly #send: (json: TransactionJson, options: WriteCallOptions) => Promise<unknown>;
  readonly #view: TransactionView<V, E>;
  /** Set if a method has thrown. The transaction then lacks a part, so it must not commit the rest. */
  #broken: { readonly cause: unknown } | null = null;

  constructor(
    send: (json: TransactionJson, options: WriteCallOptions) => Promise<unknown>,
    view: TransactionView<V, E>,
  ) {
    this.#send = send;
    this.#view = view;
  }

  /** Adds conditions. All of them have to be met. */
  when(...conditions: readonly Condition<V>[]): Transaction<Then, Else, true, V, E> {
    return this.#build(() => {
      conditions.forEach(checkPart, "when");
      for (const condition of conditions)
        this.#conditions.push(copyOf(this.#view.condition(condition)));
    }) as never;
  }

  /** Adds operations that are executed if all conditions are met. */
  do<const N extends Names>(
    ...operations: OperationsOf<N, V>
  ): Transaction<[...Then, ...N], Else, Conditional, V, E>;
  do(...operations: readonly AnyOperation<V>[]): unknown {
    return this.#build(() => {
      operations.forEach(checkPart, "do");
      for (const operation of operations) this.#then.push(this.#stored(operation));
    });
  }

  /** Adds operations that are executed if a condition is not met. */
  otherwise<const N extends Names>(
    ...operations: OperationsOf<N, V>
  ): Transaction<Then, [...Else, ...N], Conditional, V, E>;
  otherwise(...operations: readonly AnyOperation<V>[]): unknown {
    return this.#build(() => {
      operations.forEach(checkPart, "otherwise");
      for (const operation of operations) this.#otherwise.push(this.#stored(operation));
    });
  }

  /**
   * Appends the conditions and operations that `part` has now, and leaves `part` unchanged. They keep the prefix and the codec
   * of their store. If all conditions of all parts are met, every `do` is executed, otherwise every `otherwise`.
   * Throws `bad_request` if `part` belongs to another keyspace or to another `connect`.
   */
  and<T extends Names, O extends Names, C extends boolean, PartV, PartE>(
    part: Transaction<T, O, C, PartV, PartE>,
  ): JoinedTransaction<
    [...ResultList<Then, E>, ...ResultList<T, PartE>],
    [...ResultList<Else, E>, ...ResultList<O, PartE>],
    Conditional | C
  >;
  and<T extends Results, O extends Results, C extends boolean>(
    part: JoinedTransaction<T, O, C>,
  ): JoinedTransaction<
    [...ResultList<Then, E>, ...T],
    [...ResultList<Else, E>, ...O],
    Conditional | C
  >;
  and(part: unknown, ...further: readonly unknown[]): unknown {
    return this.#build(() => {
      if (further.length > 0) throw badPart("`and` takes one part; use `and(first).and(second)`");
      if (typeof part !== "object" || part === null || !(#view in part)) throw noPart(part);
      if (part === this)
        throw badPart("`part` is the transaction itself; start each part with its own `txn()`");
      checkSameClient(this.#view, part.#view);
      if (part.#broken !== null) throw lacksPart(part.#broken);
      for (const condition of part.#conditions) this.#conditions.push(condition);
      for (const operation of part.#then) this.#then.push(operation);
      for (const operation of part.#otherwise) this.#otherwise.push(operation);
    });
  }

  #build(addParts: () => void): this {
    try {
      addParts();
      return this;
    } catch (cause) {
      this.#broken ??= { cause };
      throw cause;
    }
  }

  /**
   * Sends the transaction. Rejects with `conflict` if an operation is not possible, such as `incr` on text. Nothing
   * was changed then. Rejects with `bad_request` if `when`, `do`, `otherwise` or `and` has thrown.
   */
  async commit(options: WriteCallOptions = {}): Promise<Committed<Then, Else, Conditional, E>> {
    return this[prepareCommit]()(options);
  }

  get [keyspaceOfCommit](): string | undefined {
    return this.#view.keyspace;
  }

  get [partsOfCommit](): TransactionParts {
    return {
      conditions: this.#conditions,
      operations: this.#then.map(({ operation }) => operation),
      hasOtherwise: this.#otherwise.length > 0,
      client: this.#view,
    };
  }

  [prepareCommit](): (
    options: WriteCallOptions,
    ...last: object[]
  ) => Promise<Committed<Then, Else, Conditional, E>> {
    const json = {
      if: this.#conditions.map(withBytes),
      then: this.#then.map(({ operation }) => operationJson(operation)),
      else: this.#otherwise.map(({ operation }) => operationJson(operation)),
    };
    // The program may add operations while the request is under way.
    const [ifMet, otherwise] = [[...this.#then], [...this.#otherwise]];
    const broken = this.#broken;
    return async (options, ...last) => {
      if (broken !== null) throw lacksPart(broken);
      const whole = last.length === 0 ? json : { ...json, then: [...json.then, ...last] };
      const answer = (await this.#send(whole, options)) as {
        readonly succeeded: boolean;
        readonly results: readonly unknown[];
        readonly revision: number;
      };
      const { succeeded, results, revision } = answer;
      const side = succeeded ? ifMet : otherwise;
      return {
        succeeded,
        results: side.map(({ operation, entry }, at) =>
          viewed(resultOf(operation.op, results[at]), entry),
        ),
        revision,
      } as never;
    };
  }

  #stored(given: AnyOperation<V> | TouchOperation): StoredOperation {
    // A view changes only the key of a touch, in any of its forms.
    const operation = given as AnyOperation<V>;
    const placed =
      isOnQueue(operation) || isOnStream(operation)
        ? withJson(operation)
        : this.#view.operation(operation);
    return { operation: copyOf(placed), entry: this.#view.entry };
  }
}

function viewed(result: AnyResult, entry: StoredOperation["entry"]): AnyResult<unknown> {
  switch (result.op) {
    case "range":
      return { ...result, entries: result.entries.map(entry).filter((each) => each !== undefined) };
    case "get":
    case "touch":
      return { ...result, entry: result.entry === undefined ? undefined : entry(result.entry) };
    default:
      return result;
  }
}

const badPart = (detail: string): KvError =>
  badArgument(detail, "part", { outcome: "not_applied" });

function lacksPart({ cause }: { readonly cause: unknown }): KvError {
  const reason = cause instanceof Error ? ` (${cause.message})` : "";
  const detail = `the transaction lacks a part, because one of its methods has thrown${reason}; start again with a new \`txn()\``;
  return badArgument(detail, "part", { outcome: "not_applied", cause });
}

/** The error for an argument of `and` that lacks the private fields of this class. */
function noPart(given: unknown): KvError {
  const isOfOtherCopy = typeof given === "object" && given !== null && prepareCommit in given;
  return badPart(
    isOfOtherCopy
      ? "`part` comes from another copy of the library kv; make all parts with one client"
      : "`part` is not a transaction; use `store.txn().do(…)` without `commit()`, or `queue.adding(value)`",
  );
}

type ClientOfView = Pick<TransactionView<unknown, unknown>, "keyspace" | "origin">;

/** One client sends all parts. A part of another client would reach a keyspace or a cluster that its program has not named. */
export function checkSameClient(own: ClientOfView, other: ClientOfView, name = "part"): void {
  if (other.origin === own.origin && other.keyspace === own.keyspace) return;
  const detail =
    other.origin === own.origin
      ? `is for the keyspace ${other.keyspace}, but the transaction is for the keyspace ${own.keyspace}; make all ${name}s with the client of one keyspace`
      : `comes from another \`connect\`; make all ${name}s with one client`;
  throw badArgument(`\`${name}\` ${detail}`, name, { outcome: "not_applied" });
}

/** For programs that no compiler has checked. */
function checkPart(this: "when" | "do" | "otherwise", part: unknown): void {
  if (typeof part === "object" && part !== null) return checkGuards(this, part);
  const example = this === "when" ? '{ key: "a", exists: true }' : '{ op: "get", key: "a" }';
  const detail = `\`${this}\` takes objects, such as ${example}`;
  throw badArgument(detail, this, { outcome: "not_applied" });
}

const comparisons = ["revision", "createRevision", "exists", "value", "token"];

/** JSON leaves out a field that is undefined, so the nodes could not reject it. */
function checkGuards(method: string, part: object): void {
  const guards = method === "when" ? comparisons : ["ifMatch", "ifNoneMatch"];
  const unset = guards.find((name) => name in part && Reflect.get(part, name) === undefined);
  if (unset === undefined) return;
  const advice = method === "when" ? "set it, or leave it out" : "conditions belong in `when`";
  const detail = `\`${unset}\` in ${method} is undefined; ${advice}`;
  throw badArgument(detail, unset, { outcome: "not_applied" });
}

/** A condition or an operation as it is now. The program may change or reuse its object, its lists and its bytes. */
function copyOf<Part extends object>(part: Part): Part {
  const { value, retry, keysIfFailed, at, expiresAt } = part as AddOptions &
    Lifetime & { value?: unknown };
  const copy = { ...part };
  if (ArrayBuffer.isView(value)) Object.assign(copy, { value: valueCopyOf(value as Uint8Array) });
  if (Array.isArray(retry)) Object.assign(copy, { retry: retry.slice() });
  if (Array.isArray(keysIfFailed)) Object.assign(copy, { keysIfFailed: keysIfFailed.slice() });
  if (at instanceof Date) Object.assign(copy, { at: at.getTime() });
  if (isDate(expiresAt)) Object.assign(copy, { expiresAt: expiresAt.getTime() });
  return copy;
}

function withBytes(part: object): object {
  const { value } = part as { value?: unknown };
  if (!isBytes(value)) return part;
  return { ...part, value: undefined, valueBase64: base64Of(value) };
}

function streamJson(operation: StreamOperation): object {
  const { keep, ttl, expiresAt } = operation;
  return {
    ...withBytes(operation),
    keep: keep === undefined ? keep : `${millisecondsOf(keep, "keep", "not_applied")}ms`,
    ttl: ttlText(ttl),
    expiresAt: expiresAt === undefined ? expiresAt : dateMsOf(expiresAt),
  };
}

function operationJson(operation: AnyOperation): object {
  if (isOnStream(operation)) return streamJson(operation);
  const { op } = operation;
  switch (op) {
    case "put":
    case "touch":
      return { ...withBytes(operation), ...lifetimeJson(operation) };
    case "incr": {
      const { key, by, min, max } = operation;
      const bounds = { min: min?.toString(), max: max?.toString() };
      return { op, key, by: by?.toString(), ...bounds, ttl: ttlText(operation.ttl) };
    }
    case "max":
    case "min":
      return { op, key: operation.key, value: operation.value.toString() };
    case "addJob": {
      const job = (operation as EncodedJobOperation)[encodedJob];
      if (job !== undefined) return { op, queue: operation.queue, ...job };
      // The node rejects the fields that it does not know.
      return {
        ...operation,
        value: undefined,
        ...newJobJson(operation.value as Value, operation),
      };
    }
    default:
      return withBytes(operation);
  }
}

function resultOf(op: AnyOperation["op"], json: unknown): AnyResult {
  const fields = (json ?? {}) as Readonly<Record<string, unknown>>;
  switch (op) {
    case "put":
      return { op, revision: Number(fields["revision"]) };
    case "addJob": {
      const { id, added } = fields;
      const identity = typeof id === "string" && { id, added: added === true };
      return { op, revision: Number(fields["revision"]), ...identity };
    }
    case "signalJob":
      return { op, first: fields["first"] === true };
    case "cancelJob":
      return { op, cancelled: fields["cancelled"] === true };
    case "get":
    case "touch": {
      // The get of a typed store may be sent as a range (`only-keys.ts`).
      const row: unknown = Array.isArray(fields["rows"]) ? fields["rows"][0] : json;
      return { op, entry: isJsonRow(row) ? entryOfJson(row) : undefined };
    }
    case "delete":
    case "deleteRange":
      return { op, deleted: Number(fields["deleted"]) };
    case "range": {
      const { rows } = fields;
      const entries = Array.isArray(rows) ? rows.filter(isJsonRow).map(entryOfJson) : [];
      return { op, entries, more: fields["more"] === true };
    }
    case "incr":
    case "max":
    case "min":
      return { op, value: integerOf(fields["value"]) };
    case "append":
      return { op, value: bytesOfJson(fields) };
    case "createStream":
    case "appendStream":
    case "restartStream":
    case "deleteStream":
      return { op, offset: fields["offset"] as string | null, created: fields["created"] === true };
    default:
      return op satisfies never;
  }
}
