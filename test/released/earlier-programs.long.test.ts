/** A program of 1.4.0 either gets the right result from this version, or fails with an error. */

import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { type Client, connect, type ResumableJob } from "../../client/client.ts";
import { Cluster, formationMs } from "../e2e/cluster.ts";
import { commandLineOf, earlierRelease } from "../e2e/executable.ts";
import { findProxy, startProxy } from "../e2e/http-proxies.ts";
import { createKeyspaceAt } from "../e2e/keyspaces.ts";
import { type Scope, scopedTest, shared } from "../e2e/scope.ts";
import { storeCertificate } from "../e2e/secure-cluster.ts";
import { scripts } from "../e2e/shell-scripts.ts";
import { urlOfNode } from "../e2e/standby-scene.ts";
import { until } from "../e2e/wait.ts";
import { loadTimeoutMs } from "../faults/form.ts";
import { lacksProgram, skipped } from "../harness/skipped.ts";
import { startWorker } from "../server/domains/jobs/lab/job-scene.ts";
import { buildReleased, checkOutInto, whyNoHistory } from "./history.ts";
import type { ClientModule } from "./upgrade-client.ts";

const oldKv = commandLineOf(earlierRelease).join(" ");
const incomplete = /would leave out jobs or streams; upgrade kv/;

const started = shared(async (scope) => {
  if (whyNoHistory(earlierRelease) !== null) return null;
  buildReleased(scope, earlierRelease);
  const source = checkOutInto(scope.temporaryDirectory(), earlierRelease);
  const library = (await import(join(source, "client/client.ts"))) as ClientModule;
  const cluster = await Cluster.start(scope);
  // Some of these shards have no replica on the first node.
  await createKeyspaceAt(cluster.node(1), { name: "shop", shards: 3, replicas: 1 });
  return { cluster, library };
});

interface Scene {
  readonly cluster: Cluster;
  readonly kv: Client;
  readonly old: Client;
  readonly run: ReturnType<typeof scripts>;
}

function withNodes(name: string, story: (scene: Scene, scope: Scope) => Promise<void>): void {
  scopedTest(name, async (scope) => {
    const { cluster, library } = started() ?? {};
    if (!cluster || !library) return skipped(whyNoHistory(earlierRelease) ?? "");
    const url = urlOfNode(cluster.node(1));
    using kv = connect(url, { timeout: loadTimeoutMs });
    using old = library.connect(url, { timeout: loadTimeoutMs });
    await story({ cluster, kv, old, run: scripts(scope, url) }, scope);
  });
}

for (const keyspace of ["default", "shop"]) {
  withNodes(`its export of ${keyspace} fails if it would be incomplete`, async ({ kv, run }) => {
    const space = kv.keyspace(keyspace);
    for (const prefix of ["plain/", "job/", "stream/"]) await space.put(`${prefix}key`, "");
    await space.jobs("job/queue").add("a");
    await space.stream("stream/chat").append("a");
    // The job is on the second page.
    await Promise.all(Array.from({ length: 1_100 }, (_, at) => space.put(`long/a${at}`, "")));
    await space.jobs("long/queue").add("a");
    const exported = (words: string) => run(`${oldKv} export ${words} --keyspace ${keyspace}`);
    for (const words of ["", "job/", "job/queue/", "stream/", "long/"]) {
      const { code, err } = await exported(words);
      assert.ok(code !== 0 && incomplete.test(err), `export ${words}: ${code} ${err}`);
    }
    for (const [words, count] of [
      ["plain/", "(1 key)"],
      ["long/a", "(1100 keys)"],
    ] as const) {
      const { code, err } = await exported(words);
      assert.ok(code === 0 && err.includes(count), `export ${words}: ${code} ${err}`);
    }
  });
}

withNodes(
  "its export of an earlier revision fails, although the job has ended",
  async ({ kv, run }) => {
    const { revision } = await kv.jobs("past/queue").add("a");
    await (await kv.jobs("past/queue").take())?.finish();
    const { code, err } = await run(`${oldKv} export past/ --revision ${revision}`);
    assert.is.not(code, 0, err);
  },
);

for (const name of ["haproxy", "nginx"] as const) {
  withNodes(`its export also fails through ${name}`, async ({ cluster, kv, run }, scope) => {
    const program = findProxy(name);
    if (program === null) return lacksProgram(name);
    const [tls, upstream] = [storeCertificate(scope), cluster.nodes.map((node) => node.httpPort)];
    const port = await startProxy(scope, { name, program, tls, upstream });
    await kv.jobs(name).add("a");
    const proxy = `--endpoints https://127.0.0.1:${port} --ca-file ${tls}/ca.pem`;
    assert.match((await run(`${oldKv} export ${name}/ ${proxy}`)).err, incomplete);
  });
}

withNodes("its import of an export with a stream stores nothing", async ({ kv, run }) => {
  await kv.stream("streams/chat").append("a");
  const { err } = await run(`$kv export streams/ > file && ${oldKv} import file --prefix copy/`);
  assert.match(err, /line 1 has no field "key"/);
  assert.equal(await Array.fromAsync(kv.list({ prefix: "copy/" })), []);
});

async function flow(job: ResumableJob): Promise<void> {
  await job.step("first", (tx) => void tx.do({ op: "incr", key: `runs/${job.id}` }));
  await job.waitFor("go", { timeout: "1d" });
}

withNodes("its worker runs no step, and says why", async ({ kv, old }) => {
  const jobs = kv.jobs("flows");
  await jobs.add("", { id: "begun", retry: ["1h"] });
  const newer = startWorker(jobs, flow);
  await until("the job waits", formationMs, async () => (await jobs.get("begun"))?.waitsFor);
  await newer.stop();
  await jobs.signal("begun", "go");
  await jobs.add("", { id: "fresh", retry: ["1h"] });

  const older = startWorker(old.jobs("flows"), flow);
  try {
    await until("the worker has failed twice", formationMs, () => older.errors.length >= 2);
  } finally {
    await older.stop();
  }
  for (const error of older.errors) assert.match(String(error), /upgrade/);
  const runs = await Array.fromAsync(kv.list({ prefix: "runs/" }), (row) => row.key + row.text());
  assert.equal(runs, ["runs/begun1"]);
  for (const id of ["begun", "fresh"]) assert.ok(await jobs.get(id), `the job ${id} stays`);
});

withNodes("its worker without steps runs each job once", async ({ kv, old }) => {
  const added = await kv.jobs("mail").add("a", { keepResult: "1h" });
  const worker = startWorker(old.jobs("mail"), (job) => [job.text(), job.attempt]);
  assert.equal(await added.result().finally(worker.stop), ["a", 1]);
});

test.run();
