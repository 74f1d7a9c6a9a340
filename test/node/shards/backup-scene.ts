/** Clusters with keyspaces in the process of the test, and the commands for their backups. */

import { existsSync, readdirSync } from "node:fs";
import { join } from "node:path";
import * as assert from "uvu/assert";
import type { Client } from "../../../client/client.ts";
import { backup } from "../../../cmd/directory/backup.ts";
import { restoreFromFile, type KeyspaceUpload } from "../../../cmd/directory/keyspace-upload.ts";
import { restore } from "../../../cmd/directory/restore.ts";
import { RemoteStore } from "../../../cmd/remote/remote-store.ts";
import { NodeSettings } from "../../../node/config/node-settings.ts";
import type { NodeServer } from "../../../node/node-server.ts";
import type { EmbeddedNodeOptions } from "../../../node/options.ts";
import { StartError } from "../../../node/process/exit.ts";
import { declared } from "../../../server/app/operations.ts";
import { must } from "../../../server/base/assert.ts";
import type { Failure } from "../../../server/store/failure.ts";
import type { ReplyForms } from "../../../server/store/format/reply-forms.ts";
import { askPort } from "../../e2e/http.ts";
import type { Scope } from "../../e2e/scope.ts";
import { until } from "../../e2e/wait.ts";
import { freeCluster } from "../embedded-nodes.ts";
import { keyspaceNodes, settleMs, startedServer } from "./keyspace-nodes.ts";

/** Larger than a piece of an upload, and than the window of the relay. */
const largeCount = 4;
const large = (at: number): string => String(at).repeat(400_000);

export const endpointOf = ({ http }: NodeServer): string =>
  `http://127.0.0.1:${http.listener?.port}`;

/** Three nodes. Only node 2 has `mail`, which is large, and all have `shop`. The key `k` has the name of its keyspace. */
export async function backupScene(scope: Scope) {
  const nodes = await keyspaceNodes(scope);
  await nodes.create({ name: "mail", on: [2], maxBytes: 1e9 }, { name: "shop", on: [1, 2, 3] });
  const { kv } = nodes.nodeOf(1);
  const revisions: Record<string, number> = {};
  for (const name of ["default", "mail", "shop"])
    revisions[name] = (await kv.keyspace(name).put("k", name)).revision;
  for (let at = 0; at < largeCount; at++) await kv.keyspace("mail").put(`large/${at}`, large(at));
  const folder = scope.temporaryDirectory();
  const dataDir = must(nodes.options[0].dataDir ?? null, "the nodes have a directory");
  return {
    ...{ ...nodes, dataDir, folder, revisions },
    /** Asks node 1, and returns the path of the file. */
    async backUp(name: string, keyspaces: readonly string[] = []): Promise<string> {
      const [file, endpoints] = [join(folder, name), [endpointOf(nodes.serverOf(1))]];
      await backup({ file, endpoints, keyspaces, replaces: false });
      return file;
    },
    /** The data of `source` is there with its revisions. Returns the revision of a new write, which is far above them. */
    async assertRestored(client: Client, name: string, source = name): Promise<number> {
      const keyspace = client.keyspace(name);
      const row = await keyspace.get("k");
      assert.equal([row?.text(), row?.revision], [source, revisions[source]]);
      for (let at = 0; at < (source === "mail" ? largeCount : 0); at++)
        assert.ok((await keyspace.get(`large/${at}`))?.text() === large(at));
      const { revision } = await keyspace.put("new", "v");
      assert.ok(revision >= (revisions[source] ?? Infinity) + 2 ** 32, `${name}: ${revision}`);
      return revision;
    },
    stopAll: () => Promise.all([1, 2, 3].map((id) => nodes.nodeOf(id).stop())),
  };
}

/** Starts a node that stops with the test. */
export async function loneNode(scope: Scope, options: EmbeddedNodeOptions, isAwaited = true) {
  const lines: string[] = [];
  scope.onFailure(() => lines.join("\n"));
  const node = await startedServer({ ...options, log: (line) => void lines.push(line) }, isAwaited);
  scope.onEnd(node.stop);
  return { ...node, lines };
}

/** `kv restore` onto the first `count` nodes of a new cluster. */
export async function restoredCluster(
  scope: Scope,
  file: string,
  count: number,
  {
    more = (text: string) => text,
    holdsDates = false,
    keepsTtls = false,
    acceptsLoss = false,
  } = {},
) {
  const cluster = more((await freeCluster()).split(",").slice(0, count).join());
  const dataDir = join(scope.temporaryDirectory(), "new");
  const plan = new NodeSettings({ cluster }, {}).value("cluster");
  const { lines } = await restore({
    file,
    dataDir,
    plan,
    keepsTokens: true,
    keepsTtls,
    acceptsLoss,
    holdsDates,
  });
  const start = async () => {
    const nodes = await Promise.all(
      plan.map(({ id }) => loneNode(scope, { id, cluster, dataDir })),
    );
    const stop = () => Promise.all(nodes.map((node) => node.stop()));
    return { ...must(nodes[0], "a cluster has a node"), stop };
  };
  return { dataDir, start, text: lines.join("\n") };
}

/** The message of the `StartError` with which a command ends. */
export async function refusalOf(command: Promise<unknown>): Promise<string> {
  const error = await command.then(String, (cause: unknown) => cause);
  assert.instance(error, StartError, String(error));
  return (error as StartError).message;
}

type Restoring = Partial<
  KeyspaceUpload["values"] & Pick<KeyspaceUpload, "file" | "source" | "tell">
>;

/** `kv keyspace restore`. Returns its text, or the code and the detail of its failure. */
export async function restoreAt(
  server: NodeServer,
  name: string,
  given: Restoring,
): Promise<string> {
  const { file, source, tell, ...flags } = given;
  const unset = {
    empty: undefined,
    force: undefined,
    acceptLoss: undefined,
    oldNodesStopped: undefined,
    holdDates: undefined,
  };
  const values = { name, shard: undefined, fromNode: undefined, ...unset, ...flags };
  const endpoints = [endpointOf(server)];
  const store = new RemoteStore(endpoints);
  const command = declared.commands.find((each) => each.name === "keyspace restore");
  const answer: ReplyForms | Failure | undefined = await (file === undefined
    ? command?.run?.(store, values, undefined, tell)
    : restoreFromFile({ values, file, source, endpoints, tell }));
  store.close();
  return answer?.ok ? (answer.text(null) ?? "") : `${answer?.code}: ${answer?.detail}`;
}

/** The directories of groups in the directory of a node, and what a restore has left. */
export const groupsIn = (path: string): string[] =>
  readdirSync(path)
    .filter((name) => /^(?:group|upload)/.test(name))
    .map((name) => (existsSync(join(path, name, "provisional")) ? `${name} provisional` : name))
    .sort();

export const untilGroups = (path: string, ...groups: number[]) =>
  until(`${path} has the groups ${groups.join()}`, settleMs, () => {
    return groupsIn(path).join() === groups.map((group) => `group-${group}`).join();
  });

/** The status of a read in the keyspace. */
export const readStatusIn = async ({ http }: NodeServer, name: string): Promise<number> =>
  (await askPort(http.listener?.port ?? 0, "GET", `/keyspaces/${name}/v1/kv/k`)).status;
