/**
 * 64 callers of one client. Each one puts numbers into a key of its own and reads them back, so their calls share
 * requests. The program prints how often this was right, and ends when its standard input ends.
 */

import { connect } from "../../client/client.ts";
import { loadTimeoutMs } from "../faults/form.ts";

const callers = 64;
const tellEvery = 10 * callers;

const [endpoints = "", prefix = ""] = process.argv.slice(2);
const routes = new Set<string>();
const kv = connect(endpoints, {
  timeout: loadTimeoutMs,
  onRequest: ({ route }) => routes.add(route),
});
const over = new AbortController();
process.stdin.on("end", () => over.abort()).resume();
let cycles = 0;

async function call(key: string): Promise<void> {
  for (let nth = 0; !over.signal.aborted; nth++) {
    const { revision } = await kv.put(key, `${key} ${nth}`);
    const entry = await kv.get(key);
    const found = `${entry?.text()} at ${entry?.revision}`;
    const expected = `${key} ${nth} at ${revision}`;
    if (found !== expected) throw new Error(`found ${found}, expected ${expected}`);
    if (++cycles % tellEvery === 0) console.log(cycles);
  }
}

await Promise.all(Array.from({ length: callers }, (_, at) => call(`${prefix}${at}`)));
console.log(routes.has("/v1/batch") && routes.has("/v1/batch/read") ? "done" : "no batches");
