/** A forwarder forgets its connections without a sign, and serves new ones. */

import { connect as connectSocket, createServer, type AddressInfo, type Socket } from "node:net";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { connect, type Client, type ConnectOptions } from "../../../client/client.ts";
import { until } from "../../e2e/wait.ts";
import { kvErrorOf } from "../../client/errors.ts";
import { withStore } from "../../client/store.ts";

interface Scene {
  /** Reaches the node through the forwarder. */
  readonly kv: Client;
  readonly direct: Client;
  readonly forget: () => void;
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
    const forget = (): void => {
      for (const [near, far] of pairs) {
        near.unpipe().resume();
        far.unpipe().destroy();
      }
    };
    const { port } = server.address() as AddressInfo;
    const kv = connect(`127.0.0.1:${port}`, { discover: false, ...options });
    try {
      await run({ kv, direct, forget, openCount: () => pairs.size });
    } finally {
      kv.close();
      for (const near of pairs.keys()) near.destroy();
      server.close();
    }
  });

const sixAtOnce = (kv: Client, options: { readonly signal?: AbortSignal } = {}) =>
  Promise.all(Array.from({ length: 6 }, (_, n) => kv.put(`k${n}`, "v", { ttl: "1h", ...options })));

async function triesNewConnection(): Promise<void> {
  await withForwarder({}, async ({ kv, forget, openCount }) => {
    await sixAtOnce(kv);
    forget();
    assert.is((await kv.incr("n")).value, 1);
    await until("the dead connections are closed", 5_000, async () => openCount() <= 1);
    assert.is((await kv.incr("n")).value, 2);
  });
}

async function triesAgainOverFetch(): Promise<void> {
  await withForwarder({}, async ({ kv, forget }) => {
    const { signal } = new AbortController();
    // The runtime keeps more connections than one call has tries.
    await sixAtOnce(kv, { signal });
    forget();
    assert.is((await kv.incr("n", 1, { signal })).value, 1);
  });
}

async function losesOneWrite(): Promise<void> {
  await withForwarder({ idempotencyKeys: false, timeout: "3s" }, async ({ kv, forget }) => {
    await sixAtOnce(kv);
    forget();
    assert.is((await kvErrorOf(kv.incr("n"))).outcome, "unknown");
    assert.is((await kv.incr("n")).value, 1);
  });
}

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

// Each case waits for seconds, so they run at the same time.
test("calls and waits go on over new connections; a write without a key costs one call", async () => {
  await Promise.all([
    triesNewConnection(),
    triesAgainOverFetch(),
    losesOneWrite(),
    readGoesOn(),
    watchGoesOn(),
  ]);
});

test.run();
