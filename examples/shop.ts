/** A shopping cart: its total is in the state, and its lines are rows. A real shop would look up the prices itself. */

import { object, Refusal, serve } from "kv/service";

interface Line {
  readonly cents: number;
  readonly count: number;
}

export const cart = object(
  "cart",
  { cents: 0, isPaid: false },
  {
    add({ state, rows }, article: string, cents: number, count: number = 1) {
      if (state.isPaid) throw new Refusal("this cart is paid");
      const line = rows.get<Line>(article);
      if (line && line.cents !== cents) throw new Refusal(`${article} costs ${line.cents} cents`);
      rows.set(article, { cents, count: (line?.count ?? 0) + count });
      state.cents += cents * count;
      return state.cents;
    },
    remove({ state, rows }, article: string) {
      const line = rows.get<Line>(article);
      if (!line) throw new Refusal(`there is no ${article} in it`);
      rows.delete(article);
      return (state.cents -= line.cents * line.count);
    },
    pay({ state }, cents: number) {
      if (state.isPaid) return "paid already";
      if (cents !== state.cents) throw new Refusal(`it is ${state.cents} cents`);
      state.isPaid = true;
      return "paid";
    },
    show: ({ state, rows }) => ({ ...state, lines: rows.list<Line>() }),
  },
);

if (import.meta.main) await serve([cart]);
