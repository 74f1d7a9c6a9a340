/** The executor's side of one exchange: it collects the request, executes it, and sends the answer. */

import { isBytes } from "../../../client/wire/realms.ts";
import { assert } from "../../base/assert.ts";
import type { RelayLoad } from "./load.ts";
import type { RelayRequestHead } from "../../protocol/relay-message.ts";
import { isCutOff } from "../../store/failure.ts";
import { CollectedBody, noBodyBytes, RelayExchange } from "./exchange.ts";
import type { ExecuteRelayed, RelayedAnswer } from "./relayed.ts";
import type { RelaySession } from "./session.ts";

export interface ExecutionOptions {
  readonly execute: ExecuteRelayed;
  readonly onBug: (error: unknown) => void;
  /** The open executions of this node, and the bytes of their requests. Each execution counts itself. */
  readonly load: RelayLoad;
}

/** A source that has failed rejects the cancellation with its own error, which no longer matters. */
const ignore = (): void => {};

export class RelayExecution extends RelayExchange {
  readonly #head: RelayRequestHead;
  readonly #options: ExecutionOptions;
  #bytes = 0;
  #collected: CollectedBody | null = null;
  /** Ticks since the last bytes of a request that is not yet complete. */
  #stalledTicks = 0;
  /** Null until the request is executed. */
  #controller: AbortController | null = null;
  /** The streamed answer. Null after its end, and for other answers. */
  #source: ReadableStreamDefaultReader<Uint8Array> | null = null;

  constructor(
    session: RelaySession<RelayExecution>,
    head: RelayRequestHead,
    options: ExecutionOptions,
  ) {
    super(session, head.id);
    this.#head = head;
    this.#options = options;
  }

  /** `bytes` is the size of the whole request. */
  start(bytes: number): void {
    const { data, bodyBytes } = this.#head;
    this.#bytes = bytes;
    this.#options.load.add(this.#head.group, 1, bytes);
    this.receivedHead(data);
    if (data.byteLength === bodyBytes) return this.#execute(data);
    this.#collected = new CollectedBody(bodyBytes);
    this.take(data);
  }

  protected take(data: Uint8Array): void {
    this.#stalledTicks = 0;
    const whole = this.#collected?.add(data) ?? "invalid";
    if (whole === "invalid") this.abort();
    else if (whole === "more") this.grant(this.session.line.limits.windowBytes);
    else this.#execute(whole);
  }

  /** If a head announces too many bytes, each side waits for the other, and both report progress. */
  override tick(): void {
    super.tick();
    if (this.#collected === null) return;
    if (++this.#stalledTicks >= this.session.line.limits.stalledTicks) this.abort();
  }

  #execute(body: Uint8Array): void {
    const { group, method, target, headers, address, isTrusted } = this.#head;
    const request = { group, method, target, headers, body, address, isTrusted };
    this.#collected = null;
    this.#controller = new AbortController();
    try {
      const answering = this.#options.execute(request, this.#controller.signal);
      if (answering !== null) {
        answering
          .then((answer) => this.#answer(answer))
          .catch((error: unknown) => this.#failed(error));
        return;
      }
    } catch (error) {
      return this.#failed(error);
    }
    this.#controller = null;
    this.abort();
  }

  /** An error after the end of the exchange is the effect of the signal. */
  #failed(error: unknown): void {
    if (this.isOver) return;
    this.abort();
    if (!isCutOff(error)) this.#options.onBug(error);
  }

  #answer({ status, headers, body }: RelayedAnswer): void {
    const isStream = body !== null && !isBytes(body);
    if (this.isOver) {
      if (isStream) body.cancel().catch(ignore);
      return;
    }
    if (isStream) {
      this.#source = body.getReader();
      // The caller learns of a failure at once, also while it gives no credit.
      this.#source.closed.catch((error: unknown) => this.#failed(error));
    }
    // The caller would close the connection, with the messages of all groups.
    assert(Number.isInteger(status) && status >= 200 && status <= 599, "an answer has a status");
    const bytes = body === null || isStream ? noBodyBytes : body;
    this.charge.set(bytes.byteLength);
    this.writeHead(bytes, (data) => ({
      kind: "answer",
      session: this.session.id,
      id: this.id,
      status,
      headers: Object.entries(headers),
      body: isStream ? "stream" : body === null ? "none" : "bytes",
      bodyBytes: bytes.byteLength,
      data,
    }));
  }

  protected drained(): void {
    this.charge.set(0);
    if (this.#source === null) this.#finish();
    else this.#readNext(this.#source).catch((error: unknown) => this.#failed(error));
  }

  async #readNext(source: ReadableStreamDefaultReader<Uint8Array>): Promise<void> {
    const next = await source.read();
    if (this.isOver) return;
    if (next.done) this.#source = null;
    else if (next.value.byteLength === 0) return this.drained();
    this.charge.set(next.value?.byteLength ?? 0);
    this.write(next.value ?? noBodyBytes);
  }

  abort(): void {
    if (this.isOver) return;
    const { session, id } = this;
    if (this.#controller === null) session.send({ kind: "rejection", session: session.id, id });
    else session.sendAbort(id);
    this.drop();
  }

  /** Ends the work without a word to the caller. */
  drop(): void {
    if (!this.#finish()) return;
    this.#controller?.abort();
    this.#source?.cancel().catch(ignore);
  }

  #finish(): boolean {
    if (!this.end()) return false;
    this.#options.load.add(this.#head.group, -1, -this.#bytes);
    this.charge.set(0);
    return true;
  }
}
