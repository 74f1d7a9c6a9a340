/** The payments between the accounts of `program.ts`. Each has another amount, which identifies its message, alarm and job. */

import * as assert from "uvu/assert";
import type { Client } from "../../../client/client.ts";
import { callsPrefix, placeOfRecordKey, storedCallIn } from "../../../client/objects/call-rows.ts";
import { deliverOutgoing } from "../../../client/objects/delivery.ts";
import { keysOf, settleMs, type Payment } from "../bank-copies.ts";
import { until } from "../wait.ts";
import { accountWith } from "./program.ts";
import type { Tenant } from "./scene.ts";
import { finishJobs, inParallel } from "./stock.ts";

type Access = Pick<Tenant, "kv" | "mail">;

const prefix = callsPrefix("account");
const deliverySteps = 6;
const ids = Array.from({ length: 2 * deliverySteps }, (_, at) => `${at}`);

const callPay = ({ kv, mail }: Access, { from, to, cents }: Payment): Promise<number> =>
  kv.remote(accountWith(mail), from, { idempotencyKey: `pay-${cents}` }).pay(to, cents);

export class Payments {
  readonly #all: Payment[] = [];
  readonly #results = new Map<Payment, number>();

  /** One payment from each account. */
  #nextCycle(): Payment[] {
    const cycle = ids.map((from, at) => ({
      from,
      to: `${(at + 7) % ids.length}`,
      cents: this.#all.length + at + 1,
    }));
    this.#all.push(...cycle);
    return cycle;
  }

  async callService(access: Access): Promise<void> {
    await inParallel(this.#nextCycle(), async (payment) =>
      this.#results.set(payment, await callPay(access, payment)),
    );
  }

  /** A script runs no alarms and no messages, so they stay in flight while no service runs. */
  async runInScript({ kv, mail }: Access): Promise<void> {
    await inParallel(this.#nextCycle(), ({ from, to, cents }) =>
      kv.object(accountWith(mail), from).pay(to, cents),
    );
  }

  async retryCalls(access: Access): Promise<void> {
    await inParallel(this.#results, async ([payment, result]) =>
      assert.is(await callPay(access, payment), result),
    );
  }

  /** Waits until no call is pending, and compares each account. */
  async assertIn({ kv, mail }: Access): Promise<void> {
    // A message may move to a shard that was counted already, but only while its record is at the sender.
    for (const indexName of ["due.send", "due.call"])
      await until(
        `${indexName} is empty`,
        settleMs,
        async () => (await kv.count({ prefix: prefix + indexName })) === 0,
      );
    await inParallel(ids, async (id) => {
      const sent = this.#all.filter(({ from }) => from === id).map(({ cents }) => cents);
      const received = this.#all.filter(({ to }) => to === id).map(({ cents }) => cents);
      assert.equal(await kv.object(accountWith(mail), id).read(), {
        cents: sumOf(received) - sumOf(sent),
        events: [
          ...sent.map((cents) => `alarm ${cents}`),
          ...received.map((cents) => `message ${cents}`),
        ].toSorted(),
      });
    });
    assert.equal(await leftoversIn(kv), []);
  }

  async assertOneJobEach({ kv, mail }: Access): Promise<void> {
    const expected = this.#all.map(({ cents }) => `${cents}`);
    assert.equal((await finishJobs(kv, mail)).toSorted(), expected.toSorted());
  }
}

const sumOf = (numbers: readonly number[]): number => numbers.reduce((a, b) => a + b, 0);

/** The records and receipts that would stay forever. */
async function leftoversIn(kv: Client): Promise<string[]> {
  return (await Array.fromAsync(kv.list({ prefix: "" })))
    .filter(({ ttlMs }) => ttlMs === undefined)
    .map(({ key }) => key)
    .filter((key) => key.startsWith(prefix) || key.includes("/receipt/"));
}

/** Begins to deliver each outgoing call. The id of the sender chooses the step before which the deliverer dies. */
export async function deliverHalfway({ kv, mail }: Access): Promise<void> {
  const death = new Error("the deliverer dies");
  await inParallel(await keysOf(kv, prefix), async (key) => {
    const place = placeOfRecordKey(key);
    if (place?.type !== "outgoing") return;
    // One transaction reads the record before step 1.
    let transactionsLeft = 1 + (Number(place.id) % deliverySteps);
    const txn = () => {
      if (transactionsLeft-- === 0) throw death;
      return kv.txn();
    };
    await deliverOutgoing({ txn }, accountWith(mail), place).catch((error: unknown) => {
      if (error !== death) throw error;
    });
  });
}

/** The kinds of pending calls in a backup. An outgoing call is described with the state of its delivery. */
export function callsInFlight(rows: ReadonlyMap<string, string>): string[] {
  const found = [...rows].flatMap(([key, value]) => {
    const place = placeOfRecordKey(key);
    if (place?.type !== "outgoing") return place?.type ?? [];
    const { to = {}, isDelivered } = storedCallIn(value) ?? {};
    const receipt = [...rows].find(([other]) => other.endsWith(`/receipt/${place.name}`));
    return `${isDelivered ? "delivered" : "outgoing"} ${"queue" in to ? "job" : "message"}, receipt ${receipt?.[1] ?? "absent"}`;
  });
  return [...new Set(found)].toSorted();
}
