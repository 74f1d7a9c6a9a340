/**
 * `npm run bench -- typed OTHER`: the time of typed gets and updates, beside those of another client library.
 *
 * `OTHER` is the `client/client.ts` of another checkout. Both clients use one cluster and one Zod schema, and take turns in
 * short rounds, so both meet the same noise of the machine. Each of `--calls N` loops has its own keys. A value has `--items N`
 * objects, which is 1 KB by default. The case `hidden` reads values to which newer code has added a field.
 */

import { resolve } from "node:path";
import { parseArgs } from "node:util";
import { z } from "zod";
import * as own from "../../client/client.ts";
import { must } from "../../server/base/assert.ts";
import { BenchCluster } from "./cluster.ts";
import { summarize } from "./table.ts";

const { values: flags, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    calls: { type: "string", default: "64" },
    items: { type: "string", default: "14" },
    rounds: { type: "string", default: "9" },
  },
});
const other = (await import(resolve(must(positionals[0], "another client")))) as typeof own;
const [calls, roundMs] = [Number(flags.calls), 700];

const Order = z.object({
  email: z.string().trim().toLowerCase(),
  version: z.number().default(0),
  at: z.coerce.date(),
  items: z.array(z.object({ sku: z.string(), name: z.string(), count: z.number() })),
});
const order = {
  email: "ada@example.org",
  version: 0,
  at: new Date(0),
  items: Array.from({ length: Number(flags.items) }, (_, at) => ({
    sku: `sku-${10_000 + at}`,
    name: "A pencil with an eraser, yellow",
    count: at,
  })),
};

type Store = own.TypedStore<z.infer<typeof Order>>;
const operations = {
  get: (store: Store, key: string) => store.get(key),
  update: (store: Store, key: string) =>
    store.update(key, (old) => old && { ...old, version: old.version + 1 }),
};

/** Microseconds for each call. */
async function timeOf(call: (key: string) => Promise<unknown>): Promise<number> {
  const start = performance.now();
  let done = 0;
  const loops = Array.from({ length: calls }, async (_, loop) => {
    for (; performance.now() - start < roundMs; done++) await call(`${loop}`);
  });
  await Promise.all(loops);
  return (1_000 * (performance.now() - start)) / done;
}

const cluster = await BenchCluster.start(3);
const endpoints = cluster.nodes.map(({ httpPort }) => `127.0.0.1:${httpPort}`);
const stores = [own, other].map(({ connect, json }) => connect(endpoints).typed(json(Order)));
const kv = own.connect(endpoints);
for (const [kind, value] of Object.entries({ known: order, hidden: { ...order, coupon: "A" } })) {
  await Promise.all(Array.from({ length: calls }, (_, loop) => kv.put(`${loop}`, value)));
  for (const [name, operation] of Object.entries(operations)) {
    const times = stores.map((): number[] => []);
    for (let round = 0; round <= Number(flags.rounds); round++) {
      for (const [at, store] of stores.entries())
        times[at]?.push(await timeOf((key) => operation(store, key)));
    }
    // The first round warms up.
    const [ownUs = 0, otherUs = 0] = times.map((all) => summarize(all.slice(1)).median);
    const compared = `${ownUs.toFixed(1)} us, other ${otherUs.toFixed(1)} us, ratio ${(ownUs / otherUs).toFixed(2)}`;
    console.log(`${name}, ${JSON.stringify(value).length} bytes, ${kind}: ${compared}`);
  }
}
cluster.end();
process.exit(0);
