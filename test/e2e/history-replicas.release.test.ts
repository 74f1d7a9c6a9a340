/** The history survives wiped nodes and moved replicas, and every node serves what any replica has. */

import { existsSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { must } from "../../server/base/assert.ts";
import { Cluster, type ClusterNode } from "./cluster.ts";
import { watchUntilCurrent } from "./history-scene.ts";
import {
  createKeyspaceAt,
  keyspacesAt,
  movesEnded,
  outcomeAt,
  shardStatusAt,
} from "./keyspaces.ts";
import { scenario } from "./scope.ts";
import { until } from "./wait.ts";

const waitMs = 30_000;
/** With such a short log, a new replica gets a snapshot. */
const flags = ["--snapshot-entries", "20"];
const values = Array.from({ length: 58 }, (_, at) => `value ${at}`);

const posted = (json: object) => ({
  headers: { "content-type": "application/json" },
  body: JSON.stringify(json),
});

async function answered(node: ClusterNode, request: string, question = {}) {
  const [method = "", path = ""] = request.split(" ");
  const answer = await node.ask(method, path, question);
  assert.ok(answer.status < 300, `${request} at node ${node.id}: ${answer.text}`);
  return answer;
}

/** Writes `values` to `p/k`, and `p/a` and `p/b` before. Returns the revision of the first value. */
async function writePast(node: ClusterNode, base: string): Promise<number> {
  const put = async (key: string, body: string): Promise<number> => {
    const { headers } = await answered(node, `PUT ${base}/v1/kv/${key}`, { body });
    return Number(String(headers["etag"]).slice(1, -1));
  };
  await put("p/a", "a");
  await put("p/b", "b");
  const revisions = [];
  for (const value of values) revisions.push(await put("p/k", value));
  await answered(node, `DELETE ${base}/v1/kv/p/a`);
  return must(revisions[0], "a value was written");
}

/** Makes the history much larger than a snapshot, so that its copy takes much longer. */
async function lengthenHistory(node: ClusterNode, base: string): Promise<void> {
  const body = new Uint8Array(1e6);
  for (let at = 0; at < 40; at++) await answered(node, `PUT ${base}/v1/kv/ballast`, { body });
}

/** Each kind of request that needs the history. */
async function checkPast(node: ClusterNode, base: string, first: number): Promise<void> {
  const get = (path: string) => answered(node, `GET ${base}/v1/${path}`);
  assert.is((await get(`kv/p/k?revision=${first}`)).text, values[0]);
  const { versions } = (await get("history?key=p/k")).json() as { versions: { value: string }[] };
  assert.equal(versions.map(({ value }) => value).toReversed(), values);
  const listed: string[] = [];
  for (let more: string | null = ""; more !== null;) {
    const page: Record<string, unknown> = (
      await get(`kv?prefix=p/&limit=1&revision=${first}${more}`)
    ).json();
    listed.push(...(page["rows"] as { value: string }[]).map(({ value }) => value));
    more = typeof page["cursor"] === "string" ? `&cursor=${page["cursor"]}` : null;
  }
  assert.equal(listed, ["a", "b", values[0]]);
  const seen: unknown[] = [];
  const found = ({ value }: { value?: string }) => void seen.push(value);
  assert.is(await watchUntilCurrent(node, `prefix=p/&since=${first}`, found, { base }), 200);
  assert.equal(seen, [...values.slice(1), undefined]);
  const poll = await node.ask("GET", `${base}/v1/kv/p/never?wait=10ms&after=${first}`);
  assert.is(poll.status, 304);
}

async function floorOf(node: ClusterNode): Promise<number> {
  const { text } = await answered(node, "GET /metrics");
  return Number(/^kv_history_oldest_revision(?:\{[^}]*\})? (\d+)$/m.exec(text)?.[1]);
}

/** Waits until the log no longer has `revision`, so that a new replica cannot apply it. */
const logPassed = (revision: number, status: () => ReturnType<ClusterNode["status"]>) =>
  until("the log is compacted", waitMs, async () => (await status()).firstLogIndex > revision);

scenario("every node serves the past, also after all were wiped in turn", async (scope) => {
  const cluster = await Cluster.start(scope, { flags });
  const first = await writePast(cluster.node(1), "");
  for (const node of cluster.nodes) {
    for (const each of cluster.nodes) await logPassed(first, () => each.status());
    await node.kill();
    node.wipe();
    node.start();
    await cluster.whole(waitMs);
    for (const each of cluster.nodes) await checkPast(each, "", first);
    await until("the history has arrived", waitMs, async () => (await floorOf(node)) === 0);
    await until("the node votes", waitMs, async () =>
      (await node.status()).members.every(({ role }) => role === "voter"),
    );
  }
});

scenario("a node without history relays, with the rights of the token", async (scope) => {
  const cluster = await Cluster.start(scope);
  const [one, two, three] = [cluster.node(1), cluster.node(2), cluster.node(3)];
  await createKeyspaceAt(one, { name: "mail", replicas: 3 });
  const mail = "/keyspaces/mail";
  const [first, firstOfMail] = [await writePast(one, ""), await writePast(one, mail)];
  await answered(two, `POST ${mail}/v1/compact`);
  for (const node of [one, two]) await answered(node, "POST /v1/compact");
  for (const node of cluster.nodes) {
    await checkPast(node, "", first);
    await checkPast(node, "/keyspaces/default", first);
    await checkPast(node, mail, firstOfMail);
  }
  assert.ok((await floorOf(one)) > first);

  await one.stop();
  const prompt = one.start({ input: "pipe" });
  await cluster.whole();
  prompt.write(`get p/k --revision ${first}\nlist p/a --revision ${first}\n`);
  await prompt.says(/value 0\n[^]*p\/a/, { within: waitMs });

  const create = async (name: string, rights: object) =>
    String((await answered(one, "POST /v1/tokens", posted({ name, rights }))).json()["token"]);
  cluster.token = await create("admin", { admin: true });
  const headers = { Authorization: `Bearer ${await create("reader", { read: ["p/b"] })}` };
  const statusOf = async (path: string) => (await one.ask("GET", path, { headers })).status;
  assert.is(await statusOf(`/v1/kv/p/b?revision=${first}`), 200);
  assert.is(await statusOf(`/v1/kv/p/k?revision=${first}`), 403);
  assert.is(await statusOf("/v1/history?key=p/k"), 403);

  await answered(three, "POST /v1/compact", posted({ revision: first + 5 }));
  const gone = await one.ask("GET", `/v1/kv/p/k?revision=${first}`);
  assert.equal([gone.status, gone.json()["oldestRevision"]], [410, first + 5]);
});

scenario("the only replica of a shard takes its history along", async (scope) => {
  const cluster = await Cluster.start(scope, { flags });
  const [one, base] = [cluster.node(1), "/keyspaces/mail"];
  await createKeyspaceAt(one, { name: "mail", replicas: 1 });
  const first = await writePast(one, base);
  await lengthenHistory(one, base);
  await logPassed(first, () => shardStatusAt(one, "mail"));
  const [from] = (await keyspacesAt(one))[0]?.nodes ?? [];
  assert.match(await outcomeAt(scope, cluster, `member drain ${from}`), /^0 /);
  await movesEnded(cluster);
  for (const node of cluster.nodes) await checkPast(node, base, first);
});

scenario(
  "the only node of a cluster is removed after its successor has the history",
  async (scope) => {
    const cluster = await Cluster.prepare(scope, { flags, size: 2, founders: 1 });
    const [one, two] = [cluster.node(1), cluster.node(2)];
    cluster.startAll();
    await until("node 1 is ready", waitMs, () => one.isReady());
    const first = await writePast(one, "");
    await lengthenHistory(one, "");
    await logPassed(first, () => one.status());
    await cluster.join(two);
    for (const line of ["member promote 2", "member remove 1"])
      await until(line, waitMs, async () =>
        (await outcomeAt(scope, cluster, line)).startsWith("0 "),
      );
    await until("node 2 leads", waitMs, async () => (await two.status()).leaderId === two.id);
    await checkPast(two, "", first);
  },
);

scenario("a shard keeps its history while each replica dies and is replaced", async (scope) => {
  const cluster = await Cluster.prepare(scope, { flags, size: 6, founders: 1 });
  cluster.startAll();
  const [one, base] = [cluster.node(1), "/keyspaces/mail"];
  const kv = async (line: string) => assert.match(await outcomeAt(scope, cluster, line), /^0 /);
  for (const id of [2, 3, 4, 5, 6]) await cluster.join(cluster.node(id));
  await createKeyspaceAt(one, { name: "mail", replicas: 3 });
  // Node 1 is the only voter of `default`, so it must not be one of the nodes that die.
  await kv("member drain 1");
  await kv("member drain 1 --undo");
  const first = await writePast(one, base);
  const { id: group, nodes: originals } = must((await keyspacesAt(one))[0], "mail exists");
  // The name of a file ends with the revision after which it begins.
  const hasCopy = (id: number): boolean => {
    const directory = join(cluster.node(id).directory, `group-${group}`, "history");
    const names = existsSync(directory) ? readdirSync(directory) : [];
    return names.some((name) => Number(/(\d+)\.history$/.exec(name)?.[1]) < first);
  };
  for (const id of originals) {
    for (const each of (await keyspacesAt(one))[0]?.nodes ?? [])
      await logPassed(first, () => shardStatusAt(cluster.node(each), "mail"));
    await cluster.node(id).kill();
    await kv(`member remove ${id} --force`);
    await until("three replicas have the history", waitMs, async () => {
      const { nodes, state } = must((await keyspacesAt(one))[0], "mail exists");
      return state === "ready" && !nodes.includes(id) && nodes.filter(hasCopy).length === 3;
    });
  }
  for (const node of cluster.running) await checkPast(node, base, first);
});

test.run();
