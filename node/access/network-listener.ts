/** The checks before a node serves HTTP on a network address. They change no file. */

import { tokenKeyStart, TokenTable } from "../../server/api/access/token-table.ts";
import { formatAddress } from "../../server/socket/address.ts";
import { prefixRange } from "../../server/state/commands/key-range.ts";
import { hasRows } from "../../storage/directory/group-peek.ts";
import type { Identity } from "../../storage/directory/identity.ts";
import type { NodeConfig } from "../config/node-config.ts";
import { groupIn, type DiskPlace } from "../directory/group-directory.ts";
import { UsageError } from "../process/exit.ts";

const httpsAdvice = "for HTTPS, give a certificate with --tls-cert and --tls-key";
/** An existing cluster gets this advice first, because its clients use plain HTTP. */
const plainAdvice =
  "to keep plain HTTP, as behind a proxy or a mesh with TLS, start with --no-tls (KV_NO_TLS=1)";

/** Throws a `UsageError` that names the missing setting. `identity` is null for a new directory. */
export function requireSafeListener(
  config: NodeConfig,
  place: DiskPlace,
  identity: Identity | null,
): void {
  if (config.isOpen) return;
  const address = formatAddress(config.httpListen);
  // Otherwise the node would pass its probes, and reject every client.
  if (identity !== null && isOpenCluster(place, identity)) {
    throw new UsageError(
      `the cluster in ${place.path} has no token, so this node would reject every client at the network address ${address}; ` +
        "to serve everyone who can reach it, start it with --open (KV_OPEN=1); to close the cluster, make the first token " +
        "(kv token create ops --admin) on loopback or with --open, give all clients a token, and start with a certificate and without --open",
    );
  }
  if (config.tls !== null || config.allowsPlainHttp) return;
  throw new UsageError(
    `tokens and values would cross the network in the clear at ${address}; ` +
      (identity?.clusterId ? `${plainAdvice}; ${httpsAdvice}` : `${httpsAdvice}; ${plainAdvice}`),
  );
}

/** False if the files do not tell. The node then starts, and asks for tokens. */
function isOpenCluster(place: DiskPlace, identity: Identity): boolean {
  if (identity.clusterId === null || identity.asksForTokens === true) return false;
  const hasTokens = hasRows(groupIn(place, identity), {
    range: prefixRange(tokenKeyStart),
    isInLog(log, appliedIndex) {
      const table = new TokenTable();
      table.awaitFrom(log, appliedIndex);
      return table.isAwaited(appliedIndex);
    },
  });
  return hasTokens === false;
}
