/**
 * Renders listings and failures as text. Each declared command renders its own answer. Nothing that a client has stored
 * reaches a terminal unescaped (`server/store/format/terminal-text.ts`).
 *
 * Programs should use JSON (`-o json`, `.mode json`), because these texts may change.
 */

import type { Failure } from "../../server/store/failure.ts";
import { counted } from "../../server/store/format/counted.ts";
import { renderRow } from "../../server/store/format/row-text.ts";
import { renderKey, renderLine } from "../../server/store/format/terminal-text.ts";
import type { ListAnswer } from "../../server/store/store.ts";
import { shortenedTo } from "./display.ts";

/** The minimum width of a key in a listing, even on a narrow terminal. */
const keyColumnsMin = 20;

export interface ListForm {
  /** The width of the terminal. A key takes at most half of it. Null prints keys in full. */
  readonly columns: number | null;
  readonly keysOnly?: boolean;
  /** The output is for a program: a prefix has no sign after it. */
  readonly isData?: boolean;
}

/** One line for each prefix, then one for each row. Null if there are none. */
export function renderList(
  { rows, prefixes }: Listed,
  { columns, keysOnly = false, isData = false }: ListForm,
): string | null {
  const keyColumns = columns === null ? null : Math.max(keyColumnsMin, Math.floor(columns / 2));
  const shownKey = (key: string): string => {
    const text = renderKey(key);
    return keyColumns === null ? text : shortenedTo(text, keyColumns);
  };
  const lines = [
    ...prefixes.map((prefix) => shownKey(prefix) + (isData ? "" : " …")),
    ...rows.map((row) => (keysOnly ? shownKey(row.key) : renderRow(row, shownKey))),
  ];
  return lines.length === 0 ? null : lines.join("\n");
}

type Listed = Pick<Extract<ListAnswer, { readonly ok: true }>, "rows" | "prefixes">;

/** The number of listed keys, and the flag that continues an incomplete listing. */
export function renderCounts(listed: {
  readonly rows: number;
  readonly prefixes: number;
  /** The last key or prefix that was listed; null if the listing is complete. */
  readonly after: string | null;
  /** The revision at which the listing continues, if it is of one instant. */
  readonly revision?: number | undefined;
}): string {
  const { rows, prefixes, after, revision } = listed;
  const at = revision === undefined ? "" : ` --revision ${revision}`;
  const also = prefixes === 0 ? "" : `, ${counted(prefixes, "prefix", "prefixes")}`;
  const more = after === null ? "" : `; continue with --after ${renderKey(after)}${at}`;
  return `(${counted(rows, "key", "keys")}${also}${more})`;
}

/** The subject of the failed request. It decides the advice for an unknown outcome. */
export type FailureOf = "key" | "cluster" | "session";

/** One line: `error: what failed, and what to do; the outcome`. */
export function renderFailure(failure: Failure, of: FailureOf = "key"): string {
  const detail = renderLine(failure.detail).replace(/\.$/, "");
  return `error: ${detail}${renderOutcome(failure, of)}`;
}

const unknownOutcomes: Readonly<Record<FailureOf, string>> = {
  key: "; the write may have happened",
  cluster: "; it may have happened: check with member list or status",
  session: "; it may have happened",
};

function renderOutcome(failure: Failure, of: FailureOf): string {
  switch (failure.outcome) {
    case "not_applied":
      // The detail of this failure describes the outcome itself.
      if (failure.code === "idempotency_mismatch") return "";
      return of === "key" ? "; nothing was written" : "; nothing was changed";
    case "unknown":
      return failure.code === "already_applied" ? "" : unknownOutcomes[of];
    case undefined:
      return "";
    default:
      return failure.outcome satisfies never;
  }
}
