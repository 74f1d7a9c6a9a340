/** The programs of the table that use other libraries. Most results include the stored keys, because versions share them during an upgrade. */

import { promisify } from "node:util";
import * as denoKv from "@deno/kv";
import session from "express-session";
import { Keyv } from "keyv";
import * as limits from "rate-limiter-flexible";
import { createStorage } from "unstorage";
import httpDriver from "unstorage/drivers/http";
import type * as BetterAuth from "../../../client/adapters/better-auth.ts";
import type * as DenoKv from "../../../client/adapters/deno-kv.ts";
import type * as Sessions from "../../../client/adapters/express-session.ts";
import type * as KeyvAdapter from "../../../client/adapters/keyv.ts";
import type * as Limiter from "../../../client/adapters/rate-limiter-flexible.ts";
import { urlOfNode } from "../../e2e/standby-scene.ts";
import { storedPairs, type TableProgram } from "./stage.ts";

const storageAt = (base: string) => createStorage({ driver: httpDriver({ base }) });

export const adapterPrograms: readonly TableProgram[] = [
  {
    name: "Keyv sets, gets and clears",
    async run({ kv, load }) {
      const { keyvStore } = await load<typeof KeyvAdapter>("client/keyv");
      const cache = new Keyv({ store: keyvStore(kv) });
      await cache.set("a", 1);
      const seen = [await cache.get("a"), await cache.delete("b"), await storedPairs(kv)];
      await cache.clear();
      return [...seen, await storedPairs(kv)];
    },
    results: { "5eab9d2": [1, false, ['keyv/keyv:a={"value":1}'], []] },
  },
  {
    name: "the storage of Better Auth sets, gets and deletes",
    async run({ kv, load }) {
      const storage = (await load<typeof BetterAuth>("client/better-auth")).secondaryStorage(kv);
      await storage.set("a", "1", 3600);
      await storage.set("b", "2");
      await storage.delete("b");
      return [await storage.get("a"), await storage.get("b"), await storedPairs(kv)];
    },
    results: { "5eab9d2": ["1", null, ["better-auth/a=1 (expires)"]] },
  },
  {
    name: "express-session stores and reads a session",
    async run({ kv, load }) {
      const { sessionStore } = await load<typeof Sessions>("client/express-session");
      const store = sessionStore(session, kv);
      await promisify(store.set.bind(store))("a", { cookie: { originalMaxAge: null } });
      return [await promisify(store.get.bind(store))("a"), await storedPairs(kv)];
    },
    results: {
      "2b670db5": [
        { cookie: { originalMaxAge: null } },
        ['session/a={"cookie":{"originalMaxAge":null}} (expires)'],
      ],
    },
  },
  {
    name: "the rate limiter rejects the second call",
    async run({ kv, load }) {
      const { rateLimiter } = await load<typeof Limiter>("client/rate-limiter-flexible");
      const limiter = rateLimiter(limits, kv, { points: 3, duration: 3600 });
      const { remainingPoints } = await limiter.consume("a", 2);
      const isLimited = await limiter
        .consume("a", 2)
        .catch((error: unknown) => error instanceof limits.RateLimiterRes);
      return [remainingPoints, isLimited, await storedPairs(kv)];
    },
    results: { "2b670db5": [1, true, ["rate-limits/rlflx:a=4 (expires)"]] },
  },
  {
    name: "Deno KV checks, sums and reads",
    async run({ kv, load }) {
      using db = await (await load<typeof DenoKv>("client/deno-kv")).openKv(denoKv, kv);
      const create = () =>
        db
          .atomic()
          .check({ key: ["a"], versionstamp: null })
          .set(["a"], new Date(0))
          .sum(["n"], 2n)
          .commit();
      const commits = [(await create()).ok, (await create()).ok];
      const sum = await db.get<{ value: bigint }>(["n"]);
      return [commits, (await db.get(["a"])).value, Number(sum.value?.value)];
    },
    results: { "2b670db5": [[true, false], new Date(0), 2] },
  },
  {
    name: "unstorage sets, gets and lists",
    async run({ kv, node }) {
      const storage = storageAt(`${urlOfNode(node)}/v1/unstorage/shop`);
      await storage.setItem("user:a", 1);
      return [
        await storage.getItem("user:a"),
        await storage.getItem("b"),
        await storage.getKeys(),
        await storedPairs(kv),
      ];
    },
    results: { "2b670db5": [1, null, ["user:a"], ["shop/user/a=1"]] },
  },
  {
    name: "unstorage reads in a missing keyspace",
    run: ({ node }) =>
      storageAt(`${urlOfNode(node)}/keyspaces/none/v1/unstorage/shop`)
        .getItem("a")
        .catch((error: unknown) => (error as { status: number }).status),
    results: { "1cac0c90": null, "4ab1c1f5": 400 },
  },
];
