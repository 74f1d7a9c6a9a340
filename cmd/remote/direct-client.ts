/** The client as the commands use it: it asks the given endpoints and no other address, by default each once. */

import { connect, type Client, type ConnectOptions } from "../../client/client.ts";
import { accessToken } from "../../node/outbound/access-token.ts";
import { HttpTransport } from "../../node/outbound/http-transport.ts";

export function directClient(
  endpoints: readonly string[],
  options: Pick<
    ConnectOptions,
    "timeout" | "longReadTimeout" | "idempotencyKeys" | "eachNodeOnce" | "keyspace"
  > = {},
  { fetch }: Pick<HttpTransport, "fetch"> = new HttpTransport(),
): Client {
  const token = accessToken();
  const given = token === null ? options : { ...options, token };
  return connect(endpoints, { eachNodeOnce: true, ...given, discover: false, fetch });
}
