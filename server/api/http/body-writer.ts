/** Writes the body of a streamed answer, no faster than the client reads it. */

import { encodeBodyChunk, lastChunk, type StreamFraming } from "./encode-answer.ts";
import type { StreamSocket } from "../../socket/socket.ts";

/** Where the body is written: a socket, or one stream of an HTTP/2 connection. */
type Target = Pick<StreamSocket, "write" | "waitingBytes">;

export class BodyWriter {
  readonly #target: Target;
  readonly #source: ReadableStreamDefaultReader<Uint8Array>;
  readonly #framing: StreamFraming;
  #isCancelled = false;
  /** The source has ended, has failed or is cancelled. */
  #isSourceOver = false;
  #whenDrained: (() => void) | null = null;

  constructor(target: Target, body: ReadableStream<Uint8Array>, framing: StreamFraming) {
    this.#target = target;
    this.#source = body.getReader();
    this.#framing = framing;
  }

  /**
   * Resolves when the whole body is written, or the writer is cancelled. Rejects if the source fails. At most about
   * `waitingBytesMax` bytes wait for the client. `wrote` is called after each part.
   */
  async write(waitingBytesMax: number, wrote: () => void): Promise<void> {
    const source = this.#source;
    const isChunked = this.#framing === "chunks";
    const over = (): void => {
      this.#isSourceOver = true;
      this.drained();
    };
    source.closed.then(over, over);
    try {
      for (let part = await source.read(); !part.done; part = await source.read()) {
        if (this.#isCancelled) return;
        // An empty chunk would end the body.
        if (part.value.byteLength === 0) continue;
        if (isChunked) for (const bytes of encodeBodyChunk(part.value)) this.#target.write(bytes);
        else this.#target.write(part.value);
        wrote();
        if (this.#target.waitingBytes > waitingBytesMax) await this.#drain();
      }
    } catch (error) {
      // If the source itself has failed, this rejects with the same error.
      await this.cancel();
      throw error;
    }
    if (isChunked && !this.#isCancelled) this.#target.write(lastChunk);
  }

  /** Also ends if the source fails, so that the client learns of it while it still reads slowly. */
  async #drain(): Promise<void> {
    if (this.#isSourceOver) return;
    await new Promise<void>((resolve) => {
      this.#whenDrained = resolve;
    });
  }

  /** Everything that was written is sent. */
  drained(): void {
    this.#whenDrained?.();
    this.#whenDrained = null;
  }

  /** Cancels the source, because the rest is not needed. */
  cancel(): Promise<void> {
    this.#isCancelled = true;
    return this.#source.cancel();
  }
}
