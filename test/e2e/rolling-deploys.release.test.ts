/** Transfers between shards go on through a rolling deploy, its rollback, and a method that never returns. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import type { Client } from "../../client/client.ts";
import { failureLine } from "../node/service/scripted-objects.ts";
import {
  firstCents,
  ids,
  settleMs,
  startBank,
  surplusOf,
  underLoad,
  type Payment,
} from "./bank-copies.ts";
import { newAccount } from "./bank-releases.ts";
import type { Cluster } from "./cluster.ts";
import { Pace } from "./pace.ts";
import { scopedTest } from "./scope.ts";
import { until } from "./wait.ts";

const stuck = "stuck";

/** Makes payments, and records what the bank has acknowledged. */
class Customers {
  /** Whether payments have the argument that only the new release accepts. */
  writesMemos = false;
  readonly #kv: Client;
  readonly #balances = new Map(ids.map((id) => [id, firstCents]));
  readonly #memos: string[] = [];
  readonly #pace = new Pace({ fastMs: 0, slowMs: 3_000 });
  #unserved = new Set<string>();

  constructor(kv: Client) {
    this.#kv = kv;
  }

  async pay({ from, to, cents }: Payment): Promise<void> {
    const unserved = this.#unserved;
    const payer = this.#kv.remote(newAccount, from);
    if (this.writesMemos) {
      const memo = `${this.#memos.length}`;
      this.#memos.push(memo);
      await payer.transfer(to, cents, memo);
    } else await payer.transfer(to, cents);
    this.#balances.set(from, (this.#balances.get(from) ?? 0) - cents);
    this.#balances.set(to, (this.#balances.get(to) ?? 0) + cents);
    unserved.delete(from);
    await this.#pace.pause();
  }

  /** Waits until every account has made a payment that began after this call. */
  async allAreServed(phase: string): Promise<void> {
    this.#unserved = new Set(ids);
    await until(`all accounts are served ${phase}`, settleMs, () => {
      this.#pace.hurry();
      return this.#unserved.size === 0;
    });
  }

  /** Waits until each memo so far is stored exactly once. */
  async memosHaveArrived(): Promise<void> {
    const sent = this.#memos.toSorted();
    assert.ok(sent.length > 0);
    await until("all memos have arrived", 2 * settleMs, async () => {
      const stored: string[] = [];
      for await (const { state } of this.#kv.objects(newAccount).list())
        stored.push(...(state.book.memos ?? []));
      const lacking = sent.length - stored.length;
      if (lacking > 0) throw new Error(`${lacking} of ${sent.length} memos are missing`);
      assert.equal(stored.toSorted(), sent);
      return true;
    });
  }

  async assertBalances(): Promise<void> {
    for (const [id, cents] of this.#balances)
      assert.is(await this.#kv.remote(newAccount, id).balance(), cents, `the balance of ${id}`);
  }
}

async function deploy(cluster: Cluster, id: number, release: "old" | "new"): Promise<void> {
  const node = cluster.node(id);
  await node.stop();
  node.environment = { BANK_RELEASE: release };
  node.start();
  await cluster.whole();
}

async function failedCalls(kv: Client): Promise<string[]> {
  const calls: string[] = [];
  for await (const { id, name } of kv.objects("account").failed()) calls.push(`${id}: ${name}`);
  return calls.toSorted();
}

/** Runs the endless method as a call and as an alarm with this name, and waits until both have failed. */
async function auditFails(kv: Client, name: string): Promise<void> {
  const account = kv.remote(newAccount, stuck);
  await account.auditLater(name);
  assert.match(await failureLine(account.audit()), /^internal: account\.audit .* did not return/);
  await until("the endless alarm has failed", 2 * settleMs, async () => {
    return (await failedCalls(kv)).includes(`${stuck}: ${name}`);
  });
}

scopedTest("a deploy, its rollback and an endless method lose no payment", async (scope) => {
  const { cluster, kv } = await startBank(scope, "bank-releases.ts", 3);
  await kv.remote(newAccount, stuck).deposit(firstCents);
  const customers = new Customers(kv);
  async function replace(id: number, release: "old" | "new"): Promise<void> {
    await deploy(cluster, id, release);
    await customers.allAreServed(`after node ${id} got the ${release} release`);
  }

  async function deployAndRollBack(): Promise<void> {
    await customers.allAreServed("before the deploy");
    await replace(1, "new");
    customers.writesMemos = true;
    await customers.allAreServed("with memos");
    await auditFails(kv, "deploy");
    await customers.allAreServed("after the endless method of the deploy");
    await replace(2, "new");
    await replace(3, "new");

    await replace(1, "old");
    await auditFails(kv, "rollback");
    await customers.allAreServed("after the endless method of the rollback");
    await replace(2, "old");
    // No old node can run a message with a memo, so the last new node stays until these have run.
    customers.writesMemos = false;
    await customers.memosHaveArrived();
    await customers.allAreServed("without memos");
    await replace(3, "old");
  }
  await underLoad(kv, (payment) => customers.pay(payment), deployAndRollBack);

  const { cents, keys } = await surplusOf(kv);
  assert.equal(await failedCalls(kv), [`${stuck}: deploy`, `${stuck}: rollback`]);
  assert.equal([cents, keys.filter((key) => !key.includes(stuck))], [0, []]);
  await customers.assertBalances();
  await customers.memosHaveArrived();
  assert.is(await kv.remote(newAccount, stuck).balance(), firstCents);
});

test.run();
