/** Leases, locks and elections through another process's port: as with the store itself. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { json } from "node:stream/consumers";
import { sendOperation, sentRequestOf } from "../../server/api/operations/sending.ts";
import { sendEntering } from "../../server/domains/leases/entering.ts";
import {
  grantLease,
  keepLease,
  revokeLease,
  showLease,
} from "../../server/domains/leases/operations.ts";
import {
  proclaimValue,
  releaseLock,
  resignElection,
  showLeader,
  showLock,
} from "../../server/domains/leases/queue-operations.ts";
import { valueOfJson } from "../../server/store/format/json-row.ts";
import { RemoteStore } from "../../cmd/remote/remote-store.ts";
import type { LeaderEvent } from "../../server/store/sessions.ts";
import { TestStore } from "../server/test-store.ts";
import { listenOptions } from "../server/raw-http.ts";
import { listen } from "../../server/api/http/server.ts";

async function scene() {
  const store = new TestStore();
  const listener = await listen(listenOptions(store));
  const remote = new RemoteStore([`http://127.0.0.1:${listener.port}`]);
  // No timer of the server keeps a process alive, and the last connection may be one that just ends.
  const alive = setInterval(() => {}, 1_000);
  const close = async (): Promise<void> => {
    await listener.close(0);
    clearInterval(alive);
  };
  return { store, remote, close };
}

const at = (name: string) => ({ kind: "lock", name, ttl: 60_000 }) as const;
const bytes = (text: string): Uint8Array => new TextEncoder().encode(text);

test("a lease is granted, shown, kept alive and revoked with its keys", async () => {
  const { store, remote, close } = await scene();
  const granted = await sendOperation(remote, grantLease, { ttl: 60_000 });
  assert.ok(granted.ok);
  const { id } = granted.answer;
  assert.ok((await store.put("a", bytes("1"), { lease: id })).ok);
  const shown = await sendOperation(remote, showLease, { id });
  assert.ok(shown.ok);
  assert.equal([shown.answer.ttlMs, shown.answer.remainingMs], [60_000, 60_000]);
  const kept = await sendOperation(remote, keepLease, { id });
  assert.ok(kept.ok && kept.answer.ttlMs === 60_000);
  const revoked = await sendOperation(remote, revokeLease, { id });
  assert.ok(revoked.ok && revoked.answer.deleted === 1);
  for (const gone of [
    await sendOperation(remote, showLease, { id }),
    await sendOperation(remote, keepLease, { id }),
  ]) {
    assert.ok(!gone.ok);
    assert.equal([gone.code, gone.field], ["not_found", "lease"]);
  }
  await close();
});

test("a lock is entered under its name, whatever that is, and left by its token alone", async () => {
  const { remote, close } = await scene();
  for (const name of ["a/../b", "..", "ä b?#"]) {
    const entered = await sendEntering(remote, at(name));
    assert.ok(entered.ok, name);
    const { token, lease } = entered.answer;
    const held = await sendOperation(remote, showLock, { name });
    const raw = await remote.send(sentRequestOf(showLock, { name }), {});
    assert.ok(held.ok && raw.ok && Number(raw.headers.get("x-kv-revision")) >= token);
    assert.equal([held.answer.holder, held.answer.waiting], [{ token, lease }, 0]);
    const second = await sendEntering(remote, at(name));
    assert.ok(!second.ok && second.code === "conflict" && second.outcome === "not_applied");
    const wrong = await sendOperation(remote, releaseLock, { name, token: token + 1 });
    assert.ok(!wrong.ok && wrong.code === "conflict" && wrong.field === "token");
    assert.ok((await sendOperation(remote, releaseLock, { name, token })).ok);
    const free = await sendOperation(remote, showLock, { name });
    assert.ok(free.ok && free.answer.holder === null && free.answer.waiting === 0);
  }
  await close();
});

test("a wait that is longer than a node waits goes on with the same place", async () => {
  const bodies: unknown[] = [];
  const keys: string[] = [];
  const answers = [202, 202, 200];
  const node = createServer((request, response) => {
    void json(request).then((body) => {
      bodies.push(body);
      keys.push(String(request.headers["idempotency-key"]));
      response.statusCode = answers[bodies.length - 1] ?? 500;
      return response.end('{"name":"a","token":7,"lease":7}');
    });
  });
  await once(node.listen(0, "127.0.0.1"), "listening");
  const remote = new RemoteStore([`http://127.0.0.1:${(node.address() as AddressInfo).port}`]);
  const entered = await sendEntering(remote, { ...at("a"), wait: 1_500_000, idempotencyKey: "k" });
  remote.close();
  node.close();
  assert.equal(entered, { ok: true, status: 200, answer: { name: "a", token: 7, lease: 7 } });
  for (const [nth, key] of keys.entries())
    assert.match(key, nth === 0 ? /^k$/ : /^[0-9a-f]{32}~kvt$/);
  assert.equal(bodies, [
    { ttl: "60000ms", wait: "600000ms", keepPlace: true },
    { lease: 7, wait: "600000ms", keepPlace: true },
    { lease: 7, wait: "300000ms" },
  ]);
});

test("the same idempotency key has the same place", async () => {
  const { remote, close } = await scene();
  const asked = { ...at("a"), idempotencyKey: "k" };
  const first = await sendEntering(remote, asked);
  assert.ok(first.ok);
  assert.equal(await sendEntering(remote, asked), first);
  await close();
});

test("an election is won, told of, given another value, watched and resigned", async () => {
  const { remote, close } = await scene();
  const given = new AbortController();
  const watch = await remote.sessions.watchLeaders("e", { signal: given.signal });
  assert.ok(watch.ok);
  const events = (watch.events as AsyncGenerator<LeaderEvent>)[Symbol.asyncIterator]();
  const next = async (): Promise<string | null> => {
    for (;;) {
      const { value } = await events.next();
      if (value?.type !== "leader") continue;
      return value.leader && new TextDecoder().decode(value.leader.value);
    }
  };
  assert.is(await next(), null);
  const election = { kind: "election", name: "e" } as const;
  const value = Uint8Array.of(0xff, 0);
  const won = await sendEntering(remote, { ...election, ttl: 60_000, value });
  assert.ok(won.ok);
  const holder = { name: "e", token: won.answer.token };
  const told = await sendOperation(remote, showLeader, election);
  assert.ok(told.ok && told.answer.leader !== null);
  assert.equal(
    [told.answer.leader.token, ...valueOfJson(told.answer.leader)],
    [holder.token, 0xff, 0],
  );
  assert.is(await next(), "\ufffd\0");
  assert.ok((await sendOperation(remote, proclaimValue, { ...holder, value: bytes("two") })).ok);
  assert.is(await next(), "two");
  assert.ok((await sendOperation(remote, resignElection, holder)).ok);
  assert.is(await next(), null);
  const none = await sendOperation(remote, showLeader, election);
  assert.ok(none.ok && none.answer.leader === null);
  given.abort();
  assert.is((await events.next()).done, true);
  await close();
});

test.run();
