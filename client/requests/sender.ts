/** Turns the request of a feature into a call: it gets an idempotency key or the time limits of a read, and waits for a slot. */

import { KvError } from "../values/error.ts";
import type { RawRequest, Reply } from "./call.ts";
import { newIdempotencyKey } from "./idempotency-key.ts";
import { withoutIdempotencyKey, type RecencyOptions, type RequestOptions } from "./options.ts";
import type { RequestChannel, ReadRequest } from "./port.ts";
import { checkRequest, headerText, timingOf } from "./request-parts.ts";

interface SenderOptions {
  readonly timeoutMs: number;
  readonly idempotencyKeys: boolean;
}

export class RequestSender {
  readonly #slots: RequestChannel["slots"];
  readonly #timeoutMs: number;
  readonly #idempotencyKeys: boolean;

  constructor({ slots }: RequestChannel, options: SenderOptions) {
    this.#slots = slots;
    this.#timeoutMs = options.timeoutMs;
    this.#idempotencyKeys = options.idempotencyKeys;
  }

  newKey({ waitMs = 0 }: Pick<RawRequest, "waitMs">): string {
    return newIdempotencyKey(this.#timeoutMs + waitMs);
  }

  async request(request: RawRequest, options: RequestOptions): Promise<Reply> {
    const { signal, idempotencyKey: given } = options;
    const isRead = request.method === "GET";
    checkRequest(request, isRead ? undefined : "not_applied");
    if (isRead) {
      return this.#slots.ask({ ...request, write: false, repeatable: true, signal });
    }
    const needsKey = given === undefined && request.readsOnly !== true;
    const own = needsKey && this.#idempotencyKeys ? this.newKey(request) : undefined;
    const key = typeof given === "string" ? headerText(given, "idempotencyKey") : own;
    const once = key === undefined ? {} : { "Idempotency-Key": key };
    const headers = { ...request.headers, ...once };
    const repeatable = key !== undefined || request.readsOnly === true;
    const call = { ...request, headers, write: true, repeatable, signal };
    try {
      return await this.#slots.ask(call);
    } catch (error) {
      // Without a key, a node gives larger results than it can remember under one.
      const isTooLarge = own !== undefined && request.path === "/v1/txn";
      if (!isTooLarge || !KvError.is(error, "too_large")) throw error;
      return this.request(request, withoutIdempotencyKey(signal));
    }
  }

  read(
    { isWaiting, ...call }: ReadRequest,
    { signal, ...recency }: RecencyOptions,
  ): Promise<Reply> {
    const timing = timingOf(call.path, recency, isWaiting);
    if (call.body === undefined)
      return this.request({ ...call, method: "GET", timing }, { signal });
    const read = { write: false, repeatable: true, timing, signal };
    return this.#slots.ask({ ...call, method: "POST", ...read });
  }
}
