/**
 * 16 writers add to one counter, and a watch follows it, until standard input ends. Then one line of JSON says what has
 * happened. The argument is the URL of the database.
 */

import { openDenoKv } from "./open.ts";

const writers = 16;
const kv = await openDenoKv(process.argv[2] ?? "");
const errors: string[] = [];
const state = { acknowledged: 0, slowestMs: 0, watched: 0n, isOver: false };
process.stdin.on("end", () => (state.isOver = true)).resume();

const numberIn = (value: unknown): bigint => (value as { value: bigint } | null)?.value ?? 0n;

async function write(): Promise<void> {
  while (!state.isOver) {
    const startMs = performance.now();
    try {
      await kv.atomic().sum(["counter"], 1n).commit();
      state.acknowledged++;
      if (state.acknowledged === 1) console.log("started");
    } catch (error) {
      errors.push(String(error));
    }
    state.slowestMs = Math.max(state.slowestMs, performance.now() - startMs);
  }
}

const changes = kv.watch([["counter"]]).getReader();
const following = (async () => {
  for (;;) {
    const { value, done } = await changes.read();
    if (done) return;
    state.watched = numberIn(value[0].value);
  }
})();

await Promise.all(Array.from({ length: writers }, write));
const value = numberIn((await kv.get(["counter"])).value);
const endMs = performance.now() + 10_000;
while (state.watched !== value && performance.now() < endMs) {
  await new Promise((resolve) => setTimeout(resolve, 20));
}
await changes.cancel();
await following;
const { acknowledged, watched, slowestMs } = state;
const result = { acknowledged, value: Number(value), watched: Number(watched), errors };
console.log(JSON.stringify({ ...result, slowestMs: Math.round(slowestMs) }));
process.exit(0);
