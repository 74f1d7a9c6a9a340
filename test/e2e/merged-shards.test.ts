/** Lists and watches over all shards, on real processes. Each shard has one replica, so every node relays. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { shardOfKey, shardOfRevision } from "../../client/wire/shard-key.ts";
import { must } from "../../server/base/assert.ts";
import { Cluster, type ClusterNode } from "./cluster.ts";
import { createKeyspaceAt, movesEnded, shardsAt } from "./keyspaces.ts";
import { scenario, shared, type Scope } from "./scope.ts";
import { pauseFor, until } from "./wait.ts";

const layout = { shards: 6, depth: 2 };
const base = "/keyspaces/shop/v1";
const waitMs = 15_000;

const cluster = shared(async (scope) => {
  const started = await Cluster.start(scope, { flags: ["--limits", "watchersMax=20"] });
  await createKeyspaceAt(started.node(1), { name: "shop", shards: layout.shards, replicas: 1 });
  return started;
});

const asJson = (json: object) => ({
  headers: { "content-type": "application/json" },
  body: JSON.stringify(json),
});

async function sent(request: string, question = {}) {
  const [method = "", path = ""] = request.split(" ");
  const answer = await cluster()
    .node(1)
    .ask(method, base + path, question);
  assert.ok(answer.status < 300, `${request}: ${answer.text}`);
  return answer;
}

const names = Array.from({ length: 20 }, (_, at) => `n/${at}`).sort();

/** Reads the field `list` of all pages. */
async function listed<Item>(path: string, list: string): Promise<Item[]> {
  const items: Item[] = [];
  for (let more: string | null = ""; more !== null;) {
    const page: Record<string, unknown> = (await sent(`GET ${path}&limit=7${more}`)).json();
    assert.equal((page["revisions"] as number[]).map(shardOfRevision), [0, 1, 2, 3, 4, 5]);
    items.push(...(page[list] as Item[]));
    more = typeof page["cursor"] === "string" ? `&cursor=${page["cursor"]}` : null;
  }
  return items;
}

scenario("each kind of list has the entries of all shards, in order", async () => {
  for (const name of names) {
    const segment = encodeURIComponent(name);
    await sent(`PUT /kv/${name}`, { body: name });
    await sent(`POST /locks/${segment}`, asJson({ ttl: "10m" }));
    await sent(`POST /elections/${segment}`, asJson({ ttl: "10m", value: name }));
    await sent("POST /series", asJson({ values: [{ name, value: 1 }] }));
  }
  type Named = Record<string, string>;
  const fieldOf = async (path: string, list: string, field: string) =>
    (await listed<Named>(path, list)).map((item) => String(item[field]));
  assert.equal(await fieldOf("/kv?prefix=n/", "rows", "value"), names);
  assert.equal(await fieldOf("/kv?reverse&keys", "rows", "key"), names.toReversed());
  assert.equal(await fieldOf("/locks?prefix=n", "locks", "name"), names);
  assert.equal(await fieldOf("/elections?", "elections", "value"), names);
  assert.equal(await listed("/series?names", "names"), names);
  const leases = await fieldOf("/leases?", "leases", "id");
  assert.equal([new Set(leases).size, leases], [40, leases.toSorted()]);
  assert.is((await sent("GET /kv?count")).json()["count"], 20);
  assert.equal((await sent("GET /kv/n/:")).json(), names);
  assert.equal(
    (await sent("GET /unstorage/n/:")).json(),
    names.map((name) => name.slice(2)),
  );
  assert.is((await sent("DELETE /unstorage/n/:")).json()["deleted"], 20);
  assert.equal((await sent("GET /kv/:")).json(), []);
});

scenario("a request that is not merged names the path of a shard", async () => {
  const all = ["GET /kv?revision=1", "GET /series?prefix=n", "GET /series/levels", "POST /compact"];
  for (const [method = "", path = ""] of all.map((request) => request.split(" "))) {
    const { text } = await cluster()
      .node(2)
      .ask(method, base + path);
    assert.match(text, /"code":"cross_shard".*\/keyspaces\/shop\/shards\/0/);
  }
});

scenario("a watch finds the replica of each shard that has the history", async () => {
  const [node, mail] = [cluster().node(1), "/keyspaces/mail"];
  await createKeyspaceAt(node, { name: "mail", shards: 2, replicas: 3 });
  const revisions = async (each: ClusterNode) =>
    (await each.ask("GET", `${mail}/v1/kv`)).headers["x-kv-revisions"];
  const since = String(await revisions(node));
  for (const name of names) await node.ask("PUT", `${mail}/v1/kv/${name}`, { body: "" });
  const compact = async (id: number, shard: number): Promise<void> => {
    await revisions(cluster().node(id));
    const done = await cluster().node(id).ask("POST", `${mail}/shards/${shard}/v1/compact`);
    assert.is(done.json()["nodeId"], id, done.text);
  };
  const watch = () => fetch(`http://127.0.0.1:${node.httpPort}${mail}/v1/watch?since=${since}`);
  await Promise.all([compact(1, 0), compact(2, 0), compact(1, 1), compact(3, 1)]);
  let text = "";
  for await (const part of must((await watch()).body, "a body")) {
    text += Buffer.from(part).toString();
    if (text.match(/^event: put$/gm)?.length === names.length) break;
  }
  assert.is(text.match(/^event: put$/gm)?.length, names.length, text);
  await compact(2, 1);
  assert.match(await (await watch()).text(), /"status":410.*"shard":1/);
  assert.is((await node.ask("DELETE", "/v1/keyspaces/mail?confirm=mail")).status, 200);
});

scenario("a client that leaves frees its places on all nodes", async () => {
  for (let nth = 0; nth < 30; nth++) {
    await until("there is a place", waitMs, async () => {
      const given = new AbortController();
      const url = `http://127.0.0.1:${cluster().node(1).httpPort}${base}/watch`;
      const { status } = await fetch(url, { signal: given.signal });
      given.abort();
      return status === 200;
    });
  }
  // The next scenario needs free places, because an EventSource gives up after a rejection.
  for (const node of cluster().nodes) {
    await until(`node ${node.id} has no watchers`, waitMs, async () =>
      /^kv_watchers 0$/m.test((await node.ask("GET", "/metrics")).text),
    );
  }
});

/** Follows the rules of an `EventSource` (HTML §9.2): it reconnects with the last id, and gives up after an error status. */
class EventFollower {
  readonly changes: { readonly key: string; readonly revision: number }[] = [];
  readonly comments: string[] = [];
  lastId = "";
  status = 200;
  readonly #given = new AbortController();

  constructor(scope: Scope, node: ClusterNode, query: string) {
    const done = this.#run(`http://127.0.0.1:${node.httpPort}${base}/watch?${query}`);
    scope.onEnd(() => (this.#given.abort(), done));
  }

  async #run(url: string): Promise<void> {
    while (!this.#given.signal.aborted && this.status === 200) {
      await this.#read(url).catch(() => "a broken connection is made again");
      await pauseFor(50);
    }
  }

  async #read(url: string): Promise<void> {
    const last = this.lastId === "" ? {} : { "last-event-id": this.lastId };
    const headers = { accept: "text/event-stream", ...last };
    const answer = await fetch(url, { headers, signal: this.#given.signal });
    this.status = answer.status;
    let rest = "";
    for await (const text of must(answer.body, "a body").pipeThrough(new TextDecoderStream())) {
      const events = (rest + text).split("\n\n");
      rest = events.pop() ?? "";
      for (const event of events) {
        this.lastId = /^id: (.*)$/m.exec(event)?.[1] ?? this.lastId;
        this.comments.push(...(event.match(/^: .*$/gm) ?? []));
        const data = /^event: put\ndata: (.*)$/m.exec(event)?.[1];
        if (data !== undefined) this.changes.push(JSON.parse(data) as this["changes"][number]);
      }
    }
  }
}

scenario(
  "an EventSource misses nothing while shards freeze and move, and its node dies",
  async (scope) => {
    const [first, frozen, drained] = [cluster().node(1), cluster().node(2), cluster().node(3)];
    const follower = new EventFollower(scope, first, "prefix=w/");
    await until("it watches", waitMs, () => follower.lastId);
    const written: string[] = [];
    const write = async (cycle: string, isAsked = (_shard: number) => true): Promise<void> => {
      for (const key of names.map((name) => `w/${cycle}${name.slice(2)}`)) {
        if (!isAsked(shardOfKey(key, layout))) continue;
        const { revision } = await until(`a put of ${key}`, waitMs, async () => {
          const answer = await first.ask("PUT", `${base}/kv/${key}`, { body: key });
          return answer.status < 300 && answer.json();
        });
        written.push(`${String(revision)} ${key}`);
      }
    };
    const seen = () => follower.changes.map(({ revision, key }) => `${revision} ${key}`);
    const seesAll = () =>
      until("all changes are seen", waitMs, () => {
        assert.is(follower.status, 200);
        return written.every((line) => seen().includes(line));
      });
    await write("a");
    await seesAll();

    const lost = (await shardsAt(first, "shop"))
      .filter(({ replicas }) => replicas[0]?.node === frozen.id)
      .map(({ shard }) => shard);
    frozen.process.signal("SIGSTOP");
    const failed = await first.ask("GET", `${base}/kv?prefix=w/`, { timeoutMs: waitMs });
    assert.is(failed.status, 503, failed.text);
    assert.ok(lost.includes(failed.json()["shard"] as number), failed.text);
    await write("b", (shard) => !lost.includes(shard));
    await until("the watch names the shard", waitMs, () =>
      follower.comments.some((line) => lost.some((shard) => line.includes(`shard ${shard} of`))),
    );
    frozen.process.signal("SIGCONT");
    await write("c");
    await seesAll();

    await until("the drain begins", waitMs, async () => {
      return (await first.ask("PUT", `/v1/members/${drained.id}/drain`)).status < 300;
    });
    await movesEnded(cluster());
    await write("d");
    await seesAll();
    const byShard = (lines: readonly string[]) =>
      lines.toSorted((a, b) => shardOfRevision(parseInt(a)) - shardOfRevision(parseInt(b)));
    assert.equal(byShard([...new Set(seen())]), byShard(written));

    await first.kill();
    first.start();
    await write("e");
    await seesAll();
    assert.equal(byShard([...new Set(seen())]), byShard(written));
  },
);

scenario("the rights of a token hold on every shard, and its end ends the watch", async (scope) => {
  const node = cluster().node(3);
  const tokenOf = async (name: string, rights: object) => {
    const answer = await node.ask("POST", "/v1/tokens", asJson({ name, rights, ttl: "1h" }));
    assert.is(answer.status, 201, answer.text);
    return answer.json() as { readonly id: string; readonly token: string };
  };
  cluster().token = (await tokenOf("admin", { admin: true })).token;
  const reader = await tokenOf("reader", { keyspaces: { shop: { read: ["t/"] } } });
  const page = await tokenOf("page", { keyspaces: { shop: { watch: ["t/"] } } });
  const follower = new EventFollower(scope, node, `prefix=t/&token=${page.token}`);
  await until("it watches", waitMs, () => follower.lastId);
  for (const name of names) await sent(`PUT /kv/t/${name.slice(2)}`, { body: "" });
  await until("all changes are seen", waitMs, () => follower.changes.length === names.length);
  const headers = { authorization: `Bearer ${reader.token}` };
  const asked = ["kv?prefix=t/&limit=9", "kv/t/:", "kv?prefix=w/", "kv?count", "watch", "leases"];
  const answers = await Promise.all(
    asked.map((path) => node.ask("GET", `${base}/${path}`, { headers })),
  );
  assert.equal(
    answers.map(({ status }) => status),
    [200, 200, 403, 403, 403, 403],
  );
  await node.ask("DELETE", `/v1/tokens/${page.id}`);
  await until("the watch is refused", waitMs, () => follower.status === 401);
});

test.run();
