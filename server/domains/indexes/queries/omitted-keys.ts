/**
 * A strict index omits each key that has the name of a queue's data (`covers`), even a key of a user. So a query may scan such an
 * index only while its prefix has no such key.
 *
 * The state does not record that. The first query of a prefix searches its keys, and the replica then follows their changes.
 * Queries wait only for the first slices. Until a longer search ends, they can miss an omitted key, as the index's own reads do.
 */

import type { Following } from "../../../api/access/replica-access.ts";
import { assert } from "../../../base/assert.ts";
import type { Row } from "../../../state/commands/row.ts";
import { rangeBehind } from "../../../state/keys/listing.ts";
import type { KeyFollower } from "../../../state/port/changes.ts";
import type { Result } from "../../../store/failure.ts";
import { rangeOf } from "../../../store/options.ts";
import { isOwnKeyOfQueue } from "../../jobs/state/job-rows.ts";
import { fieldIndexesMax } from "../state/field-index.ts";
import { replacedState, type ScanAccess } from "./scan.ts";

export interface Omission {
  /** One omitted key of the prefix. Later changes set it too, so read it again after a scan. */
  key: string | null;
  /** The replica no longer follows the prefix. */
  isOutdated: boolean;
}

interface Search extends Omission {
  /** Settles at the end of the search, or after its first slices. */
  done?: Promise<Result<object>>;
}

const [sliceKeys, awaitedSlices] = [4_096, 4];
/** The processor time for a slice is below this. */
const sliceMsMax = 20;

export class OmittedKeys implements KeyFollower {
  readonly #access: ScanAccess;
  /** By prefix. */
  readonly #searches = new Map<string, Search>();
  #following: Following | null = null;

  constructor(access: ScanAccess) {
    this.#access = access;
  }

  async under(prefix: string): Promise<Result<{ readonly omission: Readonly<Omission> }>> {
    if (this.#following?.isCurrent() !== true) {
      this.#following?.end();
      this.replaced();
      const following = this.#access.follow(this);
      if (!following.ok) return following;
      this.#following = following;
    }
    let search = this.#searches.get(prefix);
    if (search === undefined) {
      // The oldest prefix may have lost its index.
      const [oldest = ""] = this.#searches.keys();
      if (this.#searches.size >= fieldIndexesMax) this.#forget(oldest);
      this.#searches.set(prefix, (search = { key: null, isOutdated: false }));
    }
    const done = await (search.done ??= this.#begin(prefix, search));
    return done.ok ? { ok: true, omission: search } : done;
  }

  /** After a failure, the next query begins a new search. */
  #begin(prefix: string, search: Search): Promise<Result<object>> {
    const { promise, resolve, reject } = Promise.withResolvers<Result<object>>();
    const forget = (): void => void (search.isOutdated || this.#forget(prefix));
    this.#search(prefix, search, () => resolve({ ok: true })).then(
      (result) => {
        if (!result.ok) forget();
        return resolve(result);
      },
      (error: unknown) => {
        forget();
        reject(error);
      },
    );
    return promise;
  }

  changed(key: string, row: Row | null): void {
    if (!isOwnKeyOfQueue(key)) return;
    for (const [prefix, search] of this.#searches) {
      if (row !== null && key.startsWith(prefix)) search.key ??= key;
      else if (search.key === key) this.#forget(prefix);
    }
  }

  replaced(): void {
    for (const prefix of this.#searches.keys()) this.#forget(prefix);
  }

  #forget(prefix: string): void {
    const search = this.#searches.get(prefix);
    if (search !== undefined) search.isOutdated = true;
    this.#searches.delete(prefix);
  }

  async #search(prefix: string, search: Search, release: () => void): Promise<Result<object>> {
    const { scans } = this.#access.responses;
    using share = scans.open();
    const shape = { limit: sliceKeys, goneMax: sliceKeys, bytesMax: 256 << 10, groups: null };
    const parts = { keysOnly: true, indexOnly: true, onlyKeys: true, after: null, reverse: false };
    for (let [range, slices] = [rangeOf({ prefix }), 0]; ; slices++) {
      const isLong = slices >= awaitedSlices;
      if (isLong) release();
      const stop = isLong ? await share.nextSlice() : null;
      if (stop !== null) return stop;
      const spend = isLong && scans.time();
      const asked = { type: "list", range, ...shape, ...parts } as const;
      const found = await this.#access.read(asked, { level: "local" });
      if (spend) spend(sliceMsMax);
      if (!found.ok) return found;
      assert(found.answer.type === "list", "a list has a result of its type");
      const { rows, more, last, rest } = found.answer;
      search.key ??= rows.find(({ key }) => isOwnKeyOfQueue(key))?.key ?? null;
      if (search.key !== null) return { ok: true };
      if (search.isOutdated) return replacedState;
      if (!more || (rest ?? last) === null) return { ok: true };
      range = rest ?? rangeBehind(range, last as string, false);
    }
  }
}
