/**
 * Writes that concern several shards, such as the deletion of a range. A node rejects them with `cross_shard`, so the client
 * sends one part to each shard. Each part is atomic. If some fail, the error tells what has become of every part.
 */

import { errorWith, KvError, type ShardPart } from "../values/error.ts";
import type { RawRequest } from "./call.ts";
import type { RequestOptions } from "./options.ts";
import type { RequestPort } from "./port.ts";
import { jsonOf, revisionOf } from "./reply.ts";

export interface WholeWrite {
  /** The number of deleted keys or series. */
  readonly deleted: number;
  /** The greatest revision of the parts, if the write was split. */
  readonly revision: number;
}

/** Returns a port for each shard, if `error` says that a request has to be split. Otherwise throws it. */
export function shardsAfter(error: unknown, port: RequestPort): readonly RequestPort[] {
  if (!KvError.is(error, "cross_shard") || port.layout() === null) throw error;
  return port.shards();
}

export async function writeWhole(
  port: RequestPort,
  request: RawRequest,
  options: RequestOptions,
): Promise<WholeWrite> {
  const reply = await port.request(request, options);
  return {
    deleted: Number(jsonOf(reply)["deleted"] ?? 0),
    revision: revisionOf(reply, "unknown"),
  };
}

/** Sends a request, and sends it to each shard if it concerns several. */
export async function writeOnShards(
  port: RequestPort,
  request: RawRequest,
  options: RequestOptions,
): Promise<WholeWrite> {
  try {
    return await writeWhole(port, request, options);
  } catch (error) {
    return new SplitWrite(shardsAfter(error, port)).send(() => request, options);
  }
}

export class SplitWrite {
  readonly #shards: readonly RequestPort[];
  #parts: readonly ShardPart[];
  #revision = 0;

  constructor(shards: readonly RequestPort[]) {
    this.#shards = shards;
    this.#parts = shards.map((_, shard) => ({ shard, outcome: "not_applied", deleted: 0 }));
  }

  /** Sends all parts at once, and returns the sum of all that were ever sent. Null: that shard gets no request. */
  async send(
    requestOf: (shard: number) => RawRequest | null,
    options: RequestOptions,
  ): Promise<WholeWrite> {
    const sending = this.#parts.map(async (before): Promise<ShardPart> => {
      const { shard, deleted } = before;
      const [port, request] = [this.#shards[shard], requestOf(shard)];
      if (port === undefined || request === null) return before;
      try {
        const done = await writeWhole(port, request, options);
        this.#revision = Math.max(this.#revision, done.revision);
        return { shard, outcome: "applied", deleted: deleted + done.deleted };
      } catch (error) {
        if (!KvError.is(error)) throw error;
        return { shard, outcome: error.outcome ?? "unknown", deleted, error };
      }
    });
    this.#parts = await Promise.all(sending);
    const error = this.#parts.find((part) => part.error !== undefined)?.error;
    if (error !== undefined) throw this.errorFor(error);
    const deleted = this.#parts.reduce((sum, part) => sum + part.deleted, 0);
    return { deleted, revision: this.#revision };
  }

  /** The error of the whole write. It is `not_applied` only if no shard has changed. */
  errorFor(cause: KvError): KvError {
    const parts = this.#parts;
    const told = (["applied", "not_applied", "unknown"] as const).flatMap((outcome) => {
      const shards = parts.filter((part) => part.outcome === outcome).map(({ shard }) => shard);
      const noun = shards.length === 1 ? "shard" : "shards";
      return shards.length === 0 ? [] : [`${outcome} on ${noun} ${shards.join(", ")}`];
    });
    const isUntouched = parts.every((part) => part.outcome === "not_applied" && part.deleted === 0);
    const outcome = isUntouched ? "not_applied" : "unknown";
    return errorWith(cause, { message: `${told.join("; ")}: ${cause.message}`, outcome, parts });
  }
}
