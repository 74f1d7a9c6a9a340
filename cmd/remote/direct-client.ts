/** The client as the commands use it: it asks the given endpoints and no other address, by default each once. */

import { connect, type Client, type ConnectOptions } from "../../client/client.ts";
import { tokenOption } from "../../node/outbound/access-token.ts";
import { HttpTransport } from "../../node/outbound/http-transport.ts";

export function directClient(
  endpoints: readonly string[],
  options: Pick<
    ConnectOptions,
    "timeout" | "longReadTimeout" | "idempotencyKeys" | "eachNodeOnce" | "keyspace"
  > = {},
  { fetch }: Pick<HttpTransport, "fetch"> = new HttpTransport(),
): Client {
  const given = { ...options, ...tokenOption() };
  return connect(endpoints, { eachNodeOnce: true, ...given, discover: false, fetch });
}
