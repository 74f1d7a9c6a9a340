/**
 * Checks the content of `be4df904.tgz`: jobs as records, ordered steps, streams and strict indexes, and two clusters whose jobs
 * are still keys. `about` in `be4df904.json` explains the files.
 */

import * as assert from "uvu/assert";
import { bytes, type Client, connect, json, KvError } from "../../client/client.ts";
import type { ClusterNode } from "../e2e/cluster.ts";
import { urlOfNode } from "../e2e/standby-scene.ts";
import { loadTimeoutMs } from "../faults/form.ts";
import { startWorker, taken } from "../server/domains/jobs/lab/job-scene.ts";
import sample from "./be4df904.json" with { type: "json" };
import { assertGroupsContinue } from "./stored-4fffa1e9.ts";
import { assertFlowsEnd, assertTailEnds, countersOf } from "./stored-flows.ts";
import { assertRequests, assertValues, type StoredRequest } from "./stored-samples.ts";

export const recordSample = sample;

/** The part of the sample that a cluster has got its data from. A `copy` is the backup or the archive. */
export type RecordSource = "kv-data" | "copy" | "export" | "held" | "converting";

/** `jobs`, `flows` and `streams` stand before the names of queues, counters and streams. */
type Keyspace = { readonly name: string } & (
  | typeof sample.keyspaces.default
  | typeof sample.oldKeyspaces.default
);

const isOld = (source: RecordSource): boolean => source === "held" || source === "converting";
const hasLater = (source: RecordSource): boolean => source === "kv-data" || source === "held";
const hasTokens = (source: RecordSource): boolean => source === "kv-data" || source === "copy";

const keyspacesOf = (source: RecordSource): Keyspace[] =>
  Object.entries(isOld(source) ? sample.oldKeyspaces : sample.keyspaces).map(([name, each]) => ({
    name,
    ...each,
  }));

const clientOf = (node: ClusterNode, { name }: Keyspace, source: RecordSource): Client =>
  connect(urlOfNode(node), {
    keyspace: name,
    timeout: loadTimeoutMs,
    ...(hasTokens(source) && { token: sample.tokens.admin }),
  });

function queueReads({ name, jobs, flows }: Keyspace): StoredRequest[] {
  const pathOf = (queue: string) => `/keyspaces/${name}/v1/jobs/${encodeURIComponent(queue)}`;
  const jobsIn = (queue: string, all: Record<string, object>): StoredRequest[] =>
    Object.entries(all).map(([id, job]) => ({
      what: `${name}: the job ${id} of ${queue}`,
      path: `${pathOf(queue)}/job?id=${id}`,
      has: { job: "value" in job ? { ...job, value: JSON.stringify(job.value) } : job },
    }));
  return [
    ...jobsIn(`${jobs}mail`, sample.mail),
    ...jobsIn(`${jobs}hooks`, sample.hooks),
    ...jobsIn(`${flows}flows`, sample.flows),
    {
      what: `${name}: the schedule`,
      path: `${pathOf(`${jobs}reports`)}/schedules`,
      has: { schedules: [sample.schedule] },
    },
  ];
}

function indexReads({ name }: Keyspace): StoredRequest[] {
  const rows = `/keyspaces/${name}/v1/indexes/rows?prefix=post/&fields=tags[],day`;
  return sample.tags.map(([tag, ids]) => ({
    what: `${name}: the posts with the tag ${JSON.stringify(tag)}`,
    path: `${rows}&equals=${encodeURIComponent(JSON.stringify([tag]))}`,
    has: { rows: (ids as string[]).map((id) => ({ key: `post/${id}` })) },
  }));
}

export const recordReads = (source: RecordSource): StoredRequest[] =>
  keyspacesOf(source)
    .flatMap((each) => [...queueReads(each), ...(isOld(source) ? [] : indexReads(each))])
    .map((request) => ({ ...request, token: hasTokens(source) ? "admin" : null }));

async function messagesOf(
  kv: Client,
  name: string,
  { isBytes = false, after }: { isBytes?: boolean; after?: string },
) {
  const options = { live: false, ...(after && { after }) };
  if (!isBytes) {
    const batches = await Array.fromAsync(kv.stream(name).read(options));
    return batches.flatMap(({ messages }) => messages);
  }
  const batches = await Array.fromAsync(kv.stream(name, bytes).read(options));
  return batches.flatMap(({ messages }) => messages.flatMap((message) => [...message]));
}

const streamPath = (keyspace: string, name: string): string =>
  `/keyspaces/${keyspace}/v1/stream/${encodeURI(name)}`;

async function assertStreams(node: ClusterNode, keyspace: Keyspace, source: RecordSource) {
  if (!("streams" in keyspace)) return;
  using kv = clientOf(node, keyspace, source);
  const offsets: Record<string, string> = keyspace.offsets;
  for (const [short, stream] of Object.entries(sample.streams)) {
    const [name, isBytes] = [keyspace.streams + short, "isBytes" in stream];
    const later = "later" in stream && hasLater(source) ? stream.later : [];
    assert.equal(await messagesOf(kv, name, { isBytes }), [...stream.messages, ...later], name);
    const after = offsets[short] ?? "";
    if ("rest" in stream)
      assert.equal(await messagesOf(kv, name, { isBytes, after }), stream.rest, name);
    const { headers } = await node.ask("HEAD", streamPath(keyspace.name, name));
    assert.is(headers["stream-closed"] === "true", stream.isClosed, name);
    if (short === "chat") assert.is(headers["kv-keep"], sample.chatKeepSeconds);
  }
  const brief = messagesOf(kv, `${keyspace.streams}brief`, { after: keyspace.offsets.brief });
  assert.ok(KvError.is(await brief.catch((error: unknown) => error), "compacted"));
}

/** Values, the counters of steps, jobs, settings of queues, indexes and streams. */
export async function assertRecordReads(node: ClusterNode, source: RecordSource): Promise<void> {
  for (const keyspace of keyspacesOf(source)) {
    const counters = countersOf(keyspace.flows, { isOld: isOld(source), hasEnded: false });
    const rows = { ...sample.rows, ...counters };
    const path = `/keyspaces/${keyspace.name}`;
    const values = { ...sample, path, rows, bytes: {}, binaryHex: {} };
    await assertValues(node, values, { hasLater: hasLater(source), filler: "" });
    await assertStreams(node, keyspace, source);
    using kv = clientOf(node, keyspace, source);
    const { due, paused, concurrency, limit } = await kv.jobs(`${keyspace.jobs}slow`).status();
    assert.equal({ due, paused, concurrency, max: limit?.max }, sample.slow);
    if (!isOld(source))
      assert.equal(await kv.jobs(`${keyspace.flows}flows`).progress("waiting"), sample.progress);
  }
  await assertRequests(node, recordReads(source), sample);
}

/** Takes and finishes all due jobs, and returns their values. */
async function drained(kv: Client, queue: string): Promise<string[]> {
  const values = [];
  for (let job; (job = await kv.jobs(queue).take()); await job.finish()) values.push(job.text());
  return values;
}

async function exchange(node: ClusterNode, queuePath: string, asked: object) {
  const headers = { "Content-Type": "application/json" };
  const answer = await node.ask("POST", `${queuePath}/next`, {
    headers,
    body: JSON.stringify(asked),
  });
  assert.is(answer.status, 200, answer.text);
  return answer.json() as { finished: boolean[]; jobs: (typeof sample.traced)[] };
}

/** Finishes a job with the token that a worker of the release has got. */
async function finish(node: ClusterNode, queuePath: string, token: string): Promise<void> {
  const { finished } = await exchange(node, queuePath, { finish: [token], take: 0 });
  assert.equal(finished, [true], queuePath);
}

async function assertQueuesContinue(node: ClusterNode, keyspace: Keyspace, source: RecordSource) {
  using kv = clientOf(node, keyspace, source);
  const { name, jobs } = keyspace;
  const pathOf = (queue: string) =>
    `/keyspaces/${name}/v1/jobs/${encodeURIComponent(jobs + queue)}`;
  const mail = kv.jobs(`${jobs}mail`);
  assert.is(await mail.result("done"), sample.mailResult);
  // An import gives a taken job another token.
  if (source !== "export") await finish(node, pathOf("mail"), keyspace.taken);
  const order = sample.mailOrder.filter((value) => value !== "third" || hasLater(source));
  assert.equal(await drained(kv, `${jobs}mail`), order);
  assert.is(await mail.retryFailed(), 1);
  assert.equal(await drained(kv, `${jobs}mail`), ["fails"]);
  await assertGroupsContinue(kv, jobs, sample);
  if (Date.now() > Date.parse(sample.pausesEnd))
    assert.is((await taken(kv.jobs(`${jobs}ticks`))).schedule?.name, "often");
  if (!("debounced" in keyspace)) return;
  assert.equal(await drained(kv, `${jobs}sync`), [], "v3 waits for v1");
  if (source !== "export") {
    await finish(node, pathOf("sync"), keyspace.debounced);
    assert.equal(await drained(kv, `${jobs}sync`), sample.debounced);
  }
  const [job] = (await exchange(node, pathOf("traced"), { take: 1 })).jobs;
  assert.equal({ valueBase64: job?.valueBase64, traceparent: job?.traceparent }, sample.traced);
  assert.equal(await drained(kv, `${jobs}inbox`), sample.inbox);
}

async function assertValuesStayUnique(kv: Client, { jobs }: Keyspace): Promise<void> {
  const customers = kv.typed(json<object>(), `${jobs}customer/`);
  for (const { value, holder } of sample.duplicates) {
    const error = await customers.put("new", value).catch((reason: unknown) => reason);
    assert.is(KvError.is(error) && error.duplicate?.holder, `${jobs}customer/${holder}`);
  }
  await customers.put("new", { email: null });
}

/** The stored sequence number of the producer is a repeat, and the next one is stored. */
async function assertProducerContinues(node: ClusterNode, path: string, lastSeq: number) {
  const { id, epoch } = sample.producer;
  const append = async (seq: number) => {
    const producer = { "Producer-Id": id, "Producer-Epoch": `${epoch}`, "Producer-Seq": `${seq}` };
    const headers = { ...producer, "Content-Type": "application/json" };
    return (await node.ask("POST", path, { headers, body: "[0]" })).status;
  };
  assert.equal([await append(lastSeq), await append(lastSeq + 1)], [204, 200]);
}

/** The killed step writes its output again, and its reader learns of the restart. */
async function assertOutputsEnd(kv: Client, prefix: string, after: string): Promise<void> {
  const questions = kv.jobs(`${prefix}questions`, json<string>());
  const replyTo = (id: string) => kv.stream(`${prefix}replies/${id}`, json<string>());
  const worker = startWorker(questions, async (job) => {
    await job.step(
      "think",
      (tx) => void tx.do({ op: "incr", key: `${prefix}count/${job.id}/think` }),
    );
    await job.step("answer", async () => (await job.output(replyTo(job.id))).write(job.value));
  });
  try {
    for (const id of ["begun", "fresh"]) await questions.result(id, { wait: loadTimeoutMs });
  } finally {
    await worker.stop();
  }
  let shown = "It may ";
  for await (const { isRestart, messages } of replyTo("begun").read({ after }))
    shown = (isRestart ? "" : shown) + messages.join("");
  assert.is(shown, "why?");
  assert.equal(await messagesOf(kv, `${prefix}replies/fresh`, {}), ["how?"]);
  assert.is((await kv.get(`${prefix}count/begun/think`))?.text(), sample.stepCount);
}

async function assertAccess(node: ClusterNode): Promise<void> {
  const requests = sample.access.map(([token, keyspace, method, key, status]) => ({
    what: `${token} ${method} ${keyspace} ${key}`,
    path: `/keyspaces/${keyspace}/v1/kv/${encodeURI(String(key))}`,
    token: token === "nobody" ? null : token,
    method,
    status,
  }));
  await assertRequests(node, requests, sample);
}

async function assertConverted(kv: Client): Promise<void> {
  const { large, largeBytes, many } = sample.converting;
  const values = await drained(kv, "large");
  assert.is(values.length, large);
  for (const [at, value] of values.entries())
    assert.ok(value === `${at}:`.padEnd(largeBytes, "x"), `the large job ${at}`);
  assert.equal(
    await drained(kv, "many"),
    Array.from({ length: many }, (_, at) => String(at)),
  );
}

/** Workers of this version take and finish the jobs. That changes the data, so it works once. */
export async function assertRecordChanges(node: ClusterNode, source: RecordSource): Promise<void> {
  for (const keyspace of keyspacesOf(source)) {
    using kv = clientOf(node, keyspace, source);
    await assertQueuesContinue(node, keyspace, source);
    await assertFlowsEnd(kv, keyspace.flows, { isOld: isOld(source) });
    if (hasLater(source)) await assertTailEnds(kv, keyspace.flows);
    if (source === "converting") await assertConverted(kv);
    if (!("streams" in keyspace)) continue;
    await assertValuesStayUnique(kv, keyspace);
    await assertOutputsEnd(kv, keyspace.streams, keyspace.offsets.reply);
    if (source === "kv-data") {
      const twins = kv.typed(json<{ name: string }>(), `${keyspace.jobs}twin/`);
      assert.is((await twins.index(["name"], { unique: true }).status())?.state, "blocked");
    }
    if (source === "export") continue;
    const path = streamPath(keyspace.name, `${keyspace.streams}events`);
    await assertProducerContinues(node, path, sample.producer.seq + (hasLater(source) ? 1 : 0));
  }
  if (hasTokens(source)) await assertAccess(node);
}
