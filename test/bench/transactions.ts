/**
 * `npm run bench -- transactions`: transfers among 10,000 accounts by one program on Node.js, with `transact` on three nodes of kv,
 * and with `SERIALIZABLE` on one PostgreSQL that syncs every commit. Both read two balances, decide in the program, and write both.
 * A second table has the time of single calls of kv, with `--accounts` keys and with ten times as many.
 *
 *     mkdir /tmp/clients && npm install --prefix /tmp/clients pg
 *     npm run bench -- transactions --packages /tmp/clients --postgres /usr/lib/postgresql/15/bin
 */

import { cpus } from "node:os";
import { parseArgs } from "node:util";
import { connect, json } from "../../client/client.ts";
import { kvExecutable } from "./cluster.ts";
import { startThreeNodes } from "./deployed/deployment.ts";
import { printColumns } from "./program/columns.ts";
import { startPostgres } from "./program/postgres.ts";
import { directoryOfOthers } from "./program/processes.ts";
import { summarize } from "./table.ts";
import {
  below,
  connectPostgres,
  createAccounts,
  transferOfKv,
  transferOfPostgres,
  type PgClient,
} from "./transfers.ts";

const { values: flags } = parseArgs({
  options: {
    /** The directory whose `node_modules` has `pg`. */
    packages: { type: "string", default: process.cwd() },
    /** The directory with `initdb` and `pg_ctl`. Default: the PATH. */
    postgres: { type: "string", default: "" },
    accounts: { type: "string", default: "10000" },
    rounds: { type: "string", default: "3" },
    seconds: { type: "string", default: "2" },
    /** The seconds of a round that does not count, in which the runtime of the nodes compiles their code. */
    "warm-up": { type: "string", default: "20" },
  },
});
const accountCount = Number(flags.accounts);
const inFlightMax = 64;

type Call = (caller: number) => Promise<unknown>;

async function rateOf(call: Call, inFlight: number, seconds: number): Promise<number> {
  let done = 0;
  const beganMs = performance.now();
  const caller = async (_: unknown, at: number): Promise<void> => {
    for (; performance.now() - beganMs < 1_000 * seconds; done++) await call(at);
  };
  await Promise.all(Array.from({ length: inFlight }, caller));
  return (1_000 * done) / (performance.now() - beganMs);
}

/** The calls take turns. Returns the median rate of each. */
async function measure(calls: readonly Call[], inFlight: number, seconds = Number(flags.seconds)) {
  const results = calls.map((call) => ({ call, rates: [] as number[] }));
  for (let round = 0; round < Number(flags.rounds); round++) {
    for (const { call, rates } of round % 2 === 0 ? results : results.toReversed())
      rates.push(await rateOf(call, inFlight, seconds));
  }
  return results.map(({ rates }) => summarize(rates).median);
}

// ------------------------------------------------------------------ kv

const { nodes } = await startThreeNodes({ executable: kvExecutable });
const kv = connect(nodes.map(({ httpPort }) => `127.0.0.1:${httpPort}`));

/** Fills the stores of one size, and returns the calls on them. */
async function callsOf(count: number) {
  const accounts = kv.typed(json<{ cents: number }>(), `${count}/account/`);
  const users = kv.typed(json<{ email: string }>(), `${count}/user/`);
  const posts = kv.typed(json<{ tags: string[] }>(), `${count}/post/`);
  const byTag = posts.index(["tags[]"]);
  await Promise.all([users.index(["email"], { unique: true }).create(), byTag.create()]);
  for (let first = 0; first < count; first += 500) {
    const keys = Array.from({ length: Math.min(500, count - first) }, (_, at) => `${first + at}`);
    await Promise.all(
      keys.flatMap((key) => [
        accounts.put(key, { cents: 1e6 }),
        users.put(key, { email: key }),
        posts.put(key, { tags: [`${below(50)}`] }),
      ]),
    );
  }
  return {
    transfer: () => transferOfKv(kv, accounts, count),
    "put without an index": () => accounts.put(`${below(count)}`, { cents: 1e6 }),
    "unique put": () => users.put(`${below(count)}`, { email: `${Math.random()}` }),
    "page of 20 tags": () => byTag.list({ equals: [`${below(50)}`], limit: 20 }).toArray(),
    "list of 1,000 keys and a put": () =>
      kv.transact(async (tx) => {
        tx.put(accounts, "0", { cents: 1e6 + (await tx.list(users, { limit: 1_000 })).length });
      }),
  };
}

// ------------------------------------------------------------------ PostgreSQL

const postgres = await startPostgres(flags.postgres, directoryOfOthers());
const target = { ...postgres, packages: flags.packages };
const connections = await Promise.all(
  Array.from({ length: inFlightMax }, () => connectPostgres(target)),
);
await createAccounts(connections[0] as PgClient, accountCount);
const postgresTransfer: Call = (caller) =>
  transferOfPostgres(connections[caller] as PgClient, accountCount);

// ------------------------------------------------------------------ the tables

const whole = (value: number): string => Math.round(value).toLocaleString("en-US");
const small = await callsOf(accountCount);
const transfers = [() => small.transfer(), postgresTransfer];
await rateOf(() => small.transfer(), inFlightMax, Number(flags["warm-up"]));
await rateOf(postgresTransfer, inFlightMax, 2);
const rates = [["in flight", "kv, transfers/s", "PostgreSQL", "kv ÷ PostgreSQL"]];
for (const inFlight of [1, inFlightMax]) {
  const [own = 0, other = 0] = await measure(transfers, inFlight);
  rates.push([`${inFlight}`, whole(own), whole(other), (own / other).toFixed(2)]);
}
console.log(`${cpus().length} × ${cpus()[0]?.model ?? "unknown"}\n${postgres.version}\n`);
printColumns(rates);

const large = await callsOf(10 * accountCount);
const times = [["µs of a call", `${accountCount} keys`, `${10 * accountCount} keys`, "ratio"]];
for (const name of Object.keys(small) as (keyof typeof small)[]) {
  const [a = 0, b = 0] = await measure([() => small[name](), () => large[name]()], 1, 0.7);
  times.push([name, whole(1e6 / a), whole(1e6 / b), (a / b).toFixed(2)]);
}
console.log();
printColumns(times);
process.exit(0);
