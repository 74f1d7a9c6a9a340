/** Leases, locks and elections through another process's port: as with the store itself. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { systemClock } from "../../node/process/system.ts";
import type { Client } from "../../client/client.ts";
import { RemoteSessions } from "../../cmd/remote/remote-sessions.ts";
import { RemoteStore } from "../../cmd/remote/remote-store.ts";
import type { LeaderEvent } from "../../server/store/sessions.ts";
import { MapStore } from "../server/map-store.ts";
import { listenOptions } from "../server/raw-http.ts";
import { listen } from "../../server/api/http/server.ts";

async function scene() {
  const store = new MapStore();
  store.beginWatches(systemClock);
  const listener = await listen(listenOptions(store));
  const { sessions } = new RemoteStore([`http://127.0.0.1:${listener.port}`]);
  // No timer of the server keeps a process alive, and the last connection may be one that just ends.
  const alive = setInterval(() => {}, 1_000);
  const close = async (): Promise<void> => {
    await listener.close(0);
    clearInterval(alive);
  };
  return { store, sessions, close };
}

const at = (name: string) => ({ kind: "lock", name }) as const;
const asked = { value: new Uint8Array(), lease: null, ttlMs: 60_000, waitMs: 0 };
const bytes = (text: string): Uint8Array => new TextEncoder().encode(text);

test("a lease is granted, shown, kept alive and revoked with its keys", async () => {
  const { store, sessions, close } = await scene();
  const granted = await sessions.grantLease(60_000);
  assert.ok(granted.ok);
  const id = granted.revision;
  assert.ok((await store.put("a", bytes("1"), { lease: id })).ok);
  const shown = await sessions.lease(id);
  assert.ok(shown.ok);
  assert.equal([shown.ttlMs, shown.remainingMs], [60_000, 60_000]);
  const kept = await sessions.keepLeaseAlive(id);
  assert.ok(kept.ok && kept.ttlMs === 60_000);
  const revoked = await sessions.revokeLease(id);
  assert.ok(revoked.ok && revoked.deleted === 1);
  for (const gone of [await sessions.lease(id), await sessions.keepLeaseAlive(id)]) {
    assert.ok(!gone.ok);
    assert.equal([gone.code, gone.field], ["not_found", "lease"]);
  }
  await close();
});

test("a lock is entered under its name, whatever that is, and left by its token alone", async () => {
  const { sessions, close } = await scene();
  for (const name of ["a/../b", "..", "ä b?#"]) {
    const entered = await sessions.enter(at(name), asked);
    assert.ok(entered.ok, name);
    const { token, lease } = entered;
    const held = await sessions.lockHolder(name);
    assert.ok(held.ok && held.revision >= token);
    assert.equal([held.holder, held.waiting], [{ token, lease }, 0]);
    const second = await sessions.enter(at(name), asked);
    assert.ok(!second.ok && second.code === "conflict" && second.outcome === "not_applied");
    const wrong = await sessions.leave(at(name), token + 1);
    assert.ok(!wrong.ok && wrong.code === "conflict" && wrong.field === "token");
    assert.ok((await sessions.leave(at(name), token)).ok);
    const free = await sessions.lockHolder(name);
    assert.ok(free.ok && free.holder === null && free.waiting === 0);
  }
  await close();
});

test("a wait that is longer than a node waits goes on with the same place", async () => {
  const bodies: unknown[] = [];
  const answers = [202, 202, 200];
  const request: Client["request"] = async ({ body }, options) => {
    bodies.push(JSON.parse(String(body)));
    assert.match(String(options?.idempotencyKey), bodies.length === 1 ? /^k$/ : /^[0-9a-f]{32}$/);
    const json = bytes('{"name":"a","token":7,"lease":7}');
    return { status: answers[bodies.length - 1] ?? 500, headers: new Headers(), bytes: json };
  };
  const follow = (): never => assert.unreachable("nothing is watched") as never;
  const sessions = new RemoteSessions({ request, follow });
  const patient = { ...asked, waitMs: 1_500_000 };
  const entered = await sessions.enter(at("a"), patient, { idempotencyKey: "k" });
  assert.equal(entered, { ok: true, token: 7, lease: 7 });
  assert.equal(bodies, [
    { ttl: "60000ms", wait: "600000ms", keepPlace: true },
    { lease: 7, wait: "600000ms", keepPlace: true },
    { lease: 7, wait: "300000ms" },
  ]);
});

test("the same idempotency key has the same place", async () => {
  const { sessions, close } = await scene();
  const once = { idempotencyKey: "k" };
  const first = await sessions.enter(at("a"), asked, once);
  assert.ok(first.ok);
  assert.equal(await sessions.enter(at("a"), asked, once), first);
  await close();
});

test("an election is won, told of, given another value, watched and resigned", async () => {
  const { sessions, close } = await scene();
  const given = new AbortController();
  const watch = await sessions.watchLeaders("e", { signal: given.signal });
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
  const won = await sessions.enter(election, { ...asked, value });
  assert.ok(won.ok);
  const told = await sessions.leader("e");
  assert.ok(told.ok && told.leader !== null);
  assert.equal([told.leader.token, ...told.leader.value], [won.token, 0xff, 0]);
  assert.is(await next(), "\ufffd\0");
  assert.ok((await sessions.proclaim("e", { token: won.token, value: bytes("two") })).ok);
  assert.is(await next(), "two");
  assert.ok((await sessions.leave(election, won.token)).ok);
  assert.is(await next(), null);
  const none = await sessions.leader("e");
  assert.ok(none.ok && none.leader === null);
  given.abort();
  assert.is((await events.next()).done, true);
  await close();
});

test.run();
