/** One request to one node, and its whole answer. */

import type { Reply } from "./call.ts";
import type { DirectPort } from "./direct.ts";
import { requestInit, type Fetch, type FetchInit } from "./request-parts.ts";
import type { PlainRequest } from "../sockets/request.ts";
import { after } from "../values/time.ts";
import { answerBytesMax } from "../sockets/answer.ts";
import { joined } from "../values/bytes.ts";
import { silenceOf, type Silence } from "../sockets/silence.ts";
import type { DirectOptions } from "../sockets/sockets.ts";

export interface Exchange {
  /** The origin of the node. */
  readonly url: string;
  /** Never rejects. */
  readonly ended: Promise<Reply | Silence>;
  /** The status and the headers have arrived, and the body is on its way. */
  readonly isAnswering: boolean;
  /** The connection may be an old one, which has died without a sign. */
  readonly mayBeStale: boolean;
  /** The request was sent twice, so its response does not tell what the first try has done. */
  readonly wasResent?: boolean;
  /** The time since the last sign of life of the node. Only a long read knows it (`long-read.ts`). */
  readonly silentMs?: number;
  giveUp(): void;
}

/** The ways to the nodes. */
export interface Ways {
  readonly fetch: Fetch;
  /** Null if all requests go over `fetch`. */
  readonly direct: DirectPort | null;
  /** Aborts all requests. */
  readonly signal: AbortSignal;
}

/** Sends a request over a socket if that is possible, otherwise over `fetch`. `url` is the origin of the node. */
export const beginExchange = (
  ways: Ways,
  url: string,
  request: PlainRequest,
  options: Omit<DirectOptions, "signal">,
): Exchange =>
  ways.direct?.ask(url, request, options) ??
  new FetchExchange(url, request, { ...ways, ...options });

/** A request over `fetch`. */
export class FetchExchange implements Exchange {
  readonly url: string;
  readonly ended: Promise<Reply | Silence>;
  /** `fetch` does not tell which connection it uses. */
  readonly mayBeStale = true;
  readonly #given = new AbortController();
  readonly #onData: (() => void) | undefined;
  #isAnswering = false;

  /** `url` is the origin of the node. */
  constructor(
    url: string,
    request: PlainRequest,
    options: Pick<Ways, "fetch" | "signal"> & Omit<DirectOptions, "repeatable">,
  ) {
    const { fetch, timeoutMs, connectMs, needsNewConnection } = options;
    this.url = url;
    this.#onData = options.onData;
    const signal = AbortSignal.any([options.signal, this.#given.signal]);
    const init = {
      ...requestInit(request, signal),
      ...(connectMs === undefined ? {} : { connectMs }),
      ...(needsNewConnection === true ? { needsNewConnection } : {}),
    };
    this.ended = this.#exchange(fetch, url + request.path, init).catch((error: unknown) =>
      // The reason of an abort may be the error of another request, which was not sent.
      signal.aborted && error === signal.reason
        ? silenceOf(error, true, true)
        : silenceOf(error, signal.aborted),
    );
    if (timeoutMs !== Infinity) void this.ended.then(after(timeoutMs, () => this.giveUp()));
  }

  get isAnswering(): boolean {
    return this.#isAnswering;
  }

  giveUp(): void {
    this.#given.abort();
  }

  async #exchange(fetch: Fetch, url: string, init: FetchInit): Promise<Reply> {
    const response = await fetch(url, init);
    this.#isAnswering = true;
    const { status, headers } = response;
    return { status, headers, bytes: await bytesOf(response, this.#onData) };
  }
}

async function bytesOf(response: Response, onData?: () => void): Promise<Uint8Array> {
  const length = response.headers.get("content-length");
  const isKnown = length !== null && Number(length) <= answerBytesMax;
  const isReadAtOnce = isKnown && onData === undefined;
  if (isReadAtOnce || response.body === null) return new Uint8Array(await response.arrayBuffer());
  const chunks: Uint8Array[] = [];
  let count = 0;
  const reader = response.body.getReader();
  for (;;) {
    const { done, value } = await reader.read();
    if (done) break;
    onData?.();
    chunks.push(value);
    count += value.length;
    if (count <= answerBytesMax) continue;
    await reader.cancel();
    throw new Error("the answer is too large");
  }
  return joined(chunks);
}
