/**
 * The stores of the prompt of a node. All keyspaces take one path: the client library asks the routes of the node in this
 * process, without a connection or a token. The routes relay a request if the node has no replica, or too little history.
 */

import { withTurns } from "../../node/http/event-loop-turns.ts";
import { localFetch, localOrigin, LocalRequests } from "../../node/http/local-fetch.ts";
import type { NodeServer } from "../../node/node-server.ts";
import { keyspaceOpener } from "../remote/keyspace-store.ts";
import { RemoteStore, type RemoteOptions } from "../remote/remote-store.ts";

/**
 * The node has a replica of `default`, which limits each wait and finds the outcome of a write. So the client needs no timeout and no
 * retry there. An idempotency key would only take space, and limit the size of a result.
 */
const withoutRetries = { timeoutMs: 24 * 3_600_000, idempotencyKeys: false };

export function promptStores({ http }: NodeServer) {
  const ask = localFetch(() => http.own.app);
  const options: RemoteOptions = {
    ownNode: {
      fetch: (url, init) => withTurns(ask(url, init)),
      port: new LocalRequests(() => http.own.direct),
    },
  };
  const store = new RemoteStore([localOrigin], { ...options, ...withoutRetries });
  return { store, keyspaces: { open: keyspaceOpener([localOrigin], options) } };
}
