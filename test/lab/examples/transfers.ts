/** The story of `examples/transfers.ts`: no money appears or vanishes. */

import type { Lab } from "kv/testing";
import { account } from "../../../examples/transfers.ts";
import { isRefusal, drawnFrom, underFaults, untilNoCallIsPending, type Saw } from "./faults.ts";

const ids = ["ada", "bob", "cy", "dee"];
const firstCents = 1_000;

interface Transfer {
  readonly from: string;
  readonly to: string;
  readonly cents: number;
}

export async function transfersStory(lab: Lab, saw: Saw): Promise<void> {
  await Promise.all(ids.map((id) => lab.get(account, id).deposit(firstCents)));
  const [answered, unknown]: [Transfer[], Transfer[]] = [[], []];

  async function transfer(from: string): Promise<void> {
    await lab.sleep(15 * lab.random());
    const made = { from, to: drawnFrom(lab, ids), cents: 1 + Math.floor(600 * lab.random()) };
    const sender =
      lab.random() < 0.5 ? lab.get(account, from) : lab.kv.remote<typeof account>("account", from);
    try {
      await sender.transfer(made.to, made.cents);
      answered.push(made);
    } catch (error) {
      if (!isRefusal(error, saw)) unknown.push(made);
    }
  }

  await underFaults(lab, saw, () => {
    const from = drawnFrom(lab, ids);
    const calls = lab.times(4, (at) => transfer(at < 2 ? from : drawnFrom(lab, ids)));
    return { key: `account/${from}`, withinMs: 40, calls };
  });
  const balances = await finalBalances(lab);
  checkBalances(balances, answered, unknown);
  for (const { from, to } of answered) {
    const isFar =
      lab.shards.length > 0 && lab.shardOf(`account/${from}`) !== lab.shardOf(`account/${to}`);
    saw(isFar ? "deliveries to another shard" : "deliveries within a shard");
  }
}

/** Reads twice, because a call without an answer may still take effect between the reads of two accounts. */
async function finalBalances(lab: Lab): Promise<number[]> {
  for (let before = ""; ;) {
    await untilNoCallIsPending(lab, "account");
    const balances = await Promise.all(ids.map((id) => lab.get(account, id).balance()));
    if (String(balances) === before) return balances;
    before = String(balances);
  }
}

const after = (balances: readonly number[], { from, to, cents }: Transfer): number[] =>
  balances.map((own, at) => own + (ids[at] === to ? cents : 0) - (ids[at] === from ? cents : 0));

/** Each answered transfer has counted once, and each other one at most once. */
function checkBalances(balances: number[], answered: Transfer[], unknown: Transfer[]): void {
  const surplus = balances.reduce((sum, cents) => sum + cents - firstCents, 0);
  if (surplus > 0) throw new Error(`${surplus} cents have appeared`);
  if (surplus < 0) throw new Error(`${-surplus} cents have vanished`);
  const sure = answered.reduce(
    after,
    ids.map(() => firstCents),
  );
  let possible = [sure];
  for (const made of unknown) possible = possible.flatMap((each) => [each, after(each, made)]);
  if (Math.min(...balances) >= 0 && possible.map(String).includes(String(balances))) return;
  const open = JSON.stringify(unknown);
  throw new Error(`the balances are ${String(balances)}, not ${String(sure)}; unknown: ${open}`);
}
