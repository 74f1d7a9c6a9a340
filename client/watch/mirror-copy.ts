/** The memory of a mirror: the entries of one revision, their size, and their order. */

import type { ClusterPin } from "../requests/cluster-pin.ts";
import type { Entry } from "../values/entry.ts";
import { KvError } from "../values/error.ts";
import { compareAsNodes } from "../wire/key-order.ts";

/** The form in which a mirror shows keys and entries. A typed store decodes values and leaves out its prefix. */
export interface MirrorView<E> {
  readonly keyOf: (key: string) => string;
  readonly itemOf: (entry: Entry) => E;
  /** Whether the mirror leaves the entry out. Default: false. */
  readonly omits?: (entry: Entry) => boolean;
}

/** `entry` is undefined if the key was deleted or has expired. `prev` is the entry that the mirror had before. */
export type MirrorChange<E> = { readonly key: string; readonly prev: E | undefined } & (
  | { readonly type: "put"; readonly entry: E }
  | { readonly type: "delete"; readonly entry: undefined }
);

/** A new entry of a key, or its end. */
export type Step = { readonly key: string; readonly entry: Entry | undefined };

interface Held<E> {
  readonly item: E;
  readonly revision: number;
  readonly size: number;
}

export class MirrorCopy<E> {
  /** The copy has every change up to this revision, and none after it. */
  revision: number;
  /** The cluster whose revision this is. */
  readonly pin: ClusterPin;
  readonly #view: MirrorView<E>;
  readonly #bytesMax: number;
  readonly #held = new Map<string, Held<E>>();
  #bytes = 0;
  /** Null after a change of the keys. */
  #keys: readonly string[] | null = null;

  constructor(
    view: MirrorView<E>,
    bytesMax: number,
    { revision, pin }: Pick<MirrorCopy<E>, "revision" | "pin">,
  ) {
    this.pin = pin;
    this.#view = view;
    this.#bytesMax = bytesMax;
    this.revision = revision;
  }

  get size(): number {
    return this.#held.size;
  }

  /** All keys, in the order of their UTF-8 bytes. */
  get keys(): readonly string[] {
    return (this.#keys ??= [...this.#held.keys()].sort(compareAsNodes));
  }

  get(key: string): E | undefined {
    return this.#held.get(key)?.item;
  }

  /** Takes the changes of one revision, all or none. Throws `too_large` if the copy would be too large. */
  apply(steps: readonly Step[]): MirrorChange<E>[] {
    const { omits } = this.#view;
    if (omits) steps = steps.filter(({ entry }) => entry === undefined || !omits(entry));
    this.#checkSize(steps);
    return steps.flatMap((step) => this.#take(step) ?? []);
  }

  /** The changes that lead from an older copy to this one. */
  changesSince(older: MirrorCopy<E>): MirrorChange<E>[] {
    const changes: MirrorChange<E>[] = [];
    // In another cluster, an equal revision says nothing about the value.
    const isSameCluster = !this.pin.differsFrom(older.pin.id);
    for (const key of older.keys) {
      if (this.#held.has(key)) continue;
      changes.push({ type: "delete", key, entry: undefined, prev: older.get(key) });
    }
    for (const [key, { item, revision }] of this.#held) {
      const before = older.#held.get(key);
      if (isSameCluster && before?.revision === revision) continue;
      changes.push({ type: "put", key, entry: item, prev: before?.item });
    }
    return changes;
  }

  #checkSize(steps: readonly Step[]): void {
    let bytes = this.#bytes;
    for (const { key, entry } of steps) {
      const before = this.#held.get(this.#view.keyOf(key));
      bytes += (entry === undefined ? 0 : sizeOf(entry)) - (before?.size ?? 0);
    }
    if (bytes <= this.#bytesMax || bytes <= this.#bytes) return;
    const detail =
      `the mirrored keys and values have more than ${this.#bytesMax} bytes: ` +
      "mirror fewer keys, or raise `bytesMax`";
    throw new KvError("too_large", detail, { field: "bytesMax" });
  }

  #take({ key: full, entry }: Step): MirrorChange<E> | null {
    const key = this.#view.keyOf(full);
    const before = this.#held.get(key);
    this.#bytes -= before?.size ?? 0;
    if ((before === undefined) !== (entry === undefined)) this.#keys = null;
    if (entry === undefined) {
      if (before === undefined) return null;
      this.#held.delete(key);
      return { type: "delete", key, entry, prev: before.item };
    }
    const item = this.#view.itemOf(entry);
    const size = sizeOf(entry);
    this.#held.set(key, { item, revision: entry.revision, size });
    this.#bytes += size;
    return { type: "put", key, entry: item, prev: before?.item };
  }
}

const sizeOf = ({ key, value }: Entry): number => key.length + value.length;
