/** Reports the keys that are written into an index on this node. */

import type { Watcher } from "../../../server/replica/watch/watcher.ts";
import type { Watches } from "../../../server/replica/watch/watches.ts";

export class IndexWatch {
  readonly #prefix: string;
  readonly #written: (keys: readonly string[]) => void;
  #open: { readonly watches: Watches; readonly watcher: Watcher } | null = null;

  /** `written` must not throw. */
  constructor(prefix: string, written: (keys: readonly string[]) => void) {
    this.#prefix = prefix;
    this.#written = written;
  }

  /**
   * Watches this replica from now on, or none. Returns true if it has watched the replica without a gap since the last
   * call. A watch ends with a snapshot or a repair, and cannot begin while the node has too many watchers.
   */
  follow(watches: Watches | null): boolean {
    if (this.#open?.watches === watches && this.#open.watcher.end === null) return true;
    this.#open?.watcher.close();
    const opened = watches?.open({ kind: "prefix", prefix: this.#prefix }, null, false);
    this.#open = watches && opened?.ok ? { watches, watcher: opened.watcher } : null;
    if (this.#open !== null) this.#listen(this.#open.watcher);
    return false;
  }

  #listen(watcher: Watcher): void {
    watcher.take((batch) => {
      if (typeof batch === "string") return;
      const keys = batch.flatMap((event) => (event.type === "put" ? [event.key] : []));
      if (keys.length > 0) this.#written(keys);
      this.#listen(watcher);
    });
  }
}
