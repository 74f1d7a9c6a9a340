/** Writes that follow each other on a key share a request, in which the nodes execute them in their order. */

import { roomForItems } from "../keys/batch.ts";
import { CallQueue } from "../keys/call-queue.ts";
import { sharedBytesMax } from "../keys/shared-write.ts";
import { BatchSupport } from "../requests/batch-support.ts";
import type { RawRequest, Reply } from "../requests/call.ts";
import { notOfNode } from "../requests/reply.ts";
import { KvError } from "../values/error.ts";
import { bytesIn, field, messageOf } from "./message.ts";

/** The maximum bytes of the tag and the length of a write in a batch. */
const fieldHeadBytes = 4;

export interface WriteStrandsPort {
  /** The path of a batch. */
  readonly path: string;
  readonly timeoutMs: number;
  readonly request: (request: RawRequest) => Promise<Reply>;
  /** Sends a message `AtomicWrite` with a request of its own, and resolves to its output. */
  readonly alone: (write: Uint8Array) => Promise<Uint8Array>;
}

export class WriteStrands {
  readonly #request: WriteStrandsPort["request"];
  readonly #path: string;
  readonly #support = new BatchSupport();
  readonly #queue: CallQueue<Uint8Array, Uint8Array>;

  constructor({ path, timeoutMs, request, alone }: WriteStrandsPort) {
    const support = this.#support;
    this.#request = request;
    this.#path = path;
    this.#queue = new CallQueue({
      isWrite: true,
      timeoutMs,
      newRequest() {
        const fits = roomForItems();
        return (write, isBehind) =>
          !(isBehind && support.isRefused) && fits(fieldHeadBytes + write.length);
      },
      together: (writes) => this.#send(writes),
      alone,
    });
  }

  takes(write: Uint8Array): boolean {
    return write.length <= sharedBytesMax && !this.#support.isRefused;
  }

  /** Resolves to the output of the write. */
  write(write: Uint8Array, strand: string): Promise<Uint8Array> {
    return this.#queue.call(write, undefined, strand);
  }

  async #send(writes: readonly Uint8Array[]): Promise<Uint8Array[] | null> {
    const support = this.#support;
    if (support.isRefused) return null;
    const body = messageOf(writes.map((write) => field(1, write)));
    let reply: Reply;
    try {
      reply = await this.#request({ method: "POST", path: this.#path, body });
    } catch (error) {
      // This client makes no idempotency keys.
      if (KvError.is(error, "bad_request") && error.field === "idempotency-key") support.refused();
      if (support.isForSome(error)) return null;
      throw error;
    }
    const outputs = bytesIn(reply.bytes, 1);
    if (outputs.length !== writes.length) throw notOfNode("unknown");
    return outputs;
  }
}
