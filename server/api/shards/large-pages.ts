/**
 * The memory of one merged page. The JSON of a shard is parsed whole, and can be six times as large as its data. So a request
 * reserves room in the budget of responses before it reads a large page of a shard, and reads one such page at a time.
 *
 * If there is no room, the request drops the page, waits, and asks again. A page that waited with it would keep memory from the
 * requests that have room.
 */

import type { Failure } from "../../store/failure.ts";
import { BodyPieces } from "../http/pieces.ts";
import type { OperationAnswer } from "../operations/operation.ts";
import type { AllShards } from "../operations/shard-concern.ts";

/** The reservation, in multiples of the data of a page. */
const pageFactor = 4;

export class LargePages {
  readonly #shards: AllShards;
  /** Null without a reservation. */
  #release: (() => void) | null = null;
  #reserving: Promise<Failure | null> | null = null;
  #reading: Promise<unknown> = Promise.resolve();

  constructor(shards: AllShards) {
    this.#shards = shards;
  }

  get #bytes(): number {
    return pageFactor * this.#shards.limits.listBytesMax;
  }

  /** Passes the response of `ask` to `read`. It may call `ask` twice. */
  async read<T>(
    ask: () => Promise<OperationAnswer>,
    read: (answer: OperationAnswer) => Promise<T>,
  ): Promise<T | Failure> {
    const answer = await ask();
    if (!(answer instanceof Response || answer.body instanceof BodyPieces)) return read(answer);
    this.#release ??=
      this.#reserving === null ? this.#shards.responses.tryReserve(this.#bytes) : null;
    if (this.#release === null) {
      // A stream that has failed rejects the cancellation.
      if (answer instanceof Response) answer.body?.cancel().catch(() => {});
      return this.#readWithRoom(ask, read);
    }
    const reading = this.#reading.then(() => read(answer));
    this.#reading = reading.catch(() => {});
    return reading;
  }

  async #readWithRoom<T>(
    ask: () => Promise<OperationAnswer>,
    read: (answer: OperationAnswer) => Promise<T>,
  ): Promise<T | Failure> {
    this.#reserving ??= this.#shards.responses.reserve(this.#bytes).then((reserved) => {
      if (typeof reserved !== "function") return reserved;
      this.#release = reserved;
      return null;
    });
    return (await this.#reserving) ?? this.read(ask, read);
  }

  /** Call it when all reads have ended. */
  end(): void {
    this.#release?.();
  }
}
