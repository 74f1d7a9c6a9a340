/** A store whose time, and that of `Date.now`, passes only when the test says so. */

import type { Client } from "../../../client/client.ts";
import { dateOf } from "../../../server/state/commands/dates.ts";
import type { TestStore } from "../../server/test-store.ts";
import { withStore } from "../store.ts";

/** Lets time pass. Overdue keys stay, as in a cluster that has not swept them yet. */
export type PassTime = (ms: number) => Promise<void>;

export const withSteppedTime = (
  run: (kv: Client, pass: PassTime, store: TestStore) => Promise<void>,
): Promise<void> =>
  withStore(async (kv, store) => {
    const now = Date.now.bind(Date);
    store.timeMs = 1_800_000_000_000;
    Date.now = () => store.timeMs;
    const pass: PassTime = async (ms) => {
      store.timeMs += ms;
      // The store takes its time from its last write.
      await kv.delete("none");
    };
    try {
      await run(kv, pass, store);
    } finally {
      Date.now = now;
    }
  });

/** The time until the deadline of each key with `prefix`, whether that is a date or a time to live. */
export const livesMsIn = ({ rows, timeMs }: TestStore, prefix = ""): number[] =>
  [...rows.values()]
    .filter(({ key }) => key.startsWith(prefix))
    .map(({ expiresMs = Infinity }) => (dateOf(expiresMs) ?? expiresMs) - timeMs);
