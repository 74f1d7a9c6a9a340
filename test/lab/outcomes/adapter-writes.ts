/** A call of each function of the adapters that writes. */

import * as denoLibrary from "@deno/kv";
import { promisify } from "node:util";
import { secondaryStorage } from "../../../client/adapters/better-auth.ts";
import { fetcherOf, openKv } from "../../../client/adapters/deno-kv.ts";
import { sessionStore } from "../../../client/adapters/express-session.ts";
import { keyvStore } from "../../../client/adapters/keyv.ts";
import { rateLimiter } from "../../../client/adapters/rate-limiter-flexible.ts";
import type { Client } from "../../../client/client.ts";
import { denoWriteBytes } from "../../../client/deno/atomic-write.ts";
import { denoKeyOf } from "../../../client/deno/key-parts.ts";
import { valueEncodings } from "../../../client/deno/stored-value.ts";
import { deletedKeysMax } from "../../../client/values/selection.ts";
import { limits, session } from "../../client/libraries.ts";
import type { ClientRelay } from "../relayed-client.ts";
import type { WriteCases } from "./client-writes.ts";
import type { WriteCase } from "./trial.ts";

export const adapterMakers = {
  keyv: (kv: Client) => keyvStore(kv, { prefix: "" }),
  sessions: (kv: Client) => sessionStore(session, kv, { prefix: "" }),
  auth: (kv: Client) => secondaryStorage(kv, { prefix: "" }),
  limiter: (kv: Client) =>
    rateLimiter(limits, kv, { points: 2, duration: 600, blockDuration: 600 }),
  deno: (kv: Client) => openKv(denoLibrary, kv),
};

const casesOf =
  <A>(make: (kv: Client) => A | Promise<A>) =>
  (
    call: (adapter: A) => Promise<unknown>,
    more: { before?: (adapter: A) => Promise<unknown>; relay?: ClientRelay } = {},
  ): WriteCase =>
  async ({ kv }) => {
    const adapter = await make(kv);
    await more.before?.(adapter);
    return { ...more, call: () => call(adapter) };
  };

const keyv = casesOf(adapterMakers.keyv);
const sessions = casesOf(adapterMakers.sessions);
const auth = casesOf(adapterMakers.auth);
const limiter = casesOf(adapterMakers.limiter);
const denoQueue = casesOf(adapterMakers.deno);

/** A listing of the store leaves out the keys of Deno KV. */
const onDenoKey =
  (write: WriteCase): WriteCase =>
  async (scene) => {
    const db = await adapterMakers.deno(scene.lab.kv);
    await db.set(["a"], new denoLibrary.KvU64(1n));
    return { ...(await write(scene)), state: async () => (await db.get(["a"])).versionstamp };
  };

const deno: typeof denoQueue = (call) => onDenoKey(denoQueue(call));

const replacing =
  (pattern: RegExp, text: string): ClientRelay =>
  async (_, send) => {
    const response = await send();
    const { status, headers } = response;
    return new Response((await response.text()).replace(pattern, text), { status, headers });
  };

/** One key counts as a full step, so that `clear` needs a second request without thousands of keys. */
const fullStep = { relay: replacing(/"deleted":1\b/, `"deleted":${deletedKeysMax}`) };
/** The time of the counter is over, but the nodes have not deleted it yet. */
const expiredCounter = { relay: replacing(/"ttlMs":\d+/g, '"ttlMs":0') };

const calledBack = (run: (done: (error?: unknown) => void) => void) => promisify(run)();

/** The library rejects with its result if no point is left. */
function unlessLimited(reason: unknown): void {
  if (!(reason instanceof limits.RateLimiterRes)) throw reason;
}

export const adapterWrites: WriteCases = {
  "keyv.set": keyv((store) => store.set("k", "2")),
  "keyv.delete": keyv((store) => store.delete("k")),
  "keyv.deleteMany": keyv((store) => store.deleteMany(["k", "l"])),
  "keyv.clear": keyv((store) => store.clear(), fullStep),

  "sessions.set": sessions((store) => calledBack((done) => store.set("k", {}, done))),
  "sessions.touch": sessions((store) => calledBack((done) => store.touch("k", {}, done))),
  "sessions.destroy": sessions((store) => calledBack((done) => store.destroy("k", done))),
  "sessions.clear": sessions((store) => calledBack((done) => store.clear(done)), fullStep),

  "auth.set": auth((storage) => storage.set("k", "2", 600)),
  "auth.delete": auth((storage) => storage.delete("k")),
  "auth.getAndDelete": auth((storage) => storage.getAndDelete("k")),
  "auth.increment": auth((storage) => storage.increment("k", 600)),
  "auth.increment, without time": auth((storage) => storage.increment("k", 0)),
  "auth.increment, expired": auth((storage) => storage.increment("n", 600), expiredCounter),

  "limiter.consume": limiter((limit) => limit.consume("a")),
  "limiter.consume, and block": limiter((limit) => limit.consume("a").catch(unlessLimited), {
    before: (limit) => limit.penalty("a", 2),
  }),
  "limiter.penalty": limiter((limit) => limit.penalty("a", 1)),
  "limiter.reward": limiter((limit) => limit.reward("a", 1)),
  "limiter.set": limiter((limit) => limit.set("a", 1, 600)),
  "limiter.block": limiter((limit) => limit.block("a", 600)),
  "limiter.delete": limiter((limit) => limit.delete("a"), {
    before: (limit) => limit.consume("a"),
  }),

  "deno.set": deno((db) => db.set(["a"], 1)),
  "deno.delete": deno((db) => db.delete(["a"])),
  "deno.enqueue": denoQueue((db) => db.enqueue("x")),
  "deno.listenQueue": denoQueue(
    (db) => {
      setTimeout(() => db.close(), 300);
      return db.listenQueue(() => {});
    },
    { before: (db) => db.enqueue("x") },
  ),
  "denoOperation.commit": deno((db) => db.atomic().sum(["a"], 1n).commit()),
  "exports.fetcherOf": onDenoKey(
    casesOf(fetcherOf)((fetcher) => {
      const value = { value: Uint8Array.of(1), encoding: valueEncodings.bytes };
      const sets = [{ key: denoKeyOf(["a"]), ...value, expireAtMs: 0 }];
      const body = denoWriteBytes({ absent: [], sets, enqueues: [] });
      return fetcher("http://relay/v2/atomic_write", { body });
    }),
  ),
};
