/** A forwarder forgets its connections without a sign, and serves new ones. */

import { connect as connectSocket, createServer, type AddressInfo, type Socket } from "node:net";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { connect, type Client, type ConnectOptions } from "../../../client/client.ts";
import { kvErrorOf } from "../../client/errors.ts";
import { withStore } from "../../client/store.ts";
import { stopTime } from "../../fake-time.ts";
import { untilHolds } from "../../server/until-holds.ts";

interface Scene {
  /** Reaches the node through the forwarder. */
  readonly kv: Client;
  readonly direct: Client;
  readonly forget: () => void;
  /** The number of forgotten connections on which the client has sent a request. */
  readonly dropCount: () => number;
  readonly openCount: () => number;
}

const withForwarder = (options: ConnectOptions, run: (scene: Scene) => Promise<void>) =>
  withStore(async (direct, _, address) => {
    const pairs = new Map<Socket, Socket>();
    const server = createServer((near) => {
      const far = connectSocket(Number(address.split(":")[1]), "127.0.0.1");
      pairs.set(near, far);
      near.on("error", () => {}).on("close", () => (pairs.delete(near), far.destroy()));
      near.pipe(far.on("error", () => {})).pipe(near);
    });
    await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
    const dropped = new Set<Socket>();
    const forget = (): void => {
      for (const [near, far] of pairs) {
        near.unpipe().resume();
        near.on("data", () => dropped.add(near));
        far.unpipe().destroy();
      }
    };
    const { port } = server.address() as AddressInfo;
    const kv = connect(`127.0.0.1:${port}`, { discover: false, ...options });
    try {
      await run({ kv, direct, forget, dropCount: () => dropped.size, openCount: () => pairs.size });
    } finally {
      kv.close();
      for (const near of pairs.keys()) near.destroy();
      server.close();
    }
  });

/** Opens six connections. Calls of `put` would share one request. */
const sixAtOnce = (kv: Client, options: { readonly signal?: AbortSignal } = {}) =>
  Promise.all(
    Array.from({ length: 6 }, (_, n) =>
      kv.request({ method: "PUT", path: `/v1/kv/k${n}`, body: "v" }, options),
    ),
  );

/** `wait` resolves to the text of the key after a change. */
async function goesOn(
  wait: (kv: Client, after: number) => Promise<string | undefined>,
): Promise<void> {
  const probed = Promise.withResolvers<void>();
  const onRequest = ({ route }: { route: string }) =>
    void (route === "/readyz" && probed.resolve());
  await withForwarder({ onRequest }, async ({ kv, direct, forget }) => {
    const { revision } = await kv.put("k", "old");
    const changed = wait(kv, revision);
    await probed.promise;
    forget();
    await direct.put("k", "new");
    assert.is(await changed, "new");
  });
}

const readGoesOn = () =>
  goesOn(async (kv, after) => {
    const signal = AbortSignal.timeout(60_000);
    return (await kv.get("k", { wait: "1h", after, signal }))?.text();
  });

const watchGoesOn = () =>
  goesOn(async (kv, since) => (await kv.watch({ key: "k", since }).next()).value?.text());

// Both cases wait for seconds, so they run at the same time.
test("a waiting read and a watch continue over new connections", async () => {
  await Promise.all([readGoesOn(), watchGoesOn()]);
});

/** Long enough for one retry of a write, and too short for two. */
const tryMs = 3_100;

/** Settles like `call`. The time passes only after a try was dropped, so a try on a live connection is never late. */
async function afterDrops<T>(
  call: Promise<T>,
  time: ReturnType<typeof stopTime>,
  dropCount: () => number,
): Promise<T> {
  let isSettled = false;
  void Promise.allSettled([call]).then(() => (isSettled = true));
  for (let drops = 1; ; drops++) {
    await untilHolds("the call ends, or a try is dropped", () => isSettled || dropCount() >= drops);
    if (isSettled) return call;
    await time.pass(tryMs);
  }
}

test("a write is retried on a new connection, and the dead connections are closed", () =>
  withForwarder({}, async ({ kv, forget, dropCount, openCount }) => {
    using time = stopTime();
    await sixAtOnce(kv);
    assert.is(openCount(), 6);
    forget();
    assert.is((await afterDrops(kv.incr("n"), time, dropCount)).value, 1);
    await untilHolds("the dead connections are closed", () => openCount() <= 1);
    assert.is((await kv.incr("n")).value, 2);
  }));

test("a write over `fetch` is retried on a new connection", () =>
  withForwarder({}, async ({ kv, forget, dropCount }) => {
    const real = setTimeout;
    using time = stopTime();
    const stopped = setTimeout;
    // In Node.js 24.20, `fetch` waits for a timer of 0 ms before it reuses a connection.
    const setEither = (run: () => void, ms: number, ...given: []) =>
      (ms === 0 ? real : stopped)(run, ms, ...given);
    Object.assign(globalThis, { setTimeout: setEither });
    const { signal } = new AbortController();
    // The runtime keeps more connections than one call has tries.
    await sixAtOnce(kv, { signal });
    forget();
    assert.is((await afterDrops(kv.incr("n", 1, { signal }), time, dropCount)).value, 1);
    assert.ok(dropCount() > 0, "the write has met a dead connection");
  }));

test("without idempotency keys, only one write fails", () =>
  withForwarder({ idempotencyKeys: false, timeout: "3s" }, async ({ kv, forget, dropCount }) => {
    using time = stopTime();
    await sixAtOnce(kv);
    forget();
    assert.is((await kvErrorOf(afterDrops(kv.incr("n"), time, dropCount))).outcome, "unknown");
    assert.is((await kv.incr("n")).value, 1);
  }));

test.run();
