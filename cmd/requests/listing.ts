/** `kv list`: prints all rows, page by page. */

import { printStderr, write } from "../../node/process/output.ts";
import {
  isSearching,
  listingJson,
  listingPages,
  pageRenderer,
  patternWarning,
  type ListPage,
} from "../../repl/execute/listing.ts";
import { renderCounts } from "../../repl/render/answers.ts";
import type { PagedListOptions } from "../../server/api/operations/command.ts";
import type { CommandStore } from "../../server/store/command-store.ts";
import type { Failure } from "../../server/store/failure.ts";
import type { Mode } from "../../server/store/format/mode.ts";
import { jsonLine } from "../../server/store/format/terminal-text.ts";
import type { ListRowsOptions } from "../../server/store/options.ts";
import { ReadProgress } from "../remote/read-progress.ts";

/** Returns null after the last row, or if the reader of the output is gone. */
export async function runList(
  store: CommandStore,
  options: PagedListOptions,
  mode: Mode,
): Promise<Failure | null> {
  const textOf = mode === "json" ? jsonRenderer(options) : lineRenderer(mode, options);
  const progress = new ReadProgress(mode);
  for await (const next of listingPages(store, options)) {
    if (next.ok && isSearching(next.page)) progress.showSearch(next.page.last);
    else progress.clear();
    if (!next.ok) return next;
    const text = textOf(next);
    if (text !== "" && !(await write(process.stdout, text))) return null;
    if (!next.isLast || mode === "json") continue;
    const warning = patternWarning(options, next.listed);
    if (warning !== undefined) printStderr(`kv: ${warning}`);
    printStderr(renderCounts(next.listed));
  }
  return null;
}

function lineRenderer(mode: Exclude<Mode, "json">, { keysOnly = false }: ListRowsOptions) {
  const columns = process.stdout.isTTY ? process.stdout.columns : null;
  const textOf = pageRenderer(mode, { columns, keysOnly, isData: columns === null });
  return ({ page }: ListPage): string => {
    const text = isSearching(page) ? null : textOf(page, page.more);
    return text === null ? "" : `${text}\n`;
  };
}

/** The texts of all pages are one JSON object in one line, as if the listing had only one page. */
function jsonRenderer(options: ListRowsOptions) {
  const prefixes: string[] = [];
  /** The first page. A watch from its revision misses no change. */
  let first: ListPage["page"] | null = null;
  return ({ page, isLast, listed }: ListPage): string => {
    const start = first === null ? '{"rows":[' : "";
    first ??= page;
    prefixes.push(...page.prefixes);
    const { rows, ...rest } = listingJson(options, {
      ...first,
      rows: page.rows,
      prefixes,
      more: page.more,
      last: page.last,
    });
    const comma = rows.length > 0 && listed.rows > rows.length ? "," : "";
    const end = isLast ? `],${jsonLine(rest).slice(1)}\n` : "";
    return start + comma + rows.map((row) => jsonLine(row)).join(",") + end;
  };
}
