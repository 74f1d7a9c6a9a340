/**
 * Renders tables. Columns are as wide as their content, but the table fits into the terminal.
 *
 * Tables are printed page by page, and a package would save few lines.
 */

import type { Table } from "../../server/store/format/reply-forms.ts";
import { shortenedTo } from "./display.ts";
import { columnsOf } from "./text-width.ts";

const gap = "  ";
/** The minimum width of a truncated column. A table with many columns can exceed the terminal. */
const cellColumnsMin = 8;

/** `columns` is the width of the terminal; null does not limit the table. */
export const renderTable = (table: Table, columns: number | null): string =>
  new TableLines(columns).next(table);

/** Renders a table whose rows arrive in parts. A column grows if a later part is wider. */
export class TableLines {
  readonly #columns: number | null;
  #widths: readonly number[] | null = null;

  constructor(columns: number | null) {
    this.#columns = columns;
  }

  /** The lines of the next part. The first part begins with the header. */
  next({ header, rows }: Table): string {
    const isFirst = this.#widths === null;
    const widths = header.map((title, at) => {
      let width = Math.max(this.#widths?.[at] ?? 0, columnsOf(title));
      for (const row of rows) width = Math.max(width, columnsOf(row[at] ?? ""));
      return width;
    });
    if (this.#columns !== null) narrow(widths, this.#columns - gap.length * (widths.length - 1));
    this.#widths = widths;
    const line = (cells: readonly string[]): string =>
      cells
        .map((cell, at) => padded(cell, widths[at] ?? 0))
        .join(gap)
        .trimEnd();
    const rule = widths.map((width) => "-".repeat(width));
    return [...(isFirst ? [line(header), line(rule)] : []), ...rows.map(line)].join("\n");
  }
}

/** Shrinks the widest columns until the table fits into `room`. */
function narrow(widths: number[], room: number): void {
  for (;;) {
    const over = widths.reduce((sum, width) => sum + width, 0) - room;
    const widest = Math.max(...widths);
    if (over <= 0 || widest <= cellColumnsMin) return;
    const second = Math.max(cellColumnsMin, ...widths.filter((width) => width < widest));
    widths[widths.indexOf(widest)] = Math.max(second, widest - over);
  }
}

function padded(cell: string, width: number): string {
  const columns = columnsOf(cell);
  if (columns <= width) return cell + " ".repeat(width - columns);
  const short = shortenedTo(cell, width);
  return short + " ".repeat(Math.max(0, width - columnsOf(short)));
}
