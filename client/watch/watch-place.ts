/** The position of a watch. With it, the next connection neither skips nor repeats a change. */

import { ClusterPin } from "../requests/cluster-pin.ts";
import type { JsonEntry } from "../values/entry.ts";

export interface ChangeJson extends JsonEntry {
  readonly type: "put" | "delete" | "expire";
  readonly prev?: unknown;
  /** True for the last change of a revision. */
  readonly last?: boolean;
}

export class WatchPlace {
  /** All changes up to this revision have been returned. Undefined until the first revision is known. */
  revision: number | undefined;
  /** The cluster whose revision this is. */
  readonly pin: ClusterPin;
  /**
   * The unfinished revision: how many of its changes were returned (`given`), and how many have arrived over the
   * current connection (`come`).
   */
  #partial = { revision: -1, given: 0, come: 0 };

  constructor(since: number | undefined, pin = ClusterPin.ofRevision(since)) {
    this.revision = since;
    this.pin = pin;
  }

  /** Returns the change in `json`. Null if it is not a change, or if it was returned before. */
  next(json: Readonly<Record<string, unknown>>): ChangeJson | null {
    const { type, revision } = json;
    if (typeof revision !== "number") return null;
    if (type === "progress") {
      this.#reach(revision);
      return null;
    }
    const change = json as unknown as ChangeJson;
    if (this.revision !== undefined && revision <= this.revision) return null;
    const partial = this.#partial;
    if (revision !== partial.revision) {
      if (revision > partial.revision && partial.revision >= 0) this.#reach(partial.revision);
      this.#partial = { revision, given: 1, come: 1 };
    } else {
      partial.come += 1;
      if (partial.come <= partial.given) return null;
      partial.given = partial.come;
    }
    if (change.last === true) this.#reach(revision);
    return change;
  }

  /** Called before each connection, because the changes of an unfinished revision arrive again. */
  begin(): void {
    this.#partial.come = 0;
  }

  #reach(revision: number): void {
    if (this.revision === undefined || revision > this.revision) this.revision = revision;
  }
}
