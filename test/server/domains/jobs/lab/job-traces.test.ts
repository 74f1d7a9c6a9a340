/** Traces of jobs, with the SDK of OpenTelemetry. */

import { context, SpanStatusCode, trace } from "@opentelemetry/api";
import { AsyncLocalStorageContextManager } from "@opentelemetry/context-async-hooks";
import {
  InMemorySpanExporter,
  SimpleSpanProcessor,
  TracerProvider,
  type SpanProcessor,
} from "@opentelemetry/sdk-trace";
import { test } from "uvu";
import * as assert from "uvu/assert";
import type { Lab } from "../../../../../lab/simulate.ts";
import { hasState, post, startWorker, story, until } from "./job-scene.ts";
import { rejection, relayedClient } from "../../../../lab/relayed-client.ts";

const within = <T>(name: string, work: () => T): Promise<Awaited<T>> =>
  trace.getTracer("test").startActiveSpan(name, async (span): Promise<Awaited<T>> => {
    try {
      return await work();
    } finally {
      span.end();
    }
  });

/** `paths` has one text for each span, with the names from the root of its trace. An error adds `!`. */
function tracedStory(
  name: string,
  run: (lab: Lab, paths: () => string[], exporter: InMemorySpanExporter) => Promise<void>,
  hooks: Partial<SpanProcessor> = {},
): void {
  story(name, async (lab) => {
    const exporter = new InMemorySpanExporter();
    let open = 0;
    const counter: SpanProcessor = {
      onStart: () => void open++,
      onEnd: () => void open--,
      forceFlush: async () => {},
      shutdown: async () => {},
    };
    const spanProcessors = [{ ...counter, ...hooks }, new SimpleSpanProcessor({ exporter })];
    trace.setGlobalTracerProvider(new TracerProvider({ spanProcessors }));
    context.setGlobalContextManager(new AsyncLocalStorageContextManager().enable());
    const paths = (): string[] => {
      assert.is(open, 0, "every span has ended");
      const spans = exporter.getFinishedSpans();
      const pathOf = (span: (typeof spans)[number]): string => {
        const own = span.name + (span.status.code === SpanStatusCode.ERROR ? "!" : "");
        if (span.parentSpanContext === undefined) return own;
        const parent = spans.find(
          (it) => it.spanContext().spanId === span.parentSpanContext?.spanId,
        );
        assert.is(parent?.spanContext().traceId, span.spanContext().traceId);
        return `${pathOf(parent as typeof span)} > ${own}`;
      };
      return spans.map(pathOf).toSorted();
    };
    try {
      await run(lab, paths, exporter);
    } finally {
      trace.disable();
      context.disable();
    }
  });
}

tracedStory("one trace leads through a sleep, steps and children", async (lab, paths) => {
  const [orders, parcels] = [lab.kv.jobs("orders"), lab.kv.jobs("parcels")];
  const parent = startWorker(orders, async (job) => {
    await job.step("charge", () => within("bank", () => 1));
    await job.sleep("rest", "5s");
    await job.children("pack", parcels, ["a", "b"]);
    await job.step("mail", (txn) => txn.and(parcels.adding("letter")));
  });
  const added = await within("request", () => orders.add("", { keepResult: "1m" }));
  await until(lab, async () => (await parcels.count()).due === 2);
  const child = startWorker(parcels, () => {});
  await added.result();
  await lab.sleep("1s");
  await Promise.all([parent.stop(), child.stop()]);
  const run = "request > process orders";
  assert.equal(paths(), [
    ...["request", run, run, run, `${run} > process parcels`, `${run} > process parcels`],
    ...[`${run} > step charge`, `${run} > step charge > bank`],
    ...[`${run} > step mail`, `${run} > step mail > process parcels`],
  ]);
});

tracedStory("jobs that share a request keep their traces and their order", async (lab, paths) => {
  const { kv } = relayedClient(lab, undefined, { sharesRequests: true });
  const jobs = kv.jobs("q");
  await Promise.all([
    within("a", () => jobs.add("1")),
    jobs.add("2"),
    within("c", () => jobs.add("3")),
  ]);
  await within("d", () => kv.txn().do({ op: "addJob", queue: "q", value: "4" }).commit());
  for (const name of ["e", "f"])
    await within(name, () => jobs.adding("5").commit({ idempotencyKey: "own" }));
  const seen: string[] = [];
  const worker = await within("start", () =>
    startWorker(jobs, (job) => within(job.text(), () => void seen.push(job.text()))),
  );
  await until(lab, () => seen.length === 5);
  await worker.stop();
  assert.is(seen.join(""), "12345");
  assert.equal(
    paths().filter((path) => /\d$/.test(path)),
    [
      "a > process q > 1",
      "c > process q > 3",
      "d > process q > 4",
      "process q > 2",
      "process q > 5",
    ],
  );
});

tracedStory(
  "errors and timeouts end their spans, and a failed job keeps its trace",
  async (lab, paths) => {
    const jobs = lab.kv.jobs("q");
    await within("request", () => jobs.add("", { id: "a", retry: [] }));
    const worker = startWorker(
      jobs,
      async (job) => {
        await job.step("throws", () => Promise.reject(new Error("no"))).catch(() => {});
        await job.step("hangs", () => new Promise<void>(() => {}));
      },
      { timeout: "2s" },
    );
    await until(lab, () => hasState(jobs, "a", "failed"));
    const ofFailed = startWorker(lab.kv.jobs("q/failed"), () => {});
    await until(lab, async () => !(await hasState(jobs, "a", "failed")));
    await Promise.all([worker.stop(), ofFailed.stop()]);
    const run = "request > process q!";
    assert.equal(paths(), [
      ...["request", run, `${run} > step hangs`, `${run} > step throws!`],
      "request > process q/failed",
    ]);
  },
);

tracedStory("the span of a run follows the conventions for messaging", async (lab, _, exporter) => {
  const jobs = lab.kv.jobs("q");
  await within("request", () => jobs.add("", { id: "a", retry: [] }));
  const worker = startWorker(jobs, () => Promise.reject(new RangeError("no")));
  await until(lab, () => hasState(jobs, "a", "failed"));
  await worker.stop();
  const [request, run] = exporter.getFinishedSpans();
  assert.equal(run?.attributes, {
    "messaging.system": "kv",
    "messaging.system.name": "kv",
    "messaging.operation.name": "process",
    "messaging.operation.type": "process",
    "messaging.destination.name": "q",
    "messaging.message.id": "a",
    "kv.job.attempt": 1,
    "error.type": "RangeError",
  });
  assert.equal(
    run?.links.map((link) => link.context.spanId),
    [request?.spanContext().spanId],
  );
});

/** Resolves to the warnings of a worker that has done a job with a step. */
async function warningsOfJob(lab: Lab): Promise<string[]> {
  const { kv, warnings } = relayedClient(lab);
  const jobs = kv.jobs("q");
  const added = await within("request", () => jobs.add("", { retry: [], keepResult: "1m" }));
  const worker = jobs.work((job) => job.step("s", () => "done"));
  assert.is(await Promise.race([added.result(), worker]), "done");
  await worker.stop();
  return warnings;
}

const parents: unknown[] = [];

tracedStory(
  "a span processor may use each method of the sender's span",
  async (lab) => assert.equal([await warningsOfJob(lab), parents], [[], [undefined, false, true]]),
  {
    onStart(_, parent) {
      const span = trace.getSpan(parent)?.setAttribute("a", 1).setAttributes({}).addEvent("e");
      parents.push(span?.addLinks([]).updateName("n").isRecording());
    },
  },
);

for (const method of ["onStart", "onEnd"])
  tracedStory(
    `an error in ${method} of a span processor costs no job`,
    async (lab) =>
      assert.match((await warningsOfJob(lab)).join("\n"), /^kv: .*OpenTelemetry.*: no$/),
    {
      [method](span: { readonly name: string }) {
        if (span.name !== "request") throw new Error("no");
      },
    },
  );

story("a worker without the library gets the trace, which must be valid", async (lab) => {
  const traceparent = `00-${"a".repeat(32)}-${"b".repeat(16)}-01`;
  const error = await rejection(post(lab, "q", { value: "", traceparent: "00-a-b-01" }));
  assert.equal([error.code, error.field], ["bad_request", "traceparent"]);
  await post(lab, "q", { value: "", traceparent });
  assert.match(JSON.stringify(await post(lab, "q/take", {})), `"traceparent":"${traceparent}"`);
});

test.run();
