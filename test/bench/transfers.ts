/** A transfer between two random accounts: read both balances, decide in the program, and write both. */

import type { Client, TypedStore } from "../../client/client.ts";
import { postgresUrl } from "./deployed/access.ts";
import type { Target } from "./deployed/library.ts";
import { load } from "./program/stores.ts";

export const below = (end: number): number => Math.floor(Math.random() * end);

function pairBelow(end: number): [number, number] {
  const from = below(end);
  return [from, (from + 1 + below(end - 1)) % end];
}

/** The keys of `accounts` are the numbers below `count`. */
export function transferOfKv(
  kv: Client,
  accounts: TypedStore<{ cents: number }>,
  count: number,
): Promise<void> {
  const [from = "", to = ""] = pairBelow(count).map(String);
  return kv.transact(async (tx) => {
    const [payer, payee] = await Promise.all([tx.get(accounts, from), tx.get(accounts, to)]);
    if (!payer || !payee || payer.cents < 5) throw new Error("too little");
    tx.put(accounts, from, { cents: payer.cents - 5 });
    tx.put(accounts, to, { cents: payee.cents + 5 });
  });
}

/** The parts of `pg` that are used here. */
export interface PgClient {
  connect(): Promise<void>;
  query(
    query: string | { name: string; text: string; values: unknown[] },
  ): Promise<{ rows: { id: number; cents: number }[] }>;
}

export async function connectPostgres({ packages, ports, access }: Target): Promise<PgClient> {
  const pg = load(packages, "pg") as { Client: new (url: string) => PgClient };
  const db = new pg.Client(postgresUrl(ports[0] ?? 0, access));
  await db.connect();
  return db;
}

export const createAccounts = (db: PgClient, count: number): Promise<unknown> =>
  db.query(`CREATE TABLE accounts (id int PRIMARY KEY, cents int);
    INSERT INTO accounts SELECT id, 1000000 FROM generate_series(0, ${count - 1}) id; ANALYZE`);

/** Four statements, one round trip each. */
export async function transferOfPostgres(db: PgClient, count: number): Promise<void> {
  const [from, to] = pairBelow(count);
  for (;;) {
    try {
      await db.query("BEGIN ISOLATION LEVEL SERIALIZABLE");
      const read = "SELECT id, cents FROM accounts WHERE id IN ($1, $2)";
      const { rows } = await db.query({ name: "read", text: read, values: [from, to] });
      const centsOf = (id: number): number => rows.find((row) => row.id === id)?.cents ?? 0;
      if (centsOf(from) < 5) throw new Error("too little");
      await db.query({
        name: "write",
        text: "UPDATE accounts SET cents = CASE id WHEN $1 THEN $3::int ELSE $4::int END WHERE id IN ($1, $2)",
        values: [from, to, centsOf(from) - 5, centsOf(to) + 5],
      });
      return void (await db.query("COMMIT"));
    } catch (error) {
      // Class 40 has conflicts and deadlocks.
      if ((error as { code?: string }).code?.startsWith("40") !== true) throw error;
      await db.query("ROLLBACK");
    }
  }
}
