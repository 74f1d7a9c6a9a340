/** The adapters of Keyv, express-session and rate-limiter-flexible beside the memory stores of these libraries. */

import { Keyv } from "keyv";
import { test } from "uvu";
import { sessionStore } from "../../../client/adapters/express-session.ts";
import { keyvStore } from "../../../client/adapters/keyv.ts";
import { rateLimiter } from "../../../client/adapters/rate-limiter-flexible.ts";
import { SeededRandom } from "../../../lab/world/random.ts";
import { Keyv6, limits, session, type Consumption } from "../libraries.ts";
import { assertSameCalls, callMethod, type DrawnCall } from "./call-log.ts";
import { withSteppedTime } from "./stepped-time.ts";

const callsEach = 300;
const keys = ["a", "b", "a:b", "a/../b", "..", "", "ä ?#%", "__proto__"];
/** No sum of steps equals a time to live, because the libraries disagree about that very millisecond. */
const stepMs = 1_001;

async function compare<Store extends object>(
  [adapter, original]: readonly [Store, Store],
  {
    draw,
    make,
    pass,
  }: {
    readonly draw: (random: SeededRandom) => DrawnCall;
    readonly make: (store: Store, call: DrawnCall) => unknown;
    readonly pass: (ms: number) => Promise<void>;
  },
): Promise<void> {
  const random = new SeededRandom(1);
  for (let step = 0; step < callsEach / 10; step++) {
    const calls = Array.from({ length: 10 }, () => draw(random));
    await assertSameCalls(calls, { adapter, original, make });
    await pass(stepMs);
  }
}

const values = [
  1,
  "",
  "text",
  "\ud800",
  null,
  false,
  { a: [1] },
  Buffer.of(0, 255),
  new Date(5),
  5n,
];

function drawForKeyv(random: SeededRandom): DrawnCall {
  const [key, value] = [random.pick(keys), values[random.below(values.length)]];
  const some = keys.filter(() => random.below(4) === 0);
  const ttl = [undefined, 0, 500, 2_500, 1e12][random.below(5)];
  if (random.below(40) === 0) return ["clear"];
  return random.pick<DrawnCall>([
    ...([
      ["set", key, value, ttl],
      ["set", key, value, ttl],
      ["setMany", some.map((each) => ({ key: each, value, ttl }))],
    ] as const),
    ...([
      ["get", key],
      ["getMany", some],
      ["getRaw", key],
      ["has", key],
      ["hasMany", some],
    ] as const),
    ...([["delete", key], ["deleteMany", some], ["iterator"]] as const),
  ]);
}

async function callKeyv(keyv: Keyv, call: DrawnCall): Promise<unknown> {
  const [method, key] = call;
  // Whether a deletion finds an expired value depends on when the store has dropped it. A read drops it.
  if (method.startsWith("delete")) {
    for (const each of [key].flat() as string[])
      if (!(await keyv.has(each))) await keyv.delete(each);
  }
  if (method !== "iterator") return callMethod(keyv, call);
  const entries: [string, unknown][] = [];
  for await (const entry of keyv.iterator?.(undefined) ?? [])
    entries.push(entry as [string, unknown]);
  return Object.fromEntries(entries);
}

for (const [version, Library] of [
  [5, Keyv],
  [6, Keyv6],
] as const) {
  for (const options of [{}, { namespace: "pages", ttl: 3_500 }]) {
    test(`Keyv ${version} with ${JSON.stringify(options)}`, () =>
      withSteppedTime(async (kv, pass) => {
        const adapter = new Library({ ...options, store: keyvStore(kv), throwOnErrors: true });
        const original = new Library({ ...options, throwOnErrors: true });
        await compare([adapter, original], { draw: drawForKeyv, make: callKeyv, pass });
      }));
  }
}

function drawForSessions(random: SeededRandom): DrawnCall {
  const id = random.pick(keys);
  const end = new Date(Date.now() + random.pick([-5, 500, 2_500, 60_000]));
  const expires = [end, end, end.toISOString(), null, false, new Date(Number.NaN)][random.below(6)];
  const data = {
    visits: random.below(9),
    ...(random.below(10) === 0 ? {} : { cookie: { expires } }),
  };
  if (random.below(40) === 0) return ["clear"];
  return random.pick<DrawnCall>([
    ...([
      ["set", id, data],
      ["set", id, data],
      ["touch", id, data],
      ["touch", id, data],
    ] as const),
    ...([["get", id], ["get", id], ["destroy", id], ["all"], ["length"]] as const),
  ]);
}

test("express-session", () =>
  withSteppedTime(async (kv, pass, store) => {
    const make = (sessions: object, call: DrawnCall): Promise<unknown> =>
      new Promise((resolve, reject) => {
        // `length` counts a session until the cluster has deleted it.
        if (call[0] === "length") store.expire();
        const done = (error: unknown, result: unknown): void =>
          error ? reject(error) : resolve(result);
        callMethod(sessions, [...call, done]);
      });
    const stores = [sessionStore(session, kv), new session.MemoryStore()] as const;
    await compare(stores, { draw: drawForSessions, make, pass });
  }));

function drawForLimits(random: SeededRandom): DrawnCall {
  const key = random.pick(["a", "b/c", 7]);
  const [points, seconds] = [random.below(4), random.pick([0, 0.5, 3])];
  return random.pick<DrawnCall>([
    ...([
      ["consume", key],
      ["consume", key, points],
      ["consume", key, 1, { customDuration: seconds }],
    ] as const),
    ...([
      ["penalty", key, points],
      ["reward", key, points],
      ["get", key],
      ["delete", key],
    ] as const),
    ...([
      ["block", key, seconds],
      ["set", key, random.pick([0, 2, 1.5]), seconds],
    ] as const),
  ]);
}

async function callLimiter(limiter: object, call: DrawnCall): Promise<unknown> {
  const key = call[1];
  // The limiter in memory drops a key with a timer, which does not follow the time of the test.
  if (limiter instanceof limits.RateLimiterMemory) {
    const { storage } = callMethod(limiter, ["dump"]) as {
      storage: { key: string; expiresAt: number | null }[];
    };
    const endMs = storage.find((each) => each.key === String(key))?.expiresAt ?? Infinity;
    if (endMs <= Date.now()) await limiter.delete(String(key));
  }
  try {
    return await callMethod(limiter, call);
  } catch (refusal) {
    // The limiter in memory calls the consumption that begins a block the first one. The library's other limiters do not.
    const { consumedPoints, remainingPoints, msBeforeNext } = refusal as Consumption;
    return {
      isRefusal: refusal instanceof limits.RateLimiterRes,
      consumedPoints,
      remainingPoints,
      msBeforeNext,
    };
  }
}

for (const options of [
  { points: 3, duration: 2 },
  { points: 2, duration: 0, blockDuration: 4 },
]) {
  test(`rate-limiter-flexible with ${JSON.stringify(options)}`, () =>
    withSteppedTime(async (kv, pass) => {
      const limiters = [
        rateLimiter(limits, kv, options),
        new limits.RateLimiterMemory(options),
      ] as const;
      await compare(limiters, { draw: drawForLimits, make: callLimiter, pass });
    }));
}

test.run();
