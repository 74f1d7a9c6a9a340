/**
 * Reads the index of expiry times page by page, in the order in which rows expire.
 *
 * Rows with equal times expire in the order of their UTF-16 units (`compareDeadlines`), but SQLite orders them
 * by their UTF-8 bytes. The orders differ in one case: after a common prefix, one key has a character from U+E000
 * to U+FFFF, and the other key has a character from U+10000. Such a prefix is a *fork*:
 *
 *   order of the index    before │ prefix + U+E000…  │ prefix + U+10000… │ after
 *   order of expiry       before │ prefix + U+10000… │ prefix + U+E000…  │ after
 *
 * A fork within one page needs only a sort of the page. If a page ends inside a fork, the cursor splits the rest
 * of the index into these four spans, and reads them in the order of expiry. So it never needs all rows of one
 * millisecond at once.
 *
 * The table may change between two pages. Every row that does not change is returned once, at its place.
 */

import { firstStoredDate } from "../../server/state/commands/dates.ts";
import { afterPrefix } from "../../server/state/commands/key-range.ts";
import { compareDeadlines, type Deadline } from "../../server/state/rows/deadlines.ts";
import { afterDeadline, compareInIndex, type ExpiryIndex } from "./expiry-index.ts";

/** A part of the index. `to` does not belong to it. */
interface Span {
  readonly from: Deadline;
  readonly to: Deadline;
}

const firstDate: Deadline = { timeMs: firstStoredDate, key: "" };
export const ttlSpan: Span = { from: { timeMs: -1, key: "" }, to: firstDate };
export const dateSpan: Span = { from: firstDate, to: { timeMs: Infinity, key: "" } };

const forkCharacters = /[\ue000-\u{10ffff}]/gu;

export class ExpiryCursor {
  readonly #index: Pick<ExpiryIndex, "page">;
  readonly #pageRows: number;
  /** The spans that are left. The rows of the last span expire first. */
  readonly #spans: Span[];

  constructor(index: Pick<ExpiryIndex, "page">, pageRows: number, span: Span = ttlSpan) {
    this.#spans = [span];
    this.#index = index;
    this.#pageRows = pageRows;
  }

  /** The next rows, which may be none. Null at the end of the span. If this throws, the cursor has not moved. */
  read(): Deadline[] | null {
    const span = this.#spans.at(-1);
    if (span === undefined) return null;
    const page = this.#rowsIn(span, this.#pageRows);
    const last = page[this.#pageRows - 1];
    const parts = last === undefined ? null : this.#splitAtFork(span, last);
    this.#spans.pop();
    if (parts !== null) {
      this.#spans.push(...parts.toReversed());
      return [];
    }
    if (last !== undefined) this.#spans.push({ from: afterDeadline(last), to: span.to });
    return page.sort(compareDeadlines);
  }

  /** The parts of `span` in the order of expiry, if the row `last` lies inside a fork. Otherwise null. */
  #splitAtFork(span: Span, { timeMs, key }: Deadline): Span[] | null {
    for (const match of key.matchAll(forkCharacters)) {
      const prefix = key.slice(0, match.index);
      const start = within(span, { timeMs, key: `${prefix}\ue000` });
      const middle = within(span, { timeMs, key: `${prefix}\u{10000}` });
      const end = within(span, { timeMs, key: afterPrefix(prefix) });
      const branches = [
        { from: middle, to: end },
        { from: start, to: middle },
      ];
      if (branches.some((branch) => this.#rowsIn(branch, 1).length === 0)) continue;
      return [{ from: span.from, to: start }, ...branches, { from: end, to: span.to }];
    }
    return null;
  }

  #rowsIn({ from, to }: Span, limit: number): Deadline[] {
    if (compareInIndex(from, to) >= 0) return [];
    return this.#index.page(from, limit).filter((row) => compareInIndex(row, to) < 0);
  }
}

/** The position in `span`, or at its end, that is nearest to `position`. */
function within({ from, to }: Span, position: Deadline): Deadline {
  if (compareInIndex(position, from) < 0) return from;
  return compareInIndex(position, to) > 0 ? to : position;
}
