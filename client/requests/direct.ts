/** Decides which requests go over sockets, and sends them. A request over `fetch` would give the same result. */

import type { Exchange } from "./exchange.ts";
import { eventOf, type Observer } from "./observer.ts";
import { encodedRequest, type PlainRequest } from "../sockets/request.ts";
import {
  FetchRoutes,
  isFetchReplaced,
  mayUseTls,
  netOfRuntime,
  type Net,
} from "../sockets/runtime.ts";
import { Sockets, type DirectOptions } from "../sockets/sockets.ts";
import { thisContext } from "../values/event-loop.ts";

/** A way to the nodes that gives the same results as `fetch`, for less. */
export interface DirectPort {
  /** Null if the request has to go over `fetch`. `origin` is that of the node. */
  ask(origin: string, request: PlainRequest, options: DirectOptions): Exchange | null;
}

export class DirectRequests implements DirectPort {
  readonly #net: Net;
  readonly #sockets: Sockets;
  readonly #observer: Observer | null;
  readonly #routes = new FetchRoutes();

  constructor(net: Net, observer: Observer | null, closing: AbortSignal) {
    this.#net = net;
    this.#sockets = new Sockets(net, closing);
    this.#observer = observer;
  }

  /** Null if the runtime has no sockets. */
  static open(observer: Observer | null, closing: AbortSignal): DirectRequests | null {
    const net = netOfRuntime();
    return net === null ? null : new DirectRequests(net, observer, closing);
  }

  ask(origin: string, request: PlainRequest, options: DirectOptions): Exchange | null {
    if (isFetchReplaced() || options.signal?.aborted === true) return null;
    const host = origin.slice(origin.indexOf("//") + 2);
    const isDirect = origin.startsWith("https:")
      ? mayUseTls(this.#net)
      : this.#routes.isDirect(host);
    if (!isDirect || !this.#sockets.canAsk(origin, options)) return null;
    const bytes = encodedRequest(host, request);
    if (bytes === null) return null;
    if (this.#observer === null) return this.#sockets.ask(origin, { ...options, bytes });
    const end = eventOf(this.#observer, request.method, origin + request.path);
    // The events of a socket have the context of the call that has opened it.
    const inContext = thisContext();
    const onEnd: typeof end = (status, error) => inContext(() => end(status, error));
    return this.#sockets.ask(origin, { ...options, bytes, onEnd });
  }
}
