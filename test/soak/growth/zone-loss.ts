/** The ways in which a zone is lost, and the time until the other nodes serve every keyspace again. */

import { Agent } from "node:http";
import * as assert from "uvu/assert";
import type { ClusterNode } from "../../e2e/cluster.ts";
import { pauseFor } from "../../e2e/wait.ts";
import { cutLinks } from "../../faults/network-faults.ts";
import type { ProxyNetwork } from "../../faults/network.ts";
import { freeze } from "../../faults/process-faults.ts";

export interface ZoneLoss {
  readonly name: string;
  /** Resolves when the loss is proved. */
  start(zone: readonly ClusterNode[], network: ProxyNetwork): Promise<unknown>;
  heal(zone: readonly ClusterNode[], network: ProxyNetwork): void;
}

export const zoneLosses: readonly ZoneLoss[] = [
  {
    name: "killed",
    start: (zone) => Promise.all(zone.map((node) => node.kill())),
    heal: (zone) => zone.forEach((node) => node.start()),
  },
  {
    name: "frozen",
    start: (zone) => Promise.all(zone.map(freeze)),
    heal: (zone) => zone.forEach((node) => node.process.signal("SIGCONT")),
  },
  {
    name: "cut off",
    start: (zone, { links }) => {
      const isInside = (id: number): boolean => zone.some((node) => node.id === id);
      return cutLinks(links.filter(({ from, to }) => isInside(from) !== isInside(to)));
    },
    heal: (_, network) => network.heal(),
  },
];

/** A put may wait for a lost node, so the next one does not wait for its answer. */
const putEveryMs = 200;
const outageMsMax = 20_000;

/** Resolves when each of the nodes has acknowledged a new put to each of the keyspaces. */
export async function allServe(
  nodes: readonly ClusterNode[],
  keyspaces: readonly string[],
): Promise<void> {
  const agent = new Agent({ keepAlive: true });
  const endMs = performance.now() + outageMsMax;
  const serves = async (node: ClusterNode, keyspace: string): Promise<void> => {
    const path = `/keyspaces/${keyspace}/v1/kv/probe`;
    const { promise: served, resolve } = Promise.withResolvers<true>();
    do {
      assert.ok(performance.now() < endMs, `node ${node.id} does not serve ${keyspace}`);
      node.ask("PUT", path, { agent, body: "" }).then(
        ({ status }) => status <= 201 && resolve(true),
        () => {},
      );
    } while (!(await Promise.race([served, pauseFor(putEveryMs)])));
  };
  try {
    await Promise.all(nodes.flatMap((node) => keyspaces.map((name) => serves(node, name))));
  } finally {
    agent.destroy();
  }
}
