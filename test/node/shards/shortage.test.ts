/** Real nodes above a quota and on a low disk: the work that frees space goes on, through a follower and through the relay. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { connect, KvError, type Client } from "../../../client/client.ts";
import { jsonOf } from "../../../client/requests/reply.ts";
import { object, serve } from "../../../node/service/service.ts";
import { detailsReply } from "../../../server/domains/keyspaces/keyspace-text.ts";
import { must } from "../../../server/base/assert.ts";
import type { KeyspaceDetails } from "../../../server/store/keyspaces.ts";
import { jobToken, rowsOfJob } from "../../../server/domains/jobs/state/job-rows.ts";
import { scenario, type Scope } from "../../e2e/scope.ts";
import { until } from "../../e2e/wait.ts";
import { startMembers } from "../embedded-nodes.ts";
import { fillDisks } from "./full-disk.ts";
import { recordKeyspace, settleMs, startedServer, untilShardsSettle } from "./keyspace-nodes.ts";

const session = object(
  "session",
  { visits: 0 },
  {
    fill(self, bytes: number) {
      self.state.visits++;
      self.rows.set("data", "x".repeat(bytes));
    },
    add: ({ rows }, bytes: number) => rows.set("more", "x".repeat(bytes)),
    /** Ten such results do not fit into a reserve. */
    report: () => "x".repeat(500_000),
    has: ({ rows }) => rows.get("data") !== undefined,
    clear: ({ rows }) => rows.delete("data"),
    end: (self) => self.delete(),
    endAfter: (self, delay: string) => self.expire(delay),
    clearAfter: (self, delay: string) => void self.alarms.set("clear", { delay }, "clear"),
  },
);

async function all<T>(items: AsyncIterable<T>): Promise<T[]> {
  const found: T[] = [];
  for await (const item of items) found.push(item);
  return found;
}

const codeOf = (call: Promise<unknown>): Promise<string> =>
  call.then(
    () => "ok",
    (error: unknown) => (KvError.is(error) ? error.code : String(error)),
  );

/** Node 1 leads both shards, node 2 follows and runs the objects, and node 3 relays. */
async function cluster(scope: Scope) {
  const { nodes, options } = await startMembers(scope, async (given) =>
    given.id === 2
      ? { ...(await serve([session], { ...given, keyspace: "shop" })), server: null }
      : startedServer(given),
  );
  const server = must(nodes[0].server, "node 1 is plain");
  const on = [1, 2];
  await recordKeyspace(server, { name: "shop", on: [on, on], maxBytes: 100e6 });
  await untilShardsSettle(server);
  const clientOf = (id: number): Client => {
    const address = must(options[0].cluster, "it is given").split(",")[id - 1];
    const kv = connect([address?.split("/")[1] ?? ""], { discover: false });
    scope.onEnd(() => kv.close());
    return kv;
  };
  return { admin: clientOf(1), follower: clientOf(2), relay: clientOf(3) };
}

type Clients = Awaited<ReturnType<typeof cluster>>;

const shortages = {
  "above a quota": async (_: Scope, { admin }: Clients): Promise<void> => {
    const ballast = "x".repeat(600_000);
    await Promise.all([..."abcdefghijkl"].map((id) => admin.keyspace("shop").put(id, ballast)));
    const headers = { "content-type": "application/json" };
    const body = JSON.stringify({ maxBytes: 2e6 });
    const request = { method: "PATCH", path: "/v1/keyspaces/shop", headers, body } as const;
    await admin.request(request, { idempotencyKey: false });
  },
  "on a low disk": async (scope: Scope): Promise<void> =>
    fillDisks(scope, (path) => path.includes("node-2")),
};

for (const [name, begin] of Object.entries(shortages)) {
  scenario(`${name}, locks, jobs and objects go on, and only adding is rejected`, async (scope) => {
    const clients = await cluster(scope);
    const [kv, relayed] = [clients.follower.keyspace("shop"), clients.relay.keyspace("shop")];
    const ids = ["read", "clear", "end", "delete", "expire", "alarm", "mixed"];
    for (const id of ids) await kv.remote(session, id).fill(5_000);
    const jobs = relayed.jobs("mail/out");
    await Promise.all(Array.from({ length: 100 }, (_, at) => jobs.add(`${at}`, { retry: [0] })));
    // This job has no try left, and its failure needs more than the reserve of the quota allows.
    const keysIfFailed = [..."abcde"].map((end) => `big/out/${end}`);
    const state = { attempt: 1, retryMs: [], keysIfFailed };
    const value = new Uint8Array(500_000);
    for (const row of rowsOfJob("big/out", jobToken(1, "a"), { state, value, contentType: null })) {
      await kv.put(row.key, row.value);
    }
    await kv.jobs("big/out").add("behind");
    const lease = await relayed.shardOf("leased/a").lease("1m");
    await relayed.put("leased/a", "1", { lease: lease.id });
    await Promise.all(["k/a/1", "k/a/2"].map((key) => kv.put(key, "1")));
    await kv.remote(session, "alarm").clearAfter("3s");

    await begin(scope, clients);
    let count = 0;
    await until("both shards reject additions", settleMs, async () => {
      const keys = Array.from({ length: 8 }, () => `new/${count++}`);
      const codes = await Promise.all(keys.map((key) => codeOf(relayed.put(key, "1"))));
      return codes.every((code) => code === "no_space");
    });
    assert.is(await codeOf(jobs.add("more")), "no_space");

    const deletes = ["k/a/1", "k/a/1", "k/a/2"].map((key) => relayed.delete(key));
    const deleted = (await Promise.all(deletes)).map((each) => each.deleted);
    assert.equal(deleted, [true, false, true]);
    const renewal = { method: "POST", path: `/v1/leases/${lease.id}/keepalive` } as const;
    await relayed.shardOf("leased/a").request(renewal, { idempotencyKey: false });
    await lease.end();
    await (await relayed.lock("deploy")).release();

    const behind = await relayed.jobs("big/out").take();
    assert.is(behind?.text(), "behind");
    await behind?.finish();

    const stop = new AbortController();
    const tries: string[] = [];
    const working = jobs.work(
      (job) => {
        tries.push(job.text());
        if (Number(job.text()) < 10) throw new Error("on purpose");
      },
      { concurrency: 4, signal: stop.signal, onError: () => {} },
    );
    await until("the queue is empty", settleMs, async () => {
      const { due, later } = await jobs.count();
      return due + later === 0;
    });
    stop.abort();
    await working;
    assert.is(tries.length, 110);
    assert.is((await relayed.jobs("mail/out/failed").count()).due, 10);

    assert.is(await kv.remote(session, "read").has(), true);
    await kv.remote(session, "clear").clear();
    await kv.remote(session, "end").end();
    await kv.remote(session, "expire").endAfter("1h");
    await kv.remote(session, "expire").endAfter("10ms");
    await relayed.objects(session).delete("delete");
    const mixed = relayed.object(session, "mixed");
    // The addition comes first, because one behind a write of the same key may use the reserve.
    const together = [mixed.add(50_000), mixed.clear(), mixed.has()];
    assert.equal(await Promise.all(together.map(codeOf)), ["no_space", "ok", "ok"]);
    await until("the expiry and the alarm have run", settleMs, async () => {
      const left = (await all(kv.objects(session).list())).map(({ id }) => id);
      return left.join() === "alarm,clear,mixed,read" && !(await kv.remote(session, "alarm").has());
    });
    for (let call = 0; call < 10; call++) {
      assert.is((await kv.remote(session, "read").report()).length, 500_000);
    }
    const rejection = await relayed.put("new/last", "1").catch((error: unknown) => error);
    const use =
      /keys and values take about .* idempotency keys take about .* free again in .*10 min/;
    assert.match(String(rejection), use);
    const shown = await clients.admin.request({ method: "GET", path: "/v1/keyspaces/shop" });
    const { text, table } = detailsReply(jsonOf(shown) as unknown as KeyspaceDetails);
    assert.match(text(null) ?? "", use);
    assert.match(table?.().rows[0]?.at(-1) ?? "", /B, free again in .*10 min$/);
  });
}

scenario(
  "the methods of a node that is left behind run on the data of the others",
  async (scope) => {
    const { lines, nodes } = await startMembers(scope, async (given) =>
      given.id === 2 ? serve([session], given) : startedServer(given),
    );
    const [{ kv: other }, { kv }] = nodes;
    await kv.remote(session, "a").fill(10);
    fillDisks(scope, (path) => path.includes("node-2"));
    let count = 0;
    await until("node 2 is left behind", settleMs, async () => {
      await other.put(`${count++}`, new Uint8Array(100_000));
      return lines.some((line) => line.includes("falls behind until"));
    });
    await kv.remote(session, "a").clear();
    assert.is(await kv.remote(session, "a").has(), false);
  },
);

test.run();
