/** Clients of real nodes that note which nodes they ask. */

import { connect } from "../../client/client.ts";
import type { ClusterNode } from "./cluster.ts";
import type { Scope } from "./scope.ts";

export const nodeOrigin = ({ httpPort }: ClusterNode): string => `http://127.0.0.1:${httpPort}`;

export const nodeOrigins = (nodes: readonly ClusterNode[]): string[] => nodes.map(nodeOrigin);

/** A client that ends with the test, and notes whom it asks. */
export function observedClient(scope: Scope, endpoints: readonly string[], timeout = 10_000) {
  const asked: string[] = [];
  const kv = connect(endpoints, {
    timeout,
    fetch: (url, init) => {
      if (!/\/(?:v1\/status|readyz\?leader=true)$/.test(url)) asked.push(new URL(url).origin);
      return fetch(url, init);
    },
  });
  scope.onEnd(() => kv.close());
  return { kv, asked };
}
