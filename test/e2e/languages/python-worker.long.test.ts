/** `examples/worker.py` works and holds its lock while leaders fail and responses are lost. */

import { createServer } from "node:http";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { connect } from "../../../client/client.ts";
import { lacksProgram } from "../../harness/skipped.ts";
import { Cluster, type ClusterNode } from "../cluster.ts";
import { root } from "../executable.ts";
import { freePorts } from "../ports.ts";
import { KvProcess } from "../process.ts";
import { aimed } from "../readme-programs.ts";
import { scenario, shared, type Scope } from "../scope.ts";
import { until } from "../wait.ts";
import { commandSucceeds, languageExample } from "./scene.ts";

const within = 60_000;

const python = (scope: Scope, code: string): KvProcess =>
  new KvProcess(scope, {
    name: "python",
    command: ["python3", "-B", "-u", "-c", code],
    input: "pipe",
    environment: { PYTHONPATH: join(root, "examples") },
  });

const clientOf = (nodes: readonly { readonly httpPort: number }[]): string => `
from worker import Client
kv = Client(${JSON.stringify(nodes.map(({ httpPort }) => `http://127.0.0.1:${httpPort}`))})`;

/** The job `wait` runs until a line arrives on standard input. */
const working = (queue: string, ttl: number): string => `
def handle(job):
    print("runs", job.id)
    job.writes.append({"op": "incr", "key": "count/${queue}"})
    if job.id == "wait": input()
    if job.id == "raise": raise ValueError("no paper")
    if job.id == "raise-once" and job.attempt == 1: raise ValueError("paper jam")
    if job.id == "bad-write": job.writes.append({"op": "print"})
    return [job.attempt, job.value.hex()]
kv.work("${queue}", handle, ttl=${ttl})`;

const locking = (name: string, ttl: number): string => `
with kv.lock("${name}", ttl=${ttl}) as lock:
    print("holds")
    if input() == "until lost": lock.lost.wait()
    print("fenced", kv.call("POST", "/v1/txn", {"if": [lock.held], "then": [{"op": "incr", "key": "n"}]})["succeeded"])`;

/** Passes requests on to `node`, and drops the first response to each write. */
async function lossyProxy(scope: Scope, node: ClusterNode) {
  const [httpPort = 0] = await freePorts(1);
  const dropped = new Map<string, string>();
  const server = createServer((request, response) => {
    const { method = "", url = "" } = request;
    const key = request.headers["idempotency-key"]?.toString() ?? "";
    const headers = { "Content-Type": "application/json", "Idempotency-Key": key };
    const pass = async (): Promise<void> => {
      const body = await text(request);
      const answer = await node.ask(method, url, method === "GET" ? {} : { headers, body });
      const type = answer.status < 400 ? "application/json" : "application/problem+json";
      if (method === "GET" || dropped.has(key)) {
        response.writeHead(answer.status, { "Content-Type": type }).end(answer.text);
      } else {
        dropped.set(key, url);
        request.socket.destroy();
      }
    };
    pass().catch(() => request.socket.destroy());
  }).listen(httpPort, "127.0.0.1");
  scope.onEnd(() => server.close().closeAllConnections());
  return { httpPort, dropped };
}

function scenarios(): void {
  const scene = shared(async (scope) => {
    const cluster = await Cluster.start(scope);
    const kv = connect(
      cluster.nodes.map(({ httpPort }) => `127.0.0.1:${httpPort}`),
      { timeout: within },
    );
    scope.onEnd(() => kv.close());
    return { cluster, kv };
  });
  const lockState = async (name: string) =>
    (await scene().cluster.node(1).ask("GET", `/v1/locks/${name}`)).json();

  scenario("the manual's program prints what it says", async (scope) => {
    const { cluster } = scene();
    const { code, output } = languageExample("Python", "python", cluster.node(1));
    const program = python(scope, aimed(code, cluster.nodes));
    assert.equal([(await program.endsWithin(within)).code, program.stdout], [0, output]);
  });

  scenario(
    "lost responses use up no attempt, and a renewed job is finished once",
    async (scope) => {
      const { cluster, kv } = scene();
      const proxy = await lossyProxy(scope, cluster.node(1));
      const jobs = kv.jobs("lossy/eu");
      const job = await jobs.add(Uint8Array.of(255, 0), { id: "wait", keepResult: "1h" });
      const worker = python(scope, clientOf([proxy]) + working(jobs.name, 20));
      await until("a renewal", within, () =>
        [...proxy.dropped.values()].some((url) => url.endsWith("/renew")),
      );
      worker.write("\n");
      assert.equal(await job.result({ wait: within }), [1, "ff00"]);
      for (const [id, error] of [
        ["raise", "no paper"],
        ["bad-write", "bad_request"],
      ] as const) {
        await jobs.add("", { id, retry: [] });
        await until(`${id} fails`, within, async () => (await jobs.get(id))?.state === "failed");
        assert.match((await jobs.get(id))?.error ?? "", error);
      }
      assert.is((await kv.get("count/lossy/eu"))?.text(), "1");
    },
  );

  scenario("a job leaves a record with its errors, and a group keeps its limit", async (scope) => {
    const { cluster, kv } = scene();
    const jobs = kv.jobs("limited");
    await jobs.group("acme").limit({ max: 2, per: "1h" });
    const options = { group: "acme", groupMax: 1, retry: [0], keep: "1h" };
    for (const id of ["raise-once", "held"]) await jobs.add("a", { id, ...options });
    python(scope, clientOf(cluster.nodes) + working(jobs.name, 120));
    await jobs.result("raise-once", { wait: within });
    const [record] = await jobs.list("finished").toArray();
    assert.equal([record?.result, record?.errors.length], [[2, "61"], 1]);
    assert.match(record?.errors[0]?.error ?? "", "paper jam");
    // Both attempts have counted, so the worker passes the second job of the group.
    await (await jobs.add("a", { keep: "1h" })).result({ wait: within });
    assert.is((await jobs.get("held"))?.attempts, 0);
    await jobs.group("acme").limit(null);
    assert.equal(await jobs.result("held", { wait: within }), [1, "61"]);
  });

  scenario("a holder whose lease has ended learns that, and cannot write", async (scope) => {
    const { cluster } = scene();
    const holder = python(scope, clientOf(cluster.nodes) + locking("revoked", 20));
    await holder.says(/holds/, { within });
    await until("the lock is free", within, async () => {
      const held = (await lockState("revoked"))["holder"] as { lease: number } | null;
      if (held) await cluster.node(1).ask("DELETE", `/v1/leases/${held.lease}`);
      return held === null;
    });
    holder.write("until lost\n");
    await holder.says(/fenced False/, { within });
  });

  for (const fault of ["killed", "frozen"]) {
    scenario(`a worker, a holder and a waiter outlast a ${fault} leader`, async (scope) => {
      const { cluster, kv } = scene();
      const leader = await cluster.whole(within);
      const client = clientOf([leader, ...cluster.nodes.filter((node) => node !== leader)]);
      const jobs = kv.jobs(fault);
      const ids = Array.from({ length: 20 }, (_, at) => (at === 5 ? "wait" : `job-${at}`));
      await Promise.all(ids.map((id) => jobs.add("a", { id, keepResult: "1h" })));
      const worker = python(scope, client + working(fault, 120));
      const holder = python(scope, client + locking(fault, 120));
      await holder.says(/holds/, { within });
      const waiter = python(scope, client + locking(fault, 120));
      await until("a waiter", within, async () => (await lockState(fault))["waiting"] === 1);
      await worker.says(/runs wait/, { within });

      if (fault === "killed") await leader.kill();
      else leader.process.signal("SIGSTOP");
      worker.write("\n");
      for (const id of ids) assert.equal(await jobs.result(id, { wait: within }), [1, "61"]);
      assert.is(waiter.stdout, "");
      holder.write("\n");
      await holder.says(/fenced True/, { within });
      await waiter.says(/holds/, { within });

      // A frozen node now finds the abandoned requests in its sockets.
      if (fault === "killed") leader.start();
      else leader.process.signal("SIGCONT");
      await cluster.whole(within);
      waiter.write("\n");
      await waiter.says(/fenced True/, { within });
      assert.is((await waiter.endsWithin(within)).code, 0);
      await until(
        "the lock is free",
        within,
        async () => (await lockState(fault))["holder"] === null,
      );
      assert.is((await kv.get(`count/${fault}`))?.text(), "20");
    });
  }
}

if (commandSucceeds("python3", "--version")) scenarios();
else test("the worker in Python", () => lacksProgram("there is no python3"));

test.run();
