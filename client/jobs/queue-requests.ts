/** The requests about one queue that neither add, take nor end a job. */

import type { RawRequest } from "../requests/call.ts";
import type { WaitPart } from "../requests/long-wait.ts";
import { checkOptions } from "../requests/option-checks.ts";
import type { CheckedMethod } from "../requests/option-names.ts";
import type { CallOptions } from "../requests/options.ts";
import { jsonOf, notOfNode } from "../requests/reply.ts";
import { jsonHeaders, queryText } from "../requests/request-parts.ts";
import { stringifyJson } from "../wire/users-json.ts";
import type { JobPort } from "./job-port.ts";

export type JsonFields = Readonly<Record<string, unknown>>;

interface QueueRequest {
  readonly method: RawRequest["method"];
  /** The part of the path after the name of the queue. */
  readonly action: string;
  readonly query?: Readonly<Record<string, string | undefined>>;
  readonly body?: object;
}

/** The requests of one call of a program. */
export class QueueRequests<O extends CallOptions = CallOptions> {
  /** The options of the call, as they were when it was made. */
  readonly options: O;
  readonly #port: JobPort;
  readonly #path: string;

  constructor(queue: { port: JobPort; path: string }, name: CheckedMethod, options: O) {
    this.options = { ...checkOptions(name, options) };
    this.#port = queue.port;
    this.#path = queue.path;
  }

  async send({ method, action, query = {}, body }: QueueRequest): Promise<JsonFields> {
    const { signal } = this.options;
    const outcome = method === "GET" ? undefined : "not_applied";
    const path = `${this.#path}/${action}${queryText(query, outcome)}`;
    const content = body && { headers: jsonHeaders, body: stringifyJson(body) };
    const sending = this.#port.request({ method, path, ...content }, signal ? { signal } : {});
    return jsonOf(await sending);
  }

  warn(message: string): void {
    this.#port.warn(message);
  }

  /** Sends a write whose response has only a revision. */
  async write(request: QueueRequest): Promise<{ readonly revision: number }> {
    const { revision } = await this.send(request);
    if (typeof revision !== "number") throw notOfNode("unknown");
    return { revision };
  }

  /** Sends a write, and resolves to the field of its response that tells whether it has changed anything. */
  async verdict(request: QueueRequest, field: string): Promise<boolean> {
    const { [field]: verdict } = await this.send(request);
    if (typeof verdict !== "boolean") throw notOfNode("unknown");
    return verdict;
  }

  /** Sends a read that the node holds. It outlasts an outage as long as `part` allows. */
  async wait(
    { action, query = {} }: Omit<QueueRequest, "method">,
    part: WaitPart,
  ): Promise<JsonFields> {
    const path = `${this.#path}/${action}${queryText(query)}`;
    const waiting = this.#port.wait({ path, ...part }, this.options.signal ?? this.#port.closing);
    return jsonOf(await waiting);
  }

  /** Yields the elements of the list `field` of all pages. */
  async *items(
    request: Omit<QueueRequest, "method">,
    field: string,
  ): AsyncGenerator<JsonFields, void> {
    let after: string | undefined;
    do {
      const page = await this.send({
        ...request,
        method: "GET",
        query: { ...request.query, after },
      });
      const { [field]: items, next } = page;
      if (!Array.isArray(items)) throw notOfNode();
      yield* items as readonly JsonFields[];
      after = typeof next === "string" ? next : undefined;
    } while (after !== undefined);
  }
}
