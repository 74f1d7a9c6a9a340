/**
 * A *single node* (`single: true`) is a cluster of one member that has no port for other nodes. It is an ordinary node in all
 * else, with the same files, so a later start with `cluster` can add members.
 *
 *   single-options.ts        rejects the options that contradict `single`
 *   sole-member.ts           rejects a directory that belongs to a larger cluster
 *   temporary-directory.ts   holds the data if there is no `dataDir`
 *   free-port.ts             chooses the port if `http` has port 0
 *   held-response.ts         keeps the process alive while `fetch` of the node waits
 *   skipping-clock.ts        the clock of the node
 *   time-skips.ts            `skipTime`, which moves that clock
 */

import { UsageError } from "../process/exit.ts";

const ofClusters = [
  "cluster",
  "raft",
  "bootstrap",
  "network",
  "follow",
  "followKeyspaces",
  "followRate",
  "discard",
] as const;

const ofHttpPort = ["plainHttp", "tlsCert", "tlsKey", "tlsClientCa"] as const;

/** Throws a `UsageError` if `single` is invalid, or if another option contradicts it. */
export function checkSingle(options: Readonly<Record<string, unknown>>): void {
  const isGiven = (name: string): boolean => options[name] !== undefined && options[name] !== false;
  if (!isGiven("single")) return;
  if (options["single"] !== true) throw new UsageError("`single` is invalid; use true or false");
  const ofCluster = ofClusters.find(isGiven);
  if (ofCluster !== undefined) {
    throw new UsageError(
      `\`${ofCluster}\` contradicts \`single\`, because a single node connects to no other node; remove one of the two options`,
    );
  }
  const ofPort = ofHttpPort.find(isGiven);
  if (ofPort !== undefined && !isGiven("http")) {
    throw new UsageError(
      `\`${ofPort}\` needs a port, which a single node opens only with an address in \`http\``,
    );
  }
  const { dataDir } = options;
  if ("dataDir" in options && (typeof dataDir !== "string" || dataDir === ":memory:")) {
    const verb = dataDir === undefined ? "is undefined, but must be" : "must be";
    throw new UsageError(
      `\`dataDir\` ${verb} the path of a directory; for temporary data, remove the option`,
    );
  }
}
