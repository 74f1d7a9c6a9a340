/** A service with accounts. The variables `BANK_KEYSPACE` and `BANK_QUEUE` say where its data is. */

import { object, serve } from "kv/service";

export const accountWith = (queue: string) =>
  object(
    "account",
    { cents: 0, events: [] as string[] },
    {
      /** Sends a message, sets an alarm and adds a job. */
      pay({ state, send, alarms, addJob }, to: string, cents: number): number {
        send("account", to)["receive"]?.(cents);
        alarms.set(`${cents}`, { delay: "1s" }, "remind", cents);
        addJob(queue, cents);
        return (state.cents -= cents);
      },
      receive({ state }, cents: number): void {
        state.cents += cents;
        state.events.push(`message ${cents}`);
      },
      remind: ({ state }, cents: number) => void state.events.push(`alarm ${cents}`),
      read: ({ state }) => ({ cents: state.cents, events: state.events.toSorted() }),
    },
    { sendsTo: [queue] },
  );

if (import.meta.main) {
  const { BANK_KEYSPACE: keyspace = "", BANK_QUEUE: queue = "" } = process.env;
  const service = await serve([accountWith(queue)], { keyspace });
  process.once("SIGTERM", () => void service.stop().then(() => process.exit()));
}
