/** The position of a watch. With it, the next connection neither skips nor repeats a change. */

import { ClusterPin } from "../requests/cluster-pin.ts";
import { areRevisions } from "../keys/listing.ts";
import type { JsonEntry } from "../values/entry.ts";
import { shardOfRevision } from "../wire/shard-key.ts";

export interface ChangeJson extends JsonEntry {
  readonly type: "put" | "delete" | "expire";
  readonly prev?: unknown;
  /** True for the last change of a revision. */
  readonly last?: boolean;
  /** The client adds it in a watch over several shards: the position after this change. */
  readonly revisions?: readonly number[];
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

/** The position of a watch that may span shards. Revisions order the changes of one shard only, so each has its own place. */
export class WatchPlaces {
  readonly pin: ClusterPin;
  /** By shard. A single place takes all changes. */
  #places: readonly WatchPlace[];

  constructor(since: number | readonly number[] | undefined) {
    const revisions = Array.isArray(since) ? (since as number[]) : [since as number | undefined];
    this.pin = ClusterPin.ofRevision(revisions.at(-1));
    this.#places = revisions.map((revision) => new WatchPlace(revision, this.pin));
  }

  /** The `since` of the next connection. */
  get revision(): number | readonly number[] | undefined {
    return this.#places.length === 1 ? this.#places[0]?.revision : this.#revisions;
  }

  get #revisions(): readonly number[] {
    return this.#places.map(({ revision = 0 }) => revision);
  }

  /** Returns the change in `json`. Null if it is not a change, or if it was returned before. */
  next(json: Readonly<Record<string, unknown>>): ChangeJson | null {
    const { type, revision, revisions } = json;
    const places = this.#places;
    if (type === "progress" && areRevisions(revisions)) {
      // The first line of a watch without `since` tells the number of shards.
      this.#places = revisions.map((reached, shard) => {
        const place = places[shard] ?? new WatchPlace(undefined, this.pin);
        place.next({ type, revision: reached });
        return place;
      });
      return null;
    }
    if (places.length === 1) return places[0]?.next(json) ?? null;
    const change = places[shardOfRevision(Number(revision))]?.next(json) ?? null;
    return change === null ? null : { ...change, revisions: this.#revisions };
  }

  /** Moves the places back to the revisions that are older than them. Returns whether a place has moved. */
  rewind(revisions: readonly number[]): boolean {
    const places = this.#places;
    let hasMoved = false;
    for (const revision of revisions) {
      const place = places[places.length === 1 ? 0 : shardOfRevision(revision)];
      if (place?.revision === undefined || place.revision <= revision) continue;
      place.revision = revision;
      hasMoved = true;
    }
    return hasMoved;
  }

  /** Called before each connection. */
  begin(): void {
    for (const place of this.#places) place.begin();
  }
}
