/** A client of a server in this process, with a `TestStore`. */

import { connect, type Client, type ConnectOptions } from "../../client/client.ts";
import { TestStore } from "../server/test-store.ts";
import { serveRows } from "../server/raw-http.ts";

type StoreTest = (kv: Client, store: TestStore, address: string) => Promise<void>;

export async function withStore(
  run: StoreTest,
  options: ConnectOptions = {},
  store = new TestStore(),
): Promise<void> {
  const { listener, port } = await serveRows({}, store);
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
