/** `transact` shows no anomaly while leaders are killed. Each check fails if a relay removes the conditions that prevent its anomaly. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { json, KvError, type Client } from "../../client/client.ts";
import { simulate, type Lab } from "../../lab/simulate.ts";
import { relayedClient } from "./relayed-client.ts";

/** Sets the data up, and returns one call of a client. `anomalies` gets a line for each wrong state that a function sees. */
type Load = (lab: Lab, anomalies: string[]) => Promise<(kv: Client) => Promise<unknown>>;

const below = (lab: Lab, end: number): number => Math.floor(lab.random() * end);
const numbersOf = (kv: Client) => kv.typed(json<number>(), "n/");
const accounts = ["0", "1", "2", "3"];

const transfers: Load = async (lab, anomalies) => {
  for (const key of accounts) await numbersOf(lab.kv).put(key, 100);
  return (kv) => {
    const n = numbersOf(kv);
    const [from, isAudit] = [below(lab, 4), lab.random() < 0.4];
    const to = (from + 1 + below(lab, 3)) % 4;
    return kv.transact(async (tx) => {
      const balances: number[] = [];
      for (const key of isAudit ? accounts : [`${from}`, `${to}`])
        balances.push((await tx.get(n, key)) ?? NaN);
      const sum = balances.reduce((a, b) => a + b);
      if (isAudit) return sum === 400 || anomalies.push(`the sum is ${sum}`);
      tx.put(n, `${from}`, (balances[0] ?? NaN) - 7);
      return tx.put(n, `${to}`, (balances[1] ?? NaN) + 7);
    });
  };
};

/** One of two doctors must be on call. Each writes only its own key. */
const writeSkew: Load = async (lab, anomalies) => {
  for (const key of ["0", "1"]) await numbersOf(lab.kv).put(key, 1);
  return (kv) => {
    const [n, own] = [numbersOf(kv), below(lab, 2)];
    return kv.transact(async (tx) => {
      const onCall = await Promise.all([tx.get(n, "0"), tx.get(n, "1")]);
      if (!onCall.includes(1)) anomalies.push("no doctor is on call");
      tx.put(n, `${own}`, onCall.includes(0) ? 1 : 0);
    });
  };
};

/** A room has at most two bookings. Each booking has a new key. */
const phantoms =
  (isIndexed: boolean): Load =>
  async (lab, anomalies) => {
    const bookingsOf = (kv: Client) => kv.typed(json<{ room: string }>(), "b/");
    await bookingsOf(lab.kv).index(["room"]).create();
    return (kv) => {
      const [bookings, id] = [bookingsOf(kv), String(lab.random())];
      return kv.transact(async (tx) => {
        const found = await (isIndexed
          ? tx.list(bookings.index(["room"]), { equals: ["a"] })
          : tx.list(bookings));
        if (found.length > 2) anomalies.push(`${found.length} bookings`);
        if (found.length < 2) tx.put(bookings, id, { room: "a" });
        else tx.delete(bookings, found[0]?.key ?? "");
      });
    };
  };

/** A client whose transactions lose their conditions. */
const unguarded = (lab: Lab): Client =>
  relayedClient(lab, (request, send) => {
    if (request.path === "/v1/txn") {
      const body = JSON.stringify({ ...(JSON.parse(String(request.body)) as object), if: [] });
      Object.assign(request, { body });
    }
    return send();
  }).kv;

async function anomaliesOf(lab: Lab, load: Load, clientOf: (caller: number) => Client) {
  const anomalies: string[] = [];
  const call = await load(lab, anomalies);
  const [callers, callsEach] = [6, 12];
  let [ended, committed] = [0, 0];
  await lab.times(callers, async (caller) => {
    const kv = clientOf(caller);
    for (let nth = 0; nth < callsEach; nth++) {
      await call(kv).then(
        () => committed++,
        (error: unknown) => assert.ok(KvError.is(error), String(error)),
      );
      if (++ended % 25 !== 0) continue;
      const { leader } = lab;
      leader.kill();
      await lab.sleep("1s");
      leader.start();
    }
  });
  assert.ok(committed > (callers * callsEach) / 2, `only ${committed} calls have succeeded`);
  return anomalies;
}

const loads = {
  transfers,
  "write skew": writeSkew,
  "phantoms in a store": phantoms(false),
  "phantoms in an index": phantoms(true),
};

for (const [name, load] of Object.entries(loads)) {
  test(`${name}: no anomaly under killed leaders`, () =>
    simulate({ seeds: 2 }, async (lab) => {
      const clientOf = (caller: number) => (caller < 3 ? lab.kv : relayedClient(lab).kv);
      assert.equal(await anomaliesOf(lab, load, clientOf), []);
    }));

  test(`${name}: the check fails without the conditions`, () =>
    simulate({ seeds: 1 }, async (lab) => {
      assert.not.equal(await anomaliesOf(lab, load, () => unguarded(lab)), []);
    }));
}

test.run();
