/** A client of a server in this process, whose keys are in a map. */

import { connect, type Client, type ConnectOptions } from "../../client/client.ts";
import { systemClock } from "../../node/process/system.ts";
import type { MapStore } from "../server/map-store.ts";
import { serveRows } from "../server/raw-http.ts";

export async function withStore(
  run: (kv: Client, store: MapStore, address: string) => Promise<void>,
  options: ConnectOptions = {},
): Promise<void> {
  const { store, listener, port } = await serveRows();
  store.beginWatches(systemClock);
  const address = `127.0.0.1:${port}`;
  const kv = connect(address, options);
  try {
    await run(kv, store, address);
  } finally {
    kv.close();
    await listener.close(0);
  }
}

export async function allOf<T>(listing: AsyncIterable<T>): Promise<T[]> {
  const items: T[] = [];
  for await (const item of listing) items.push(item);
  return items;
}

/** Runs a test on two new stores: without an edition, and with the edition. */
export const withEachEdition: typeof withStore = async (run, options) => {
  for (const edition of [undefined, 2027]) await withStore(run, { ...options, edition });
};
