/**
 * Draws calls of the client library, each with the commands that do the same in Redis.
 *
 * A call takes simulated time in kv, and none in Redis. So time has slots: calls run in the first half of a slot, and deadlines
 * fall into the second half. Both stores must then agree on the slot in which a key expires.
 */

import type { Client, Entry } from "../../../client/client.ts";
import type { SeededRandom } from "../../../lab/world/random.ts";
import { type Redis, rejected } from "./server.ts";

export const slotMs = 100;

export interface PairedCall {
  /** The call without its key, value and times, such as `put keep NX`. */
  readonly form: string;
  inKv(kv: Client): Promise<unknown>;
  inRedis(redis: Redis): Promise<unknown>;
}

export interface CallArguments {
  readonly key: string;
  readonly value: string;
  readonly by: number;
  readonly ttl: number;
  /** An odd number, and all other deadlines are even. So the deadline in Redis shows whether kv must report a date. */
  readonly expiresAt: number;
}

/** `nowMs` is the start of a slot. */
export function drawArguments(random: SeededRandom, nowMs: number): CallArguments {
  const ttl = (random.pick([0, 0, 1, 2, 3, 5, 8, 1_000_000]) + 0.5) * slotMs;
  return {
    key: random.pick(["a", "b", "c"]),
    value:
      random.below(6) === 0 ? random.pick(["", "text", "1.5"]) : String(random.below(100) - 20),
    by: random.below(7) - 3,
    ttl,
    expiresAt: nowMs + (random.below(6) === 0 ? -ttl : ttl) + 1,
  };
}

const textOf = (entry: Entry | undefined): string | null => entry?.text() ?? null;

const deadlinesOf = ({ ttl, expiresAt }: CallArguments) => [
  { name: "ttl", options: { ttl }, words: `PX ${ttl}` },
  { name: "keep", options: { ttl: "keep" }, words: "KEEPTTL" },
  { name: "expiresAt", options: { expiresAt }, words: `PXAT ${expiresAt}` },
];

const conditions = [
  ["", {}],
  ["NX", { ifNoneMatch: "*" }],
  ["XX", { ifMatch: "*" }],
] as const;

function puts(given: CallArguments): PairedCall[] {
  const { key, value } = given;
  const deadlines = [{ name: "plain", options: {}, words: "" }, ...deadlinesOf(given)];
  return deadlines.flatMap(({ name, options, words }) =>
    conditions.map(([word, condition]): PairedCall => ({
      form: `put ${name} ${word}`,
      inKv: (kv) => kv.put(key, value, { ...options, ...condition }).then(() => "OK"),
      inRedis: async (redis) =>
        name === "keep" && word === ""
          ? ((await redis.send(`SET ${key} "${value}" KEEPTTL XX`)) ?? rejected)
          : redis.send(`SET ${key} "${value}" ${words} ${word}`),
    })),
  );
}

function updates(given: CallArguments): PairedCall[] {
  const { key, value } = given;
  const change = (old: unknown) => (typeof old === "string" ? String(old.length + 100) : value);
  const deadlines = [{ name: "plain", options: {}, words: "KEEPTTL" }, ...deadlinesOf(given)];
  return deadlines.map(({ name, options, words }) => ({
    form: `update ${name}`,
    inKv: (kv) => kv.update(key, (old) => change(textOf(old)), options).then(textOf),
    async inRedis(redis) {
      const changed = change(await redis.send(`GET ${key}`));
      await redis.send(`SET ${key} "${changed}" ${words}`);
      return changed;
    },
  }));
}

/** All forms of calls, with these arguments. */
export function pairedCalls(given: CallArguments): PairedCall[] {
  const { key, by, ttl, expiresAt } = given;
  const pair = (form: string, command: string, inKv: PairedCall["inKv"]): PairedCall => ({
    form,
    inKv,
    inRedis: (redis) => redis.send(command),
  });
  return [
    ...puts(given),
    ...updates(given),
    pair("get", `GET ${key}`, (kv) => kv.get(key).then(textOf)),
    pair("incr", `INCRBY ${key} ${by}`, async (kv) => (await kv.incr(key, by)).value),
    {
      form: "incr ttl",
      inKv: async (kv) => (await kv.incr(key, by, { ttl })).value,
      async inRedis(redis) {
        await redis.send(`SET ${key} 0 PX ${ttl} NX`);
        return redis.send(`INCRBY ${key} ${by}`);
      },
    },
    pair("touch ttl", `GETEX ${key} PX ${ttl}`, (kv) => kv.touch(key, ttl).then(textOf)),
    pair("touch date", `GETEX ${key} PXAT ${expiresAt}`, (kv) =>
      kv.touch(key, new Date(expiresAt)).then(textOf),
    ),
    pair("touch null", `GETEX ${key} PERSIST`, (kv) => kv.touch(key, null).then(textOf)),
    pair("delete", `DEL ${key}`, async (kv) => Number((await kv.delete(key)).deleted)),
    pair("getAndDelete", `GETDEL ${key}`, (kv) => kv.getAndDelete(key).then(textOf)),
  ];
}

/** Reads the value of a key, the whole slots that it has left, and its exact date. */
export function inspection(key: string): PairedCall {
  return {
    form: "inspect",
    async inKv(kv) {
      const entry = await kv.get(key);
      const slots = entry?.ttlMs === undefined ? null : Math.floor(entry.ttlMs / slotMs);
      return { value: textOf(entry), slots, date: entry?.expiresAtMs ?? null };
    },
    async inRedis(redis) {
      const ttlMs = Number(await redis.send(`PTTL ${key}`));
      const deadline = Number(await redis.send(`PEXPIRETIME ${key}`));
      return {
        value: await redis.send(`GET ${key}`),
        slots: ttlMs < 0 ? null : Math.floor(ttlMs / slotMs),
        date: deadline % 2 === 1 ? deadline : null,
      };
    },
  };
}
