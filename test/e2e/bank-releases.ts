/** Two releases of `examples/transfers.ts`, both with an endless method. As a program, it serves the release in `BANK_RELEASE`. */

import { object, serve } from "kv/service";
import { z } from "zod";
import { account } from "../../examples/transfers.ts";

const amount = z.int().positive();
const optionalMemo = z.string().optional();
const timeout = "2s";

/** Takes the money of the account, and never returns. */
function audit({ state }: { state: { cents: number } }): void {
  for (;;) state.cents = 0;
}

const oldAccount = object(
  "account",
  { ...account.initial, book: { owner: "" } },
  {
    ...account.methods,
    audit,
    auditLater: ({ alarms }, name: string) => alarms.set(name, { delay: 0 }, "audit"),
  },
  { args: { deposit: [amount], transfer: [z.string(), amount] }, timeout },
);

/** The message between accounts has an optional memo, which the receiver keeps in a nested field. */
export const newAccount = object(
  "account",
  { ...account.initial, book: { owner: "", memos: [] as string[] } },
  {
    ...oldAccount.methods,
    deposit({ state }, cents: number, memo?: string): number {
      if (memo !== undefined) state.book.memos.push(memo);
      return (state.cents += cents);
    },
    transfer(context, to: string, cents: number, memo?: string): number {
      if (memo === undefined) return account.methods.transfer(context, to, cents);
      context.send(newAccount, to).deposit(cents, memo);
      return (context.state.cents -= cents);
    },
  },
  {
    args: { deposit: [amount, optionalMemo], transfer: [z.string(), amount, optionalMemo] },
    timeout,
  },
);

if (import.meta.main) {
  const release = process.env["BANK_RELEASE"] === "new" ? newAccount : oldAccount;
  const service = await serve([release], { keyspace: "bank" });
  process.once("SIGTERM", () => void service.stop());
}
