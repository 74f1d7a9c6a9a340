/**
 * KV Connect, the protocol of Deno KV's clients: Deno's own, and `@deno/kv` on other runtimes.
 *
 * | path | answer |
 * |---|---|
 * | `POST /`, `POST /deno/NAME` | the metadata of a database: where its data is, for a day. It needs no leader |
 * | `POST …/v2/snapshot_read`, `…/v2/atomic_write` | reads and writes |
 * | `POST …/v2/atomic_writes` | many writes in their order. Only the client library knows it, so its failures are problem documents |
 * | `POST …/v2/watch` | rows, whenever they change, as one answer without an end |
 *
 * The clients repeat a request after status 503, and fail after any other error. So 503 is for requests that were
 * certainly not executed or do no harm twice, and 429 is never used. Failures are text, so `X-KV-Outcome` has the outcome.
 */

import { Buffer } from "node:buffer";
import { createHash } from "node:crypto";
import { fingerprintBytes } from "../../../state/commands/command.ts";
import type { DenoRejection, DenoWriteResult } from "../state/deno-write.ts";
import { bytesOfText, denoPrefix } from "../state/deno-write.ts";
import { rowBytesOf } from "../../../state/commands/result-bytes.ts";
import type { Row } from "../../../state/commands/row.ts";
import {
  unbuffered,
  type HttpAnswer,
  type RequestHead,
  type Requester,
} from "../../../api/http/answer.ts";
import { parseRequestJson } from "../../../store/format/request-json.ts";
import { BodyPieces, wholeBodyBytesMax } from "../../../api/http/pieces.ts";
import { problemAnswer } from "../../../api/http/problem.ts";
import type { Random } from "../../../ports.ts";
import { must, unreachable } from "../../../base/assert.ts";
import type { AtomicWrite, DenoPort, WatchedStates } from "../store/deno-port.ts";
import { badRequest, withoutTokens, httpStatusOf, type Failure } from "../../../store/failure.ts";
import { shortLifePrefix, type WriteOptions } from "../../../store/options.ts";
import {
  encodingNumber,
  readMessage,
  readOutputPieces,
  writeMessage,
  type KvEntry,
} from "../store/messages.ts";

export type DenoAction = "metadata" | "snapshot_read" | "atomic_write" | "atomic_writes" | "watch";

export interface DenoCall {
  /** An empty name is the database at the path `/`. */
  readonly database: string;
  readonly action: DenoAction;
  readonly head: RequestHead;
  readonly body: Uint8Array;
  readonly requester: Requester;
}

const text = (status: number, body: string, outcome?: Failure["outcome"]): HttpAnswer => ({
  status,
  headers: {
    "Content-Type": "text/plain; charset=utf-8",
    "X-Content-Type-Options": "nosniff",
    ...(outcome === undefined ? {} : { "X-KV-Outcome": outcome }),
    ...(status === 503 ? { "Retry-After": "1" } : {}),
    ...(status === 401 ? { "WWW-Authenticate": "Bearer" } : {}),
  },
  body,
});

const message = (body: Uint8Array | BodyPieces): HttpAnswer => ({
  status: 200,
  headers: { "Content-Type": "application/x-protobuf", "X-Content-Type-Options": "nosniff" },
  body,
});

/** `isUnknown`: the request may have been executed, and executing it twice could do harm. */
export function denoFailure({ code, detail, outcome }: Failure, isUnknown = false): HttpAnswer {
  const shown = withoutTokens(detail);
  if (outcome === "unknown" && isUnknown) return text(409, shown, outcome);
  const status = httpStatusOf(code);
  const isPassing = status === 429 || status >= 500;
  return text(isPassing && code !== "internal" ? 503 : status, shown, outcome);
}

/** The answer if a request has failed on its way to the port, which may be on another node. */
export function failureOutsidePort({ action, body }: DenoCall, failure: Failure): HttpAnswer {
  const asked = action === "atomic_write" ? readMessage("AtomicWrite", body) : null;
  return denoFailure(failure, asked !== null && !isRepeatable(asked));
}

// ------------------------------------------------------------------ metadata

const dayMs = 86_400_000;
const nilId = "00000000-0000-0000-0000-000000000000";

/** A UUID that follows from the name, so that every node gives the same one. */
function databaseIdOf(database: string): string {
  if (database === "") return nilId;
  const hash = createHash("sha256").update(database).digest("hex");
  // RFC 9562 §5.8: version 8, and the variant.
  const parts = [hash.slice(0, 8), hash.slice(8, 12), `8${hash.slice(12, 15)}`];
  return [...parts, `8${hash.slice(15, 18)}`, hash.slice(18, 30)].join("-");
}

/** The answer has exactly the fields that the clients know, because some reject others. `prefix` is that of the keyspace. */
export function answerMetadata(
  { head, body, database }: DenoCall,
  prefix: string,
  wallMs: number,
): HttpAnswer {
  const version = newestVersion(body);
  if (version === null) {
    return text(400, 'send {"supportedVersions": […]} as JSON, with version 2 or 3 of KV Connect');
  }
  const metadata = {
    version,
    databaseId: databaseIdOf(database),
    endpoints: [
      { url: `${prefix}${database === "" ? "" : `/deno/${database}`}/v2`, consistency: "strong" },
    ],
    token: /^Bearer +(\S+)/i.exec(head.headers.get("authorization") ?? "")?.[1] ?? "none",
    expiresAt: new Date(wallMs + dayMs).toISOString(),
  };
  const headers = { "Content-Type": "application/json", "Cache-Control": "no-store" };
  return { status: 200, headers, body: JSON.stringify(metadata) };
}

function newestVersion(body: Uint8Array): 2 | 3 | null {
  const asked = parseRequestJson(body);
  if (!asked.ok) return null;
  const versions = (asked.value as { supportedVersions?: unknown } | null)?.supportedVersions;
  if (!Array.isArray(versions)) return null;
  if (versions.includes(3)) return 3;
  return versions.includes(2) ? 2 : null;
}

// ------------------------------------------------------------------ data

export interface DataOptions {
  readonly port: DenoPort;
  /** From the client's own header. Deno's client sends none. */
  readonly idempotency: WriteOptions;
  /** False if the request has `expiry=ttl`. */
  readonly usesDates: boolean;
  readonly random: Pick<Random, "bytes">;
}

/** Answers reads and writes. */
export async function answerData(
  { head, body, database, action }: DenoCall,
  options: DataOptions,
): Promise<HttpAnswer> {
  const given = head.headers.get("x-denokv-database-id");
  // The client has the metadata of another server, and asks for new ones.
  if (given !== null && given !== databaseIdOf(database)) return text(401, "another database");
  if (action === "atomic_writes") return answerWrites(body, database, options);
  return action === "atomic_write"
    ? answerWrite(body, database, options)
    : answerRead(body, database, options.port);
}

const malformed = (name: string): HttpAnswer => text(400, `the body is not a message ${name}`);

async function answerRead(body: Uint8Array, database: string, port: DenoPort): Promise<HttpAnswer> {
  const asked = readMessage("SnapshotRead", body);
  if (asked === null) return malformed("SnapshotRead");
  const found = await port.read(database, asked.ranges);
  if (!found.ok) return denoFailure(found);
  const start = denoPrefix(database).length;
  const ranges = found.ranges.map((rows) => ({ values: rows.map((row) => entryOf(row, start)) }));
  const answer = { ranges, readIsStronglyConsistent: true, status: 1 };
  const heldBytes = found.ranges.flat().reduce((sum, row) => sum + rowBytesOf(row), 0);
  if (heldBytes <= wholeBodyBytesMax) return message(writeMessage("SnapshotReadOutput", answer));
  return message(new BodyPieces({ heldBytes, pieces: readOutputPieces(answer).values() }));
}

/** `start`: where the key of the database begins in the key of the row. */
const entryOf = (row: Row, start: number): KvEntry => ({
  key: bytesOfText(row.key.slice(start)),
  value: row.value,
  encoding: encodingNumber(row),
  versionstamp: versionstampOf(row.revision),
});

/** The revision in 8 bytes, and two zero bytes. */
function versionstampOf(revision: number): Uint8Array {
  const bytes = new Uint8Array(10);
  new DataView(bytes.buffer).setBigUint64(0, BigInt(revision));
  return bytes;
}

const written = 1;
const checkFailed = 2;
const writeDisabled = 5;

async function answerWrite(
  body: Uint8Array,
  database: string,
  { port, idempotency, random, usesDates }: DataOptions,
): Promise<HttpAnswer> {
  const asked = readMessage("AtomicWrite", body);
  if (asked === null) return malformed("AtomicWrite");
  const hasKey = idempotency.idempotencyKey !== undefined;
  const once = hasKey ? idempotency : ownKey(random);
  const answer = await port.write(database, asked, { ...once, usesDates });
  if (!answer.ok) {
    // The clients would repeat a status of 507 for ever.
    if (answer.code === "no_space") {
      return message(writeOutput({ status: writeDisabled, detail: answer.detail }));
    }
    return denoFailure(answer, !isRepeatable(asked));
  }
  const { rejected } = answer.result;
  if (rejected !== null) return text(400, rejectionText(rejected, asked));
  return message(writeOutput(outputOf(answer.result, asked)));
}

/** The output of a write that was rejected has the reason in `detail`. */
function outputOf({ failedChecks, rejected, revision }: DenoWriteResult, asked: AtomicWrite) {
  if (rejected !== null) return { status: writeDisabled, detail: rejectionText(rejected, asked) };
  if (failedChecks.length > 0) return { status: checkFailed, failedChecks };
  return { status: written, versionstamp: versionstampOf(revision) };
}

/** After some failures only the first writes are executed. A retry with the same key executes the others. */
const needsKey = badRequest("a batch of writes needs an `Idempotency-Key`", "idempotency-key");

async function answerWrites(
  body: Uint8Array,
  database: string,
  { port, idempotency, usesDates }: DataOptions,
): Promise<HttpAnswer> {
  const writes = readMessage("AtomicWrites", body)?.writes;
  if (writes === undefined) return malformed("AtomicWrites");
  const lacksKey = writes.length > 0 && idempotency.idempotencyKey === undefined;
  const answer = lacksKey
    ? needsKey
    : await port.writeEach(database, writes, { ...idempotency, usesDates });
  if (!answer.ok) return problemAnswer(answer, { write: true });
  const outputs = writes.map((asked, at) =>
    outputOf(must(answer.results[at], "each write has a result"), asked),
  );
  return message(writeMessage("AtomicWritesOutput", { outputs }));
}

/**
 * If a leader dies, this node may send the write to the next one as well, because writes with equal keys are executed once.
 * The key is random, so no other write has it, and all fingerprints can be equal.
 */
const ownKey = (random: DataOptions["random"]): WriteOptions => ({
  idempotencyKey: `${shortLifePrefix}deno-${Buffer.from(random.bytes(16)).toString("hex")}`,
  fingerprint: new Uint8Array(fingerprintBytes),
});

const writeOutput = (output: Parameters<typeof writeMessage<"AtomicWriteOutput">>[1]) =>
  writeMessage("AtomicWriteOutput", output);

const repeatableTypes = [1, 2, 4, 5];

/** Whether doing the write twice does no more than doing it once. */
const isRepeatable = ({ checks, mutations, enqueues }: AtomicWrite): boolean =>
  checks.length + enqueues.length === 0 &&
  mutations.every(({ mutationType }) => repeatableTypes.includes(mutationType));

const operations = { 3: "sum", 4: "max", 5: "min" } as Readonly<Record<number, string>>;

function rejectionText(
  { why, position }: NonNullable<DenoWriteResult["rejected"]>,
  { mutations }: AtomicWrite,
): string {
  const { mutationType = 0 } = mutations[position] ?? {};
  return reasonText(why, `'${operations[mutationType] ?? "set"}'`);
}

/** Programs look for some of these words, because other servers use them. */
function reasonText(why: DenoRejection, operation: string): string {
  switch (why) {
    case "operandNotU64":
      return `Failed to perform ${operation} mutation on a non-U64 operand`;
    case "valueNotU64":
      return `Failed to perform ${operation} mutation on a non-U64 value in the database`;
    case "notANumber":
      return `Failed to perform ${operation} mutation: unsupported value type; use numbers or bigints`;
    case "sumWithU64":
      return "Cannot sum KvU64 with Number";
    case "bigintWithU64":
      return "Cannot sum KvU64 with BigInt, unless it is an unsigned integer of 64 bits and the sum has no bounds";
    case "sumWithNumber":
      return "Cannot sum Number with BigInt";
    case "sumWithBigint":
      return "Cannot sum BigInt with Number";
    case "sumOutOfRange":
      return "The result of a Sum operation would exceed its range limit";
    case "deadlinesFull":
      return "too many keys have a time to live; delete some, or store this one without";
    default:
      return unreachable(why);
  }
}

// ------------------------------------------------------------------ watches

export async function answerDenoWatch(
  { body, requester, database }: DenoCall,
  port: DenoPort,
): Promise<HttpAnswer | Response> {
  const asked = readMessage("Watch", body);
  if (asked === null) return malformed("Watch");
  const ending = new AbortController();
  const signal = AbortSignal.any([ending.signal, requester.disconnectSignal()]);
  const keys = asked.keys.map(({ key }) => key);
  const opened = await port.watch(database, keys, { signal });
  if (!opened.ok) return denoFailure(opened);
  const frames = framesOf(opened.states, denoPrefix(database).length);
  const stream = new ReadableStream<Uint8Array>(
    {
      async pull(controller) {
        const next = await frames.next();
        if (next.done === true) controller.close();
        else controller.enqueue(next.value);
      },
      cancel: () => ending.abort(),
    },
    { highWaterMark: 0 },
  );
  const headers = { "Content-Type": "application/octet-stream", ...unbuffered };
  return new Response(stream, { headers });
}

/**
 * Each message follows its length in 4 bytes, the lowest first. A length of 0 is a sign of life. Every message has all
 * rows: Deno 2.9 takes a key that is marked as unchanged for a deleted one.
 */
async function* framesOf(states: WatchedStates, start: number): AsyncGenerator<Uint8Array> {
  for await (const rows of states) {
    if (rows === null) {
      yield new Uint8Array(4);
      continue;
    }
    const keys = rows.map((row) => ({
      changed: true,
      ...(row === null ? {} : { entryIfChanged: entryOf(row, start) }),
    }));
    const output = writeMessage("WatchOutput", { status: 1, keys });
    const frame = new Uint8Array(4 + output.byteLength);
    new DataView(frame.buffer).setUint32(0, output.byteLength, true);
    frame.set(output, 4);
    yield frame;
  }
}
