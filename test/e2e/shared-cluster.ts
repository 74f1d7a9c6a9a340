/** One cluster for the tests of a file that only stop or kill its nodes. */

import { Cluster } from "./cluster.ts";
import { shared } from "./scope.ts";

/** Returns a function that starts the nodes that do not run, and waits until all are ready. The keys of earlier tests stay. */
export function sharedCluster(): () => Promise<Cluster> {
  const cluster = shared((scope) => Cluster.prepare(scope));
  return async () => {
    cluster().startAll();
    await cluster().whole();
    return cluster();
  };
}
