/** The bytes that the database writes for requests with a token, beside many stored results. */

import { createHash } from "node:crypto";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { scopedTo } from "../../server/api/access/key-scope.ts";
import type { PlainCommand } from "../../server/state/commands/command.ts";
import { transactionOf } from "../../server/state/commands/transaction.ts";
import { automaticFeatures } from "../../server/state/features/known-features.ts";
import { shortRequestKeptMs } from "../../server/state/port/stored-requests.ts";
import { firstTokenOf, putJobInOrder } from "../../server/domains/jobs/store/new-jobs.ts";
import { withScene } from "./store-scene.ts";

const storedCount = 12_000;
const measuredCount = 100;
const fingerprint = new Uint8Array(32);
const content = { value: new Uint8Array(100), contentType: null };
const job = { ...content, delayMs: 0, retryMs: [], keysIfFailed: [] };

const put = (at: number): PlainCommand[] => [{ op: "put", key: `key/${at}`, ...content }];
const addAndTake = (at: number): PlainCommand[] => [
  transactionOf([], putJobInOrder("q", firstTokenOf(job, 0, { next: () => `${at}` }), job)),
  transactionOf([], { op: "nextJobs", queue: "q", finish: [], take: 1, leaseMs: 60_000 }),
];

/** The bytes for one put and for one job. One old result expires for each new one. */
function writtenBytes(storedKeyOf: (untimedKey: string) => string): number[] {
  const bytes: number[] = [];
  withScene((scene) => {
    scene.bringIntoForce([...automaticFeatures].sort());
    scene.reopen();
    let count = 0;
    const request = (command: PlainCommand): void => {
      const timeMs = (count++ * shortRequestKeptMs) / storedCount;
      const time = (0x7000_0000 + Math.floor(timeMs / 1_000)).toString(16);
      const random = createHash("sha256").update(`${count}`).digest("hex").slice(0, 24);
      const requestKey = storedKeyOf(`kv-10m-${time}${random}`);
      scene.do({ op: "once", requestKey, fingerprint, command, isShortLived: true }, timeMs);
    };
    for (let at = 0; at < storedCount; at++) request({ op: "delete", key: "k" });
    for (const commandsOf of [put, addAndTake]) {
      scene.store.sync();
      for (let at = 0; at < measuredCount; at++) commandsOf(at).forEach(request);
      scene.store.flush();
      bytes.push(scene.store.unsyncedBytes / measuredCount);
    }
    assert.ok(scene.keys({ prefix: "q/due/" }).length >= measuredCount);
  });
  return bytes;
}

const withToken = (idempotencyKey: string): string =>
  scopedTo("shop", { idempotencyKey }).idempotencyKey;

test("with timed keys, a put and a job write at most 1.3 times the bytes with a token", () => {
  const plain = writtenBytes((key) => key);
  const ratiosOf = (bytes: number[]): number[] => bytes.map((each, at) => each / (plain[at] ?? 0));
  const timed = ratiosOf(writtenBytes((key) => withToken(`${key}~kvt`)));
  const untimed = ratiosOf(writtenBytes(withToken));
  assert.ok(Math.max(...timed) <= 1.3, `timed keys: ${timed.join(", ")}`);
  assert.ok(Math.min(...untimed) > 3, `too few stored results: ${untimed.join(", ")}`);
});

test.run();
