/** The seats of a show. A hold ends by itself, unless its seat is bought in time. */

import { object, Refusal, serve } from "kv/service";
import { z } from "zod";

export type Seat = { user: string; isSold: boolean };
const name = z.string().min(1).max(64);

export const show = object(
  "show",
  { sold: 0 },
  {
    hold({ rows, alarms }, seat: string, user: string, ms: number = 600_000) {
      if (rows.get(seat)) throw new Refusal(`${seat} is taken`, { code: "taken", data: { seat } });
      rows.set(seat, { user, isSold: false });
      return { until: alarms.set(seat, { delay: ms }, "release", seat) };
    },
    buy({ state, rows, alarms }, seat: string, user: string) {
      const held = rows.get<Seat>(seat);
      if (held?.user !== user || held.isSold) {
        throw new Refusal(`${user} does not hold ${seat}`, { code: "not_held" });
      }
      rows.set(seat, { user, isSold: true });
      alarms.delete(seat);
      state.sold++;
    },
    release({ rows, alarms }, seat: string) {
      if (!rows.get<Seat>(seat)?.isSold) rows.delete(seat);
      alarms.delete(seat);
    },
    seats: ({ rows }, after?: string) => rows.list<Seat>({ limit: 1_000, after }),
  },
  { args: { hold: [name, name, z.int().min(1).optional()], buy: [name, name], release: [name] } },
);

if (import.meta.main) await serve([show]);
