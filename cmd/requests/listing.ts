/** `kv list`: prints all rows, page by page. */

import { renderCounts, renderList } from "../../repl/render/answers.ts";
import type { Mode } from "../../server/store/format/mode.ts";
import { jsonLine } from "../../server/store/format/terminal-text.ts";
import { listingPages } from "../../repl/execute/listing.ts";
import { tableOf } from "../../server/store/format/row-text.ts";
import { TableLines } from "../../repl/render/table.ts";
import { keyJson, rowJson } from "../../server/store/format/json-row.ts";
import type { CommandStore } from "../../server/store/command-store.ts";
import type { ListAnswer } from "../../server/store/store.ts";
import type { Failure } from "../../server/store/failure.ts";
import type { ListRowsOptions } from "../../server/store/options.ts";
import { printStderr, write } from "../../node/process/output.ts";

type Page = Extract<ListAnswer, { readonly ok: true }>;

/** Returns null after the last row, or if the reader of the output is gone. */
export async function runList(
  store: CommandStore,
  options: ListRowsOptions,
  mode: Mode,
): Promise<Failure | null> {
  const lines = linesFor(mode, options);
  for await (const next of listingPages(store, options)) {
    if (!next.ok) return next;
    const { page, isLast, listed } = next;
    const text = lines.page(page) + (isLast ? lines.end(listed.after) : "");
    if (text !== "" && !(await write(process.stdout, text))) return null;
    if (isLast && mode !== "json") printStderr(renderCounts(listed));
  }
  return null;
}

/** Renders a listing page by page. */
interface Lines {
  page(page: Page): string;
  /** `after` is the last printed key if the listing is incomplete, otherwise null. */
  end(after: string | null): string;
}

function linesFor(mode: Mode, { keysOnly = false, delimiter }: ListRowsOptions): Lines {
  const columns = process.stdout.isTTY ? process.stdout.columns : null;
  switch (mode) {
    case "text":
      return {
        page: (page) => {
          const text = renderList(page, { columns, keysOnly, isData: columns === null });
          return text === null ? "" : `${text}\n`;
        },
        end: () => "",
      };
    case "table": {
      const table = new TableLines(columns);
      return {
        page: ({ rows, prefixes, more }) => {
          const text = table.next(tableOf(rows, { keysOnly, prefixes, hasTimes: more }));
          return text === "" ? "" : `${text}\n`;
        },
        end: () => "",
      };
    }
    case "json":
      return new JsonLines(keysOnly, delimiter !== undefined);
    default:
      return mode satisfies never;
  }
}

/** Prints one JSON object in one line, as if the listing had only one page. */
class JsonLines implements Lines {
  readonly #keysOnly: boolean;
  readonly #isGrouped: boolean;
  readonly #prefixes: string[] = [];
  /** The revision of the first page. A watch from this revision misses no change. */
  #revision: number | null = null;
  #hasRows = false;

  constructor(keysOnly: boolean, isGrouped: boolean) {
    this.#keysOnly = keysOnly;
    this.#isGrouped = isGrouped;
  }

  page({ rows, prefixes, revision }: Page): string {
    const start = this.#revision === null ? '{"rows":[' : "";
    this.#revision ??= revision;
    this.#prefixes.push(...prefixes);
    const json = rows.map((row) => jsonLine(this.#keysOnly ? keyJson(row) : rowJson(row)));
    const comma = this.#hasRows && json.length > 0 ? "," : "";
    this.#hasRows ||= json.length > 0;
    return start + comma + json.join(",");
  }

  end(after: string | null): string {
    const rest = {
      ...(this.#isGrouped ? { prefixes: this.#prefixes } : {}),
      more: after !== null,
      // The value for `--after` of the next command.
      ...(after === null ? {} : { after }),
      revision: this.#revision,
    };
    return `],${jsonLine(rest).slice(1)}\n`;
  }
}
