/** Nodes in the process of the test that are managed by commands, as an operator does it. */

import * as assert from "uvu/assert";
import { executeLine } from "../../../repl/execute/execute.ts";
import type { NodeServer } from "../../../node/node-server.ts";
import { promptStores } from "../../../cmd/serve/prompt-store.ts";
import { must } from "../../../server/base/assert.ts";
import { freePorts } from "../../e2e/ports.ts";
import type { Scope } from "../../e2e/scope.ts";
import { until } from "../../e2e/wait.ts";
import { loneNode } from "./backup-scene.ts";
import { keyspaceNodes, settleMs } from "./keyspace-nodes.ts";

/** Types a line at the prompt of the node, and returns what it prints. */
export async function typeAt(server: NodeServer, line: string): Promise<string> {
  const { store } = promptStores(server);
  return must((await executeLine(store, line, { columns: null })).text, "it answers");
}

/** `ID=RAFT/HTTP` with free ports. */
export async function freeMember(id: number): Promise<string> {
  const [raft, http] = await freePorts(2);
  return `${id}=127.0.0.1:${raft}/127.0.0.1:${http}`;
}

export async function managedNodes(scope: Scope, more: Parameters<typeof keyspaceNodes>[1] = {}) {
  const nodes = await keyspaceNodes(scope, more);
  const features = async () =>
    (await nodes.ask(1, "GET /v1/status")).json()["features"] as string[];
  await until("the features are in force", settleMs, async () => (await features()).length);
  const type = (line: string, id = 1) => typeAt(nodes.serverOf(id), line);
  return {
    ...{ ...nodes, features, type },
    /** Starts a new machine after `member add` or `member replace`. */
    join: async (action: "add" | "replace", id: number) => {
      const [member, [{ cluster }]] = [await freeMember(id), nodes.options];
      assert.not.match(await type(`member ${action} ${member}`), /^error/);
      const options = { id, cluster: `${cluster},${member}`, dataDir: scope.temporaryDirectory() };
      return { ...(await loneNode(scope, options)), options };
    },
    send: (request: string, json?: object, token?: string) =>
      nodes.ask(1, request, {
        headers: {
          "content-type": "application/json",
          ...(token && { authorization: `Bearer ${token}` }),
        },
        ...(json && { body: JSON.stringify(json) }),
      }),
  };
}
