/** The rules that people set on a bucket, and the outages of a store. */

import { createHash } from "node:crypto";
import { once } from "node:events";
import { Agent, type ServerResponse } from "node:http";
import { mock } from "node:test";
import { setImmediate } from "node:timers/promises";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { ColdObject, StoreRefusal } from "../../../cmd/archive/store/object-store.ts";
import { bucketUrlOf } from "../../../cmd/archive/store/s3-access.ts";
import { exchange } from "../../../cmd/archive/store/s3-http.ts";
import { s3SettingsOf } from "../../../cmd/archive/store/s3-settings.ts";
import { S3Store } from "../../../cmd/archive/store/s3-store.ts";
import { scenario, type Scope } from "../../e2e/scope.ts";
import { emptyListing, error, instantClock, startMock } from "./s3-mock.ts";
import type { Received, Reply, Responder } from "./s3-mock.ts";

const keys = { AWS_ACCESS_KEY_ID: "hidden-id", AWS_SECRET_ACCESS_KEY: "hidden-key" };

async function storeWith(scope: Scope, respond: Responder, variables = {}) {
  const { requests, url } = await startMock(scope, respond);
  const [clock, said] = [instantClock(), [] as string[]];
  const settings = s3SettingsOf("s3://bucket/p", { ...keys, AWS_ENDPOINT_URL: url, ...variables });
  const say = (line: string) => void said.push(line);
  const store = new S3Store(settings, { clock, say, waitsThroughOutage: true });
  return { clock, requests, said, store };
}

const contentOf = (bytes: number) => ({ bytes, parts: [Buffer.alloc(bytes, "abc")] });

function stepOf({ method, url = "" }: Received): string {
  if (method === "POST") return url.includes("uploads") ? "begin" : "complete";
  return url.includes("partNumber") ? "part" : String(method);
}

const usual = (request: Received): Reply =>
  stepOf(request) === "begin"
    ? [200, "<UploadId>u</UploadId>"]
    : [200, "<CompleteMultipartUploadResult></CompleteMultipartUploadResult>"];

async function writeEachKind(store: S3Store): Promise<void> {
  await store.create("segment", Uint8Array.of(1));
  await store.upload("small", contentOf(10));
  await store.upload("large", contentOf(9e6));
}

const stepsWith = (requests: Received[], header: string, value: string): string =>
  requests.flatMap((each) => (each.headers[header] === value ? stepOf(each) : [])).join(" ");

scenario("a bucket with Object Lock gets the MD5 of each object and part", async (scope) => {
  const { store, requests } = await storeWith(scope, (request) =>
    request.method === "PUT" &&
    request.headers["content-md5"] !== createHash("md5").update(request.body).digest("base64")
      ? error(400, "InvalidRequest")
      : usual(request),
  );
  await writeEachKind(store);
  assert.is(requests.map(stepOf).join(" "), "PUT PUT begin part part complete");
});

scenario("each request that makes an object is conditional", async (scope) => {
  const { store, requests } = await storeWith(scope, usual);
  await writeEachKind(store);
  assert.is(stepsWith(requests, "if-none-match", "*"), "PUT PUT complete");
});

scenario("a base that exists is stored, and its parts are deleted", async (scope) => {
  const { store, requests } = await storeWith(scope, (request) =>
    request.headers["if-none-match"] ? error(412, "PreconditionFailed") : usual(request),
  );
  await writeEachKind(store);
  assert.is(requests.map(stepOf).join(" "), "PUT PUT begin part part complete DELETE");
});

scenario("a server without conditional completions still takes a large base", async (scope) => {
  const { store, requests } = await storeWith(scope, (request) =>
    request.headers["if-none-match"] ? error(501, "NotImplemented") : usual(request),
  );
  await store.upload("large", contentOf(9e6));
  assert.is(requests.map(stepOf).join(" "), "begin part part complete complete");
});

scenario("encryption is asked for when an object begins, and not with parts", async (scope) => {
  const { store, requests } = await storeWith(scope, usual, { KV_S3_SSE_KMS_KEY_ID: "alias/k" });
  await writeEachKind(store);
  const header = "x-amz-server-side-encryption";
  assert.is(stepsWith(requests, header, "aws:kms"), "PUT PUT begin");
  assert.is(stepsWith(requests, `${header}-aws-kms-key-id`, "alias/k"), "PUT PUT begin");
});

test("a wrong setting of the encryption names the right ones", () => {
  const read = (variables: object) => () => s3SettingsOf("s3://abc", { ...keys, ...variables });
  assert.throws(read({ KV_S3_SSE: "yes" }), /use AES256, aws:kms or/);
  assert.throws(read({ KV_S3_SSE: "AES256", KV_S3_SSE_KMS_KEY_ID: "k" }), /to aws:kms/);
});

for (const [found, result] of [
  [[206, "c"], "stored"],
  [error(404, "NoSuchKey"), "404 NoSuchUpload"],
] as const) {
  scenario(`after a lost completion, the object decides: ${result}`, async (scope) => {
    let completions = 0;
    const { store } = await storeWith(scope, (request, response) => {
      if (request.method === "GET") return found;
      if (stepOf(request) !== "complete") return usual(request);
      return ++completions === 1 ? void response.destroy() : error(404, "NoSuchUpload");
    });
    assert.match(await store.upload("a", contentOf(9e6)).then(() => "stored", String), result);
  });
}

scenario("a cold object is named with its class", async (scope) => {
  const { store } = await storeWith(scope, () =>
    error(403, "InvalidObjectState", "<StorageClass>DEEP_ARCHIVE</StorageClass>"),
  );
  for (const read of [() => store.read("log/1"), () => store.readPart("log/1", 0, 1)]) {
    const cold = await read().catch((reason: unknown) => reason);
    assert.instance(cold, ColdObject);
    assert.match(String(cold), /s3:\/\/bucket\/p\/log\/1 .* DEEP_ARCHIVE.*restore-object/);
  }
});

scenario("a conflict, a temporary redirect and a cut listing are retried", async (scope) => {
  const replies: Reply[] = [
    error(409, "OperationAborted"),
    error(307, "TemporaryRedirect"),
    [200, "<ListBucketResult><Key>p/log/a</Key>"],
    [200, "<ListBucketResult><Key>p/log/b</Key></ListBucketResult>"],
  ];
  const { store } = await storeWith(scope, () => replies.shift());
  assert.equal(await store.list("log"), ["b"]);
});

for (const [status, code, isRefusal, advice] of [
  [403, "RequestTimeTooSkewed", false, "correct the clock"],
  [403, "QuotaExceeded", false, "the store is full"],
  [403, "AccessDenied", true, "demands encryption, set KV_S3_SSE"],
  [501, "NotImplemented", true, "supports If-None-Match"],
  [400, "KMS.NotFoundException", true, "check KV_S3_SSE and"],
  [400, "KMS.ThrottlingException", false, "check the server"],
  [400, "InvalidRequest", true, "the rules of the bucket"],
  [301, "PermanentRedirect", true, "set AWS_REGION"],
  [404, "NoSuchBucket", true, "create the bucket"],
] as const) {
  scenario(`${status} ${code} is ${isRefusal ? "a" : "no"} wrong setting`, async (scope) => {
    const { store } = await storeWith(scope, () => error(status, code));
    const failure = await store.create("a", Uint8Array.of(1)).catch((reason: unknown) => reason);
    assert.is(failure instanceof StoreRefusal, isRefusal);
    assert.match(String(failure), advice);
  });
}

/** The store works for one request, and is down until `untilMs`. */
async function readsInOutage(scope: Scope, untilMs: number, variables = {}) {
  const scene = await storeWith(
    scope,
    (request): Reply => {
      if (request.url?.includes("list-type")) return emptyListing;
      return scene.clock.nowMs() < untilMs ? error(503, "ServiceUnavailable") : [200, "x"];
    },
    variables,
  );
  await scene.store.list("log");
  const reads = ["a", "b"].map((name) => scene.store.read(name).then(() => "read", String));
  return { ...scene, results: await Promise.all(reads) };
}

scenario("reads wait through an outage of five minutes, and say so once", async (scope) => {
  const { results, said } = await readsInOutage(scope, 5 * 60_000);
  assert.equal(results, ["read", "read"]);
  assert.match(said.join("\n"), /^waiting up to 10 minutes .* 503 .*\nthe store works again$/);
});

scenario("reads fail after ten minutes, or after AWS_MAX_ATTEMPTS", async (scope) => {
  const { clock, results } = await readsInOutage(scope, Infinity);
  assert.match(results.join(), /503 .*503 /);
  assert.is(Math.floor(clock.nowMs() / 60_000), 10);
  const { requests } = await readsInOutage(scope, Infinity, { AWS_MAX_ATTEMPTS: "2" });
  assert.is(requests.length, 1 + 2 * 2);
});

scenario("a store that has never worked is not waited for", async (scope) => {
  const { store, requests, said } = await storeWith(scope, () => error(503, "SlowDown"));
  assert.match(String(await store.read("a").catch(String)), "503 SlowDown");
  assert.equal([requests.length, said], [5, []]);
});

scenario("a response may take any time, but may not fall silent", async (scope) => {
  const opened = Promise.withResolvers<ServerResponse>();
  const { url } = await startMock(scope, (_, response) => {
    opened.resolve(response);
    return undefined;
  });
  const agent = new Agent();
  mock.timers.enable({ apis: ["setTimeout"] });
  scope.onEnd(() => mock.timers.reset());
  const body = new Uint8Array();
  let result = "open";
  const ended = exchange({ method: "POST", url, headers: {}, body, agent, silenceMs: 1_000 }).catch(
    (reason: Error) => void (result = reason.name),
  );
  const response = await opened.promise;
  const [socket] = Object.values(agent.sockets).flat();
  assert.ok(socket);
  for (let count = 0; count < 10; count++) {
    response.write(" ");
    await Promise.race([once(socket, "data"), ended]);
    await setImmediate();
    mock.timers.tick(900);
    await setImmediate();
  }
  assert.is(result, "open");
  mock.timers.tick(100);
  await ended;
  assert.is(result, "TimeoutError");
});

test("the address of a bucket follows from its name, its region and the variables", async () => {
  const urlOf = (location: string, AWS_REGION: string, variables = {}) => {
    const { bucket, place } = s3SettingsOf(location, { ...keys, AWS_REGION, ...variables });
    return bucketUrlOf(bucket, place).catch(String);
  };
  const [fips, dual] = [{ AWS_USE_FIPS_ENDPOINT: "true" }, { AWS_USE_DUALSTACK_ENDPOINT: "TRUE" }];
  for (const [url, expected] of [
    [urlOf("s3://abc/", "eu-west-1"), "abc.s3.eu-west-1.amazonaws.com"],
    [urlOf("s3://a.c/d", "eu-west-1"), "s3.eu-west-1.amazonaws.com/a.c"],
    [urlOf("s3://abc", "cn-north-1"), "abc.s3.cn-north-1.amazonaws.com.cn"],
    [urlOf("s3://abc", "eusc-de-east-1"), "abc.s3.eusc-de-east-1.amazonaws.eu"],
    [urlOf("s3://abc", "us-east-2", fips), "abc.s3-fips.us-east-2.amazonaws.com"],
    [urlOf("s3://abc", "us-east-2", dual), "abc.s3.dualstack.us-east-2.amazonaws.com"],
  ] as const)
    assert.is(await url, `https://${expected}`);
  assert.match(await urlOf("s3://abc", "cn-north-1", fips), "unset AWS_USE_FIPS_ENDPOINT");
});

test.run();
