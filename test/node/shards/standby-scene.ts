/** A standby in the process of the test, and waits for its keyspaces. */

import type { NodeServer } from "../../../node/node-server.ts";
import type { EmbeddedNodeOptions } from "../../../node/options.ts";
import type { StandbyInfo } from "../../../server/store/standby.ts";
import { askPort, type HttpQuestion } from "../../e2e/http.ts";
import type { Scope } from "../../e2e/scope.ts";
import { until } from "../../e2e/wait.ts";
import { freeCluster } from "../embedded-nodes.ts";
import { loneNode } from "./backup-scene.ts";
import { settleMs } from "./keyspace-nodes.ts";

export const operationsOf = ({ http }: NodeServer) => http.reach.port.operations;

/** Starts a standby that stops with the test. */
export async function standbyOf(scope: Scope, more: Partial<EmbeddedNodeOptions>) {
  const [cluster = ""] = (await freeCluster()).split(",");
  const dataDir = scope.temporaryDirectory();
  const options = { id: 1, cluster, dataDir };
  let node = await loneNode(scope, { ...options, ...more }, false);
  const ask = (request: string, question?: HttpQuestion) => {
    const [method = "", target = ""] = request.split(" ");
    return askPort(node.server.http.listener?.port ?? 0, method, target, question);
  };
  return {
    ...{ ask, path: `${dataDir}/node-1` },
    node: () => node,
    /** The node remembers its source and its keyspaces. */
    async restart(meanwhile = (): unknown => null, flags: Partial<EmbeddedNodeOptions> = {}) {
      await node.stop();
      await meanwhile();
      node = await loneNode(scope, { ...options, ...flags }, false);
    },
    untilInfo: (what: string, holds: (info: StandbyInfo) => unknown) =>
      until(what, settleMs, async () => {
        const info = await operationsOf(node.server).standby();
        if (info.ok && holds(info)) return info;
        throw new Error(JSON.stringify(info));
      }),
    untilValue: (keyspace: string, key: string, value: string, question?: HttpQuestion) =>
      until(`${keyspace} has ${value} in ${key}`, settleMs, async () => {
        const { text } = await ask(`GET /keyspaces/${keyspace}/v1/kv/${key}?level=local`, question);
        if (text !== value) throw new Error(text);
        return true;
      }),
  };
}

/** Whether that many shards are known to lack no entry. */
export const areCurrent = (count: number) => (info: StandbyInfo) =>
  info.shards?.filter(({ lagKnown, lagEntries }) => lagKnown && lagEntries === 0).length === count;
