/** Every route that takes JSON rejects a body with too many levels or values, and accepts its largest valid request. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { stepValueBytesMax } from "../../client/wire/step-records.ts";
import { defaultLimits } from "../../server/limits.ts";
import { batchPartsMax } from "../../server/state/commands/batch.ts";
import { retriesMax } from "../../server/domains/jobs/state/job-rows.ts";
import { seriesValuesMax } from "../../server/domains/series/state/series-command.ts";
import { jsonDepthMax, jsonValuesMax } from "../../server/store/format/request-json.ts";
import { scenario, shared } from "../e2e/scope.ts";
import { documentOf } from "../server/api/access/described-operations.ts";
import { examplePathOf, requestOf } from "../server/api/access/valid-requests.ts";
import { startSingleNode } from "./single-node.ts";

const { operationsMax, conditionsMax, batchOperationsMax, jobBatchMax } = defaultLimits;
const single = shared((scope) => startSingleNode(scope));

const nested = (depth: number): string => "[".repeat(depth) + "]".repeat(depth);
const zeros = (count: number): string => `[${Array(count).fill(0).join()}]`;
const many = <T>(length: number, make: (at: number) => T): T[] =>
  Array.from({ length }, (_, at) => make(at));

/** Resolves to the status and the body of the response. */
async function send(target: string, body: string, method = "POST"): Promise<string> {
  const response = await single().ask(target, { method, body });
  return `${response.status} ${await response.text()}`;
}

scenario("each route with JSON rejects too many levels and too many values", async () => {
  const { operations } = await documentOf();
  const routes = operations.filter(
    ({ operationId, template }) =>
      typeof requestOf(operationId).body === "object" || template.startsWith("/v1/batch"),
  );
  assert.ok(routes.length > 30);
  const wrong: string[] = [];
  for (const { method, template, operationId } of routes) {
    const target = examplePathOf(template) + (requestOf(operationId).query ?? "");
    const check = async (json: string, expected: RegExp): Promise<void> => {
      const answer = await send(target, `${json}\n`, method);
      if (!expected.test(answer)) wrong.push(`${operationId}: ${answer}`);
    };
    // The array around the messages of a stream is no level.
    const hasMessages = ["createStream", "appendStream"].includes(operationId);
    const depth = jsonDepthMax + (hasMessages ? 2 : 1);
    await check(nested(depth), /^400 .*(too deeply|supportedVersions)/);
    if (hasMessages || operationId === "callObject") continue;
    // The routes for members and leaders have a lower limit for their bytes.
    const tooMany = /^413 .*too many JSON values|^400 .*(than 4096 bytes|supportedVersions)/;
    await check(zeros(operationId === "signalJob" ? stepValueBytesMax : jsonValuesMax), tooMany);
  }
  assert.equal(wrong, []);
});

scenario("the largest transactions, batches and series pass", async () => {
  const put = (key: string) => ({ op: "put", key, value: "v", contentType: "a/b", ttl: "1h" });
  const transaction = (prefix: string, conditions: number, operations: number) => ({
    if: many(conditions, (at) => ({ key: `${prefix}/if/${at}`, exists: false })),
    then: many(operations, (at) => put(`${prefix}/${at}`)),
  });
  const whole = transaction("t", conditionsMax, operationsMax);
  assert.match(await send("/v1/txn", JSON.stringify({ ...whole, else: whole.then })), /^200 /);

  const calls = many(batchOperationsMax, (at) => ["txn", transaction(`b${at}`, 0, batchPartsMax)]);
  assert.match(await send("/v1/batch/calls", `${JSON.stringify(calls)}\n`), /^200 /);

  const bucket = { count: 1, min: 1, max: 1, sum: 1, squares: 1 };
  const values = many(seriesValuesMax, (at) => ({
    name: `s${at}`,
    count: false,
    time: Date.now(),
    bucket,
  }));
  assert.match(await send("/v1/series", JSON.stringify({ values })), /^200 /);

  const jobs = many(jobBatchMax, () => ({ value: "v", retry: many(retriesMax, () => "1s") }));
  assert.match(await send("/v1/jobs/many/add", JSON.stringify({ jobs })), /^201 /);
});

scenario("brackets and commas in a string do not count", async () => {
  const value = '\\"[{,'.repeat(2 * jsonValuesMax);
  const body = JSON.stringify({ then: [{ op: "put", key: "text", value }] });
  assert.match(await send("/v1/txn", body), /^200 /);
});

scenario("only its size limits the number of values in a signal, a call or an append", async () => {
  assert.match(await send("/v1/jobs/q/add", '{"jobs":[{"id":"a","value":"v"}]}'), /^201 /);
  const signal = (name: string, json: string) =>
    send("/v1/jobs/q/signal", `{"id":"a","name":"${name}","value":${json}}`);
  assert.match(await signal("deep", nested(jsonDepthMax - 1)), /^200 /);
  assert.match(await signal("long", zeros(stepValueBytesMax / 2 - 1)), /^200 /);
  assert.match(await signal("longer", zeros(stepValueBytesMax / 2)), /^413 /);
  // A node without methods says so after it has read the arguments.
  const args = zeros(defaultLimits.valueBytesMax / 2 - 1);
  assert.match(await send("/v1/objects/kind/a/method", args), /^404 /);
  assert.match(await send("/v1/stream/long", args, "PUT"), /^201 /);
  assert.match(await send("/v1/stream/long", args), /^204 /);
  const message = zeros(defaultLimits.valueBytesMax / 2);
  assert.match(await send("/v1/stream/long", `[${message}]`), /^413 /);
  assert.match(await send("/v1/stream/long", zeros(2 * defaultLimits.valueBytesMax)), /^413 /);
});

scenario("the node does other work between large bodies that arrive together", async () => {
  let cycles = 0;
  const count = (): void => {
    cycles++;
    counter = setImmediate(count);
  };
  let counter = setImmediate(count);
  const call = async (): Promise<number> => {
    await single().ask("/v1/objects/kind/a/method", { method: "POST", body: zeros(40_000) });
    return cycles;
  };
  const answeredIn = await Promise.all(many(8, call));
  clearImmediate(counter);
  assert.ok(new Set(answeredIn).size >= 7, answeredIn.join());
});

test.run();
