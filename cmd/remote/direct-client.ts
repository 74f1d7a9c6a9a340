/** The client as the commands use it: it asks the given endpoints and no other address, by default each once. */

import { Client, connect, type ConnectOptions } from "../../client/client.ts";
import type { LocalPort } from "../../client/keyspaces/connections.ts";
import { DirectRequests } from "../../client/requests/direct.ts";
import { netOfRuntime, type Net } from "../../client/sockets/runtime.ts";
import { tokenOption } from "../../node/outbound/access-token.ts";
import { clientCertificates } from "../../node/outbound/certificates.ts";
import { HttpTransport, tlsOptionsOf, userAgent } from "../../node/outbound/http-transport.ts";
import { must } from "../../server/base/assert.ts";

/**
 * Over TLS, sockets take over after this many responses of a node. `HttpTransport` names the flags that correct a certificate,
 * and a short command needs no second handshake.
 */
const firstResponses = 4;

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
  const responses = new Map<string, number>();
  const counting: typeof fetch = async (url, init) => {
    const response = await fetch(url, init);
    const { origin } = new URL(url);
    responses.set(origin, (responses.get(origin) ?? 0) + 1);
    return response;
  };
  const isEarly = (origin: string): boolean =>
    origin.startsWith("https:") && (responses.get(origin) ?? 0) < firstResponses;
  const port: LocalPort = {
    ...sockets,
    ask: (origin, ...rest) => (isEarly(origin) ? null : sockets.ask(origin, ...rest)),
  };
  return new Client(endpoints, { ...given, fetch: counting, sharedRequests: false }, port);
}

/** The sockets of the client library. They need half of the processor time of `node:http`. */
export function librarySockets(): LocalPort {
  const net: Net = {
    connect: must(netOfRuntime(), "a command has sockets").connect,
    certificates: () => tlsOptionsOf(clientCertificates()),
  };
  const sockets = new DirectRequests(net, null, new AbortController().signal);
  return {
    isRemote: true,
    ask(origin, request, options) {
      // Only `HttpTransport` resends a wait that meets a closed connection.
      if (options.isHeld === true) return null;
      const headers = { "User-Agent": userAgent, ...request.headers };
      return sockets.ask(origin, { ...request, headers }, options);
    },
  };
}
