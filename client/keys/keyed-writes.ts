/**
 * Small writes with an idempotency key of the caller share a request to `/v1/batch/requests`. Each item is the request that the
 * call would send alone. So its key means the same alone, in this batch and in any later one.
 *
 * The batch can be sent again, and so can each write alone, for example if a proxy rejects the batch. But once a try may have been
 * executed, a later error that concerns only one try leaves the outcome `unknown`.
 */

import { errorOfItem, itemsOfAnswer, roomForItems } from "./batch.ts";
import { apart, type SharedResult } from "./call-queue.ts";
import { ShardQueues } from "./shard-queues.ts";
import { plainHeaderForm, sharedBytesMax } from "./shared-write.ts";
import type { TogetherPort } from "./together.ts";
import { BatchSupport } from "../requests/batch-support.ts";
import type { RawRequest, Reply } from "../requests/call.ts";
import { sendingMsOf } from "../requests/idempotency-key.ts";
import { likelyShardOf } from "../requests/likely-shard.ts";
import { afterDoubt } from "../requests/misses.ts";
import type { RequestOptions } from "../requests/options.ts";
import type { RequestPort } from "../requests/port.ts";
import { bytesOf, joined } from "../values/bytes.ts";
import { KvError } from "../values/error.ts";

/** A longer path goes alone, and gets the error that it always gets. */
const pathLengthMax = 2_048;

export type KeyedWritesPort = Pick<RequestPort, "request" | "layout"> &
  Pick<TogetherPort, "ask" | "sharesRequests" | "timeoutMs">;

interface KeyedWrite {
  readonly request: RawRequest;
  readonly idempotencyKey: string;
  /** The item of the batch, as JSON. It is ASCII. */
  readonly item: string;
  readonly body: Uint8Array;
  readonly alone: () => Promise<Reply>;
  /** Whether a try may have been executed. */
  isDoubted: boolean;
}

export class KeyedWrites {
  readonly #port: KeyedWritesPort;
  readonly #queues: ShardQueues<KeyedWrite, Reply>;
  readonly #support = new BatchSupport();

  constructor(port: KeyedWritesPort) {
    this.#port = port;
    this.#queues = new ShardQueues(port.layout, {
      shardOf: ({ request }, layout) => likelyShardOf(request, layout) ?? 0,
      isWrite: true,
      timeoutMs: port.timeoutMs,
      newRequest() {
        const fits = roomForItems();
        // An item is followed by a comma, or has the brackets and the end of the line.
        return ({ item, body }) => fits(item.length + 3 + body.length);
      },
      together: (writes, shard) => this.#send(writes, shard),
      alone: sendAlone,
    });
  }

  /**
   * Sends a put, a delete, an `incr`, or a small transaction whose results have no values. It shares a request if it has an
   * idempotency key of the caller. Of the headers of its answer, only `X-KV-Revision` is certain.
   */
  request(request: RawRequest, options: RequestOptions): Promise<Reply> {
    const { idempotencyKey, signal } = options;
    const isShared =
      typeof idempotencyKey === "string" &&
      this.#canShare(request) &&
      [idempotencyKey, ...Object.values(request.headers ?? {})].every((value) =>
        plainHeaderForm.test(value),
      );
    if (!isShared) return this.#port.request(request, options);
    const headers = { ...request.headers, "Idempotency-Key": idempotencyKey };
    const body = bytesOf(request.body ?? "");
    const item = JSON.stringify([request.method, request.path, body.length, headers]);
    const alone = (): Promise<Reply> => this.#port.request(request, options);
    const write = { request, idempotencyKey, item, body, alone, isDoubted: false };
    return this.#queues.current.call(write, signal);
  }

  /** Whether the write can share a request at this moment, if its headers are plain. */
  #canShare({ path, body }: Pick<RawRequest, "path" | "body">): boolean {
    const isSmall = path.length <= pathLengthMax && (body?.length ?? 0) <= sharedBytesMax;
    return isSmall && !this.#support.isRefused && this.#port.sharesRequests();
  }

  /** Resolves to null if each write needs a request of its own. */
  async #send(
    writes: readonly KeyedWrite[],
    shardHint: number | undefined,
  ): Promise<SharedResult<Reply>[] | null> {
    if (this.#support.isRefused) return null;
    const line = bytesOf(`[${writes.map(({ item }) => item).join(",")}]\n`);
    let reply: Reply;
    try {
      reply = await this.#port.ask({
        method: "POST",
        path: "/v1/batch/requests",
        body: joined([line, ...writes.map(({ body }) => body)]),
        write: true,
        repeatable: true,
        shardHint,
        sendingMs: Math.min(...writes.map(({ idempotencyKey }) => sendingMsOf(idempotencyKey))),
        onDoubt() {
          for (const write of writes) write.isDoubted = true;
        },
      });
    } catch (error) {
      // A node that has rejected the batch may take its writes alone, whatever an earlier try has done.
      const isRejected = KvError.is(error) && (error.status ?? 500) < 500;
      if (isRejected && this.#support.isForSome(error.withOutcome("not_applied"))) return null;
      throw errorFor(writes[0], error);
    }
    return itemsOfAnswer(reply, writes.length).map((item, at) => {
      const { status, revision } = (item ?? {}) as Readonly<Record<string, unknown>>;
      if (status !== undefined || typeof revision !== "number") {
        const error = errorOfItem(item, reply);
        // The write may belong to another shard than the batch.
        return error.code === "cross_shard" ? apart : errorFor(writes[at], error);
      }
      const headers = new Headers({ "X-KV-Revision": String(revision) });
      return { status: 200, headers, bytes: bytesOf(JSON.stringify(item)) };
    });
  }
}

const sendAlone = (write: KeyedWrite): Promise<Reply> =>
  write.alone().catch((error: unknown) => {
    throw errorFor(write, error);
  });

const errorFor = <E>(write: KeyedWrite | undefined, error: E): E | KvError =>
  write?.isDoubted === true && KvError.is(error) ? afterDoubt(error) : error;
