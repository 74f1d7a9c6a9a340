/**
 * The start of a value, its size and its expiry, as cells of a list.
 *
 * A value has up to 1 MiB, and a node sends it whole or not at all. So a list shows its names first. Values that do not come
 * with the list are read when their row is in sight, a few at a time.
 */

import type { JsonEntry } from "../client/values/entry.ts";
import type { QueryParameters } from "./api.ts";
import { h, setText } from "./dom.ts";
import { bytesText, leftText } from "./format.ts";
import { entriesFrom, onlyKey } from "./listing.ts";
import { valueSize, valueStart } from "./value.ts";

/** A browser has six connections to a node, and the rest of the page needs some. */
const readsMax = 3;
/** The pause before a value is read again after an error. */
const againMs = 5_000;

export class Preview {
  readonly value = h("div.cut.quiet", "…");
  readonly size = h("span");
  readonly expiry = h("span");
  readonly key: string;
  /** The revision at which a list has last seen the key. */
  revision = 0;
  #endMs: number | null = null;

  constructor(key: string) {
    this.key = key;
  }

  /** `entry` is undefined if the key does not exist. */
  show(entry: JsonEntry | undefined): void {
    if (entry === undefined) return setText(this.value, "(deleted)");
    const { text, isText } = valueStart(entry);
    setText(this.value, text);
    this.value.classList.toggle("quiet", !isText);
    setText(this.size, bytesText(valueSize(entry)));
    const { lease, ttlMs } = entry;
    setText(this.expiry, lease === undefined ? "" : "with its lease");
    this.#endMs = lease === undefined && ttlMs !== undefined ? performance.now() + ttlMs : null;
    this.countDown();
  }

  get isOverdue(): boolean {
    return this.#endMs !== null && this.#endMs < performance.now();
  }

  countDown(): void {
    if (this.#endMs === null) return;
    const ms = this.#endMs - performance.now();
    setText(this.expiry, ms > 0 ? `in ${leftText(ms)}` : "expired");
  }
}

/** Reads the values of previews that are in sight, until `signal` aborts. */
export class PreviewReader {
  readonly #signal: AbortSignal;
  readonly #when: QueryParameters;
  readonly #previews = new WeakMap<Element, Preview>();
  readonly #inSight = new Set<Element>();
  readonly #observer = new IntersectionObserver((changes) => this.#moved(changes));
  #reads = 0;

  /** `when` may have the `revision` and the `level` of the reads. */
  constructor(signal: AbortSignal, when: QueryParameters = {}) {
    this.#signal = signal;
    this.#when = when;
    signal.addEventListener("abort", () => this.#observer.disconnect());
  }

  add(preview: Preview): void {
    this.#previews.set(preview.value, preview);
    this.#observer.observe(preview.value);
  }

  /** The start of the value of a key. */
  cell(key: string): HTMLElement {
    const preview = new Preview(key);
    this.add(preview);
    return preview.value;
  }

  #moved(changes: readonly IntersectionObserverEntry[]): void {
    for (const { target, isIntersecting } of changes) {
      if (isIntersecting) this.#inSight.add(target);
      else this.#inSight.delete(target);
    }
    for (let free = readsMax - this.#reads; free > 0; free--) void this.#readAll();
  }

  async #readAll(): Promise<void> {
    this.#reads++;
    for (const element of this.#inSight) {
      this.#inSight.delete(element);
      this.#observer.unobserve(element);
      const preview = this.#previews.get(element);
      if (preview === undefined || !element.isConnected) continue;
      try {
        const { rows } = await entriesFrom(
          { ...onlyKey(preview.key), ...this.#when },
          this.#signal,
        );
        preview.show(rows[0]);
      } catch (error) {
        setText(element, `(not read: ${(error as Error).message})`);
        setTimeout(() => this.#signal.aborted || this.add(preview), againMs);
      }
    }
    this.#reads--;
  }
}
