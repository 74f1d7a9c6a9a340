/** A store whose time, and that of `Date.now`, passes only when the test says so. */

import type { Client } from "../../../client/client.ts";
import type { MapStore } from "../../server/map-store.ts";
import { withStore } from "../store.ts";

/** Lets time pass. Keys whose time is over stay, as in a cluster that has not deleted them yet. */
export type PassTime = (ms: number) => Promise<void>;

export const withSteppedTime = (
  run: (kv: Client, pass: PassTime, store: MapStore) => Promise<void>,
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
