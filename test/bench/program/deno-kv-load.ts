/** Sets and gets through Deno's own client. Arguments: the URL, seconds for each kind, and calls at a time. */

import { openDenoKv } from "../../server/domains/deno/e2e/open.ts";

const [url = "", seconds = "4", calls = "64"] = process.argv.slice(2);
const kv = await openDenoKv(url);
const keys = 1_000;

async function perSecond(call: (key: number) => Promise<unknown>, forMs: number): Promise<number> {
  const startMs = performance.now();
  let count = 0;
  const caller = async (): Promise<void> => {
    while (performance.now() - startMs < forMs) await call(count++ % keys);
  };
  await Promise.all(Array.from({ length: Number(calls) }, caller));
  return (1_000 * count) / (performance.now() - startMs);
}

const set = (key: number): Promise<unknown> => kv.set(["bench", key], "a value of some length");
const get = (key: number): Promise<unknown> => kv.get(["bench", key]);
const ms = 1_000 * Number(seconds);
await perSecond(set, ms / 4);
const sets = await perSecond(set, ms);
const gets = await perSecond(get, ms);
console.log(JSON.stringify({ sets, gets }));
process.exit(0);
