/** Tells the program of every request that the client sends, for logs and metrics. */

import type { Fetch } from "./request-parts.ts";

/** One request to one node. A call may need several, and the client also asks for the members by itself. */
export interface RequestEvent {
  readonly method: string;
  /** The address of the node, the path and the query. */
  readonly url: string;
  /** The path with `*` in place of a key, a name or an id: a label for metrics. */
  readonly route: string;
  /** Null if no answer came. */
  readonly status: number | null;
  /** The time until the status came. */
  readonly durationMs: number;
  /** The error, if no answer came. */
  readonly error?: unknown;
}

export interface Observer {
  readonly onRequest: (event: RequestEvent) => void;
  readonly warn: (message: string) => void;
}

/** Begins an event. The returned function is called once, when the status has come or no answer comes. */
export function eventOf(
  { onRequest, warn }: Observer,
  method: string,
  url: string,
): (status: number | null, error?: unknown) => void {
  const began = performance.now();
  return (status, error) => {
    const durationMs = performance.now() - began;
    const ended = status === null ? { status, error } : { status };
    try {
      onRequest({ method, url, route: routeOf(url), durationMs, ...ended });
    } catch (thrown) {
      warn(`\`onRequest\` has thrown an error: ${String(thrown)}`);
    }
  };
}

export function observed(send: Fetch, observer: Observer): Fetch {
  return async (url, init) => {
    const end = eventOf(observer, init.method ?? "GET", url);
    try {
      const response = await send(url, init);
      end(response.status);
      return response;
    } catch (error) {
      end(null, error);
      throw error;
    }
  };
}

/** The parts of a path that differ with each key, name, id or token. */
const names: readonly RegExp[] = [
  /(?<=^\/(?:v1\/(?:kv|unstorage|objects|followers)|deno)\/).+/,
  /(?<=^\/v1\/(?:leases|locks|elections|members|trace|jobs)\/)[^/]+/,
  /(?<=^\/v1\/jobs\/[^/]+\/)(?!(?:take|due|add|next|offer|back)$)[^/]+/,
  /(?<=^\/v1\/tokens\/)(?!self$)[^/]+/,
];

function routeOf(url: string): string {
  const { pathname } = new URL(url);
  const [prefix = "", shard] = /^\/keyspaces\/[^/]+(\/shards\/\d+)?/.exec(pathname) ?? [];
  const route = names.reduce(
    (path, name) => path.replace(name, "*"),
    pathname.slice(prefix.length),
  );
  return prefix === "" ? route : `/keyspaces/*${shard === undefined ? "" : "/shards/*"}${route}`;
}
