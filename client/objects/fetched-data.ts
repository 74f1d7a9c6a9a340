/**
 * The data of an object for methods that run without a node. A method cannot wait, so it runs several times:
 *
 *   1. It asks for data that is not here. `get` or `list` notes that, and throws. `peek` only notes it.
 *   2. `fetchMissing` reads the data from the nodes.
 *   3. The method runs again, until it finds everything.
 *
 * The reads are at different moments. If the object has changed meanwhile, its revision differs from that of the first
 * read, so the transaction fails and the method runs on new data.
 */

import type { Entry } from "../values/entry.ts";
import type { ListOptions } from "../requests/options.ts";
import type { ShardLayout } from "../wire/shard-key.ts";
import type { ObjectData, RowRange, StoredRow } from "./object-data.ts";
import type { ObjectHost } from "./object-host.ts";
import { ObjectsInUse } from "./objects-in-use.ts";

interface RowSource {
  get(key: string): Promise<Entry | undefined>;
  list(options: ListOptions): AsyncIterable<Entry>;
}

/** The objects of a client. */
export const fetchedObjects = (
  kv: RowSource & ObjectHost["kv"] & { readonly layout: ShardLayout | null },
  warn: ObjectHost["warn"],
): ObjectsInUse =>
  new ObjectsInUse({
    kv,
    warn,
    data: () => new FetchedData(kv),
    layout: () => kv.layout,
    clock: { monotonicMs: () => performance.now() },
  });

/** Ends a method that cannot continue without the missing data. */
class Missing extends Error {
  override readonly name = "Missing";
}

export class FetchedData implements ObjectData {
  readonly #source: RowSource;
  readonly #nowMs: () => number;
  readonly #rows = new Map<string, StoredRow | null>();
  /** By range, as JSON. */
  readonly #lists = new Map<string, readonly StoredRow[]>();
  #missing: (() => Promise<void>) | null = null;
  readonly #peeked = new Set<string>();
  #reads = 0;

  /** A node passes the time of day of its cluster as `nowMs`. */
  constructor(source: RowSource, nowMs = (): number => Date.now()) {
    this.#nowMs = nowMs;
    this.#source = source;
  }

  get nowMs(): number {
    return this.#nowMs();
  }

  get isConfirmed(): boolean {
    return this.#reads === 1;
  }

  get(key: string): StoredRow | null {
    return this.#found(this.#rows, key, () => this.#fetchRow(key));
  }

  peek(key: string): StoredRow | null {
    if (!this.#rows.has(key)) this.#peeked.add(key);
    return this.#rows.get(key) ?? null;
  }

  list(range: RowRange): readonly StoredRow[] {
    return this.#found(this.#lists, JSON.stringify(range), async () => {
      const rows: StoredRow[] = [];
      for await (const entry of this.#source.list(range)) rows.push(rowOf(entry));
      return rows;
    });
  }

  readonly fetchMissing = async (): Promise<boolean> => {
    const [missing, keys] = [this.#missing, [...this.#peeked]];
    if (missing === null && keys.length === 0) return false;
    this.#missing = null;
    this.#peeked.clear();
    this.#reads++;
    const rows = keys.map(async (key) => this.#rows.set(key, await this.#fetchRow(key)));
    await Promise.all([missing?.(), ...rows]);
    return true;
  };

  async #fetchRow(key: string): Promise<StoredRow | null> {
    const entry = await this.#source.get(key);
    return entry === undefined ? null : rowOf(entry);
  }

  #found<T>(known: Map<string, T>, name: string, fetch: () => Promise<T>): T {
    const found = known.get(name);
    if (found !== undefined) return found;
    this.#missing ??= async () => void known.set(name, await fetch());
    throw new Missing("the method runs again when its data is here");
  }
}

const rowOf = (entry: Entry): StoredRow => ({
  key: entry.key,
  json: entry.text(),
  revision: entry.revision,
});
