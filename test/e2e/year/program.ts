/**
 * A team's program, for Bun. It puts keys, watches them, holds a lock and works on jobs, and prints each acknowledged key.
 * Any failed call ends it. When its input ends, it waits until the watch and the worker have seen every key, and exits with 0.
 */

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { connect } from "../../../client/client.ts";
import { pauseFor, until } from "../wait.ts";

const timeout = 90_000;
/** Keeps the load light. */
const pauseMs = 500;

const [endpoints = "", keyspace = ""] = process.argv.slice(2);
const fileOf = (variable: string): string => readFileSync(process.env[variable] ?? "", "utf8");

const kv = connect(endpoints, {
  keyspace,
  timeout,
  token: () => fileOf("KV_TOKEN_FILE").trim(),
  fetch: (url, options) => {
    const tls = { ca: fileOf("KV_CA_FILE"), cert: fileOf("KV_CERT"), key: fileOf("KV_CERT_KEY") };
    return fetch(url, { ...options, tls } as RequestInit);
  },
});

const lock = await kv.lock("app/lock", { ttl: timeout });
const jobs = kv.jobs("app/jobs");
const changes = kv.watch({ prefix: "order/" });
const stop = new AbortController();
const [written, watched, worked] = [[] as string[], [] as string[], new Set<string>()];

async function watch(): Promise<void> {
  for await (const { key } of changes) watched.push(key);
}

async function write(): Promise<void> {
  process.stdin.resume();
  while (!process.stdin.readableEnded) {
    const key = `order/${written.length}`;
    await kv.put(key, key);
    written.push(key);
    console.log(key);
    await jobs.add(key);
    lock.signal.throwIfAborted();
    await pauseFor(pauseMs);
  }
  await until("the worker has had each job", timeout, () => worked.size === written.length);
  await until("the watch has had each key", timeout, () => watched.length >= written.length);
  assert.deepEqual(watched.toSorted(), written.toSorted());
  stop.abort();
  await changes.return();
}

await Promise.all([
  watch(),
  jobs.work((job) => void worked.add(job.text()), { signal: stop.signal }),
  write(),
]);
await lock.release();
kv.close();
