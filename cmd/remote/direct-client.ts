/** The client as the commands use it: it asks the given endpoints and no other address, by default each once. */

import { Client, connect, type ConnectOptions } from "../../client/client.ts";
import type { LocalPort } from "../../client/keyspaces/connections.ts";
import { DirectRequests } from "../../client/requests/direct.ts";
import { tokenOption } from "../../node/outbound/access-token.ts";
import { HttpTransport, userAgent } from "../../node/outbound/http-transport.ts";

export function directClient(
  endpoints: readonly string[],
  options: Pick<
    ConnectOptions,
    "timeout" | "longReadTimeout" | "idempotencyKeys" | "eachNodeOnce" | "keyspace"
  > = {},
  { fetch }: Pick<HttpTransport, "fetch"> = new HttpTransport(),
  sockets: LocalPort | null = null,
): Client {
  const given = { eachNodeOnce: true, ...options, ...tokenOption(), discover: false, fetch };
  if (sockets === null) return connect(endpoints, given);
  return new Client(endpoints, { ...given, sharedRequests: false }, sockets);
}

/** The sockets of the client library, for requests without TLS. They need half of the processor time of `node:http`. */
export function librarySockets(): LocalPort {
  const sockets = DirectRequests.open(null, new AbortController().signal);
  return {
    isRemote: true,
    ask(origin, request, options) {
      // Only `HttpTransport` has the certificates of the command, and resends a wait that meets a closed connection.
      if (origin.startsWith("https:") || options.isHeld === true) return null;
      const headers = { "User-Agent": userAgent, ...request.headers };
      return sockets?.ask(origin, { ...request, headers }, options) ?? null;
    },
  };
}
