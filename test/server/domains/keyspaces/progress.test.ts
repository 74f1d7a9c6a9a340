/** A command that watches moves never waits without a word, and ends if nothing can go on. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { untilMoved } from "../../../../server/domains/keyspaces/progress.ts";
import type { Failure } from "../../../../server/store/failure.ts";

const move = (keyspace: string, obstacle: string | null = null) => ({
  ...{ keyspace, shard: 0, from: [1], to: [2], obstacle },
});

/** `answerAt` gets the simulated time in seconds. */
async function watched(answerAt: (seconds: number) => readonly object[] | Failure) {
  const lines: string[] = [];
  let seconds = 0;
  const store = {
    async send() {
      const moves = answerAt(seconds);
      const bytes = new TextEncoder().encode(JSON.stringify({ moves }));
      return "ok" in moves
        ? moves
        : { ok: true as const, status: 200, headers: new Headers(), bytes };
    },
    signalAfter(ms: number) {
      const over = new AbortController();
      seconds += ms / 1_000;
      queueMicrotask(() => over.abort());
      return over.signal;
    },
  };
  const failure = await untilMoved(store, {
    selects: ({ keyspace }) => keyspace !== "other",
    signal: undefined,
    tell: (line) => void lines.push(`${seconds} s: ${line}`),
  });
  return { lines, seconds, detail: failure?.detail ?? null };
}

test("a slow move is reported every ten seconds, until it has ended", async () => {
  const { lines, detail } = await watched((seconds) => [
    ...[move("other"), ...(seconds < 1 ? [move("a")] : []), ...(seconds < 15 ? [move("b")] : [])],
  ]);
  assert.is(detail, null);
  assert.equal(lines, [
    "0 s: 0 of 2 moved; waiting for keyspaces a, b",
    "1 s: 1 of 2 moved; waiting for keyspace b",
    "11 s: 1 of 2 moved; waiting for keyspace b",
  ]);
});

test("the command ends ten seconds after the last move that can go on", async () => {
  const stuck = move("a", "node 2 is down");
  const { seconds, detail } = await watched((now) => (now < 30 ? [stuck, move("b")] : [stuck]));
  assert.is(Math.round(seconds), 40);
  assert.match(detail ?? "", /^keyspace a must wait, because node 2 is down; the moves continue/);
});

test("a short outage is waited for, and a refusal is not", async () => {
  const failure = (code: Failure["code"]): Failure => ({ ok: false, code, detail: code });
  assert.is((await watched((seconds) => (seconds < 5 ? failure("unreachable") : []))).detail, null);
  assert.match(
    (await watched(() => failure("unreachable"))).detail ?? "",
    /^unreachable; the moves/,
  );
  assert.is((await watched(() => failure("unauthorized"))).seconds, 0);
});

test.run();
