/** Faults that a real S3 server does not have on demand: errors, lost responses and ignored conditions. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { Archive } from "../../../cmd/archive/read/archive.ts";
import { encodeSegment } from "../../../cmd/archive/read/format.ts";
import { ArchiveClock } from "../../../cmd/archive/record/archive-clock.ts";
import { Spool } from "../../../cmd/archive/record/spool.ts";
import { emptyHead } from "../../../cmd/archive/record/start.ts";
import { Troubles } from "../../../cmd/archive/record/troubles.ts";
import { s3SettingsOf } from "../../../cmd/archive/store/s3-settings.ts";
import { S3Store } from "../../../cmd/archive/store/s3-store.ts";
import { createLog } from "../../../node/process/log.ts";
import { systemClock } from "../../../node/process/system.ts";
import { NodeDisk } from "../../../storage/disk/node-disk.ts";
import { scenario, type Scope } from "../../e2e/scope.ts";
import { error, instantClock, startMock, type Reply } from "./s3-mock.ts";

const keys = {
  AWS_ACCESS_KEY_ID: "hidden-id\r",
  AWS_SECRET_ACCESS_KEY: "hidden-key",
  AWS_SESSION_TOKEN: "hidden-token",
};

async function storeWith(scope: Scope, ...replies: Reply[]) {
  const { requests, url } = await startMock(scope, () => replies.shift() ?? [200, ""]);
  const settings = s3SettingsOf("s3://bucket/p", { ...keys, AWS_ENDPOINT_URL: url });
  return { requests, store: new S3Store(settings, { clock: instantClock() }) };
}

const head = { ...emptyHead("c".repeat(32)), sequence: 1 };

/** Stores one segment, and returns the lines of the log and the error that ends the archiver. */
async function spooled(scope: Scope, store: S3Store): Promise<string[]> {
  const lines: string[] = [];
  const write = (line: unknown): void => void lines.push(String(line).replace(/^1970\S+ /, ""));
  const log = createLog({ level: "info", format: "text", wallMs: () => 0, write });
  const spool = new Spool({
    archive: new Archive(store),
    log,
    troubles: new Troubles(log, new ArchiveClock(systemClock)),
    directory: { disk: new NodeDisk(), path: scope.temporaryDirectory(), make() {} },
    bytesMax: 1,
    signal: new AbortController().signal,
    stored() {},
    fatal: write,
  });
  spool.add(head, [], true);
  assert.ok(spool.isFull);
  await spool.drained;
  return lines;
}

scenario("a busy server gets the request again, with the signed session token", async (scope) => {
  const { store, requests } = await storeWith(
    scope,
    error(503, "SlowDown"),
    error(409, "ConditionalRequestConflict"),
  );
  assert.is(await store.create("a", Uint8Array.of(1)), true);
  assert.equal(
    requests.map(({ headers }) => headers["x-amz-security-token"]),
    Array(3).fill("hidden-token"),
  );
  assert.match(
    String(requests[2]?.headers.authorization),
    /hidden-id\/.*if-none-match;.*x-amz-security-token/,
  );
});

scenario("a full store gets one line without secrets, and the segment later", async (scope) => {
  const full = error(507, "StorageFull");
  const { store } = await storeWith(scope, full, full, [200, ""], error(412, "PreconditionFailed"));
  assert.equal(await spooled(scope, store), [
    "WARN  the upload fails, and is retried: s3://bucket/p: the store responds with 507 StorageFull; the store is full; give it more space",
    "INFO  the upload works again",
  ]);
});

scenario("a write whose response was lost is no sign of another archiver", async (scope) => {
  const { store } = await storeWith(scope, [504, ""], error(412, "PreconditionFailed"), [
    200,
    encodeSegment(head, []),
  ]);
  assert.equal(await spooled(scope, store), []);
});

scenario("a store that replaces objects ends the archiver", async (scope) => {
  assert.match(
    (await spooled(scope, (await storeWith(scope)).store)).join(),
    "ignores If-None-Match",
  );
});

scenario("an upload whose completion fails after the status 200 is aborted", async (scope) => {
  const { store, requests } = await storeWith(
    scope,
    [200, "<UploadId>a+b</UploadId>"],
    [200, ""],
    [200, ""],
    error(200, "InvalidPart"),
  );
  const content = { bytes: 9e6, parts: [Buffer.alloc(9e6)] };
  assert.match(String(await store.upload("a", content).catch(String)), "200 InvalidPart");
  assert.is(
    `${requests.at(-1)?.method} ${requests.at(-1)?.url}`,
    "DELETE /bucket/p/a?uploadId=a%2Bb",
  );
});

scenario("a web page is not taken for an empty listing", async (scope) => {
  const { store } = await storeWith(scope, [200, "<html></html>"]);
  assert.match(String(await store.list("log").catch(String)), "is not one of S3");
});

test("a wrong location is not repeated in its error", () => {
  for (const wrong of ["s3://", "s3://id:hidden@abc/d", "s3://abc/../d", "s3://abc/d?key=hidden"])
    assert.throws(() => s3SettingsOf(wrong, keys), /^(?!.*hidden).*is not s3:/);
});

test.run();
