/** Money leaves one account in the same commit as the message that brings it to the other one, also on another shard. */

import { object, Refusal, serve } from "kv/service";
import { z } from "zod";

const amount = z.int().positive();

export const account = object(
  "account",
  { cents: 0 },
  {
    deposit: ({ state }, cents: number) => (state.cents += cents),
    transfer({ state, send }, to: string, cents: number): number {
      if (cents > state.cents) {
        throw new Refusal("not enough money", { code: "too_little", data: { cents: state.cents } });
      }
      send(account, to).deposit(cents);
      return (state.cents -= cents);
    },
    balance: ({ state }) => state.cents,
  },
  { args: { deposit: [amount], transfer: [z.string(), amount] } },
);

if (import.meta.main) await serve([account]);
