/**
 * Brings the generated tables of a page up to date. A comment before a table names its *source*:
 *
 *   <!-- npm run reference: limits -->
 *
 *   | Name | Value | Meaning | Notes |
 *
 * The source decides which rows exist, and fills the columns that it knows. The first column identifies a row. The author of the
 * page writes all other columns, such as `Notes`, and may reorder the rows or divide them among several tables of that page.
 * A new row follows the row that is declared before it.
 */

/** Cells by the heading of their column. The first cell identifies the row. */
export type DeclaredRow = Readonly<Record<string, string>>;
export type RowSources = Readonly<Record<string, () => readonly DeclaredRow[]>>;

interface Table {
  readonly source: string;
  readonly headings: readonly string[];
  rows: string[][];
}

const markedTable = /^(<!-- npm run reference: (.*) -->\n\n(\|.*)\n\|.*\n)((?:\|.*\n)*)/gm;

const cellsOf = (line: string): string[] =>
  line
    .split(/(?<!\\)\|/)
    .slice(1, -1)
    .map((cell) => cell.trim().replaceAll("\\|", "|"));

const rowsOf = (body: string): string[][] => body.split("\n").slice(0, -1).map(cellsOf);

const bodyOf = (rows: readonly string[][]): string =>
  rows.map((row) => `| ${row.map((cell) => cell.replaceAll("|", "\\|")).join(" | ")} |\n`).join("");

export const markedTables = (page: string): Table[] =>
  Array.from(page.matchAll(markedTable), ([, , source = "", head = "", body = ""]) => ({
    source,
    headings: cellsOf(head),
    rows: rowsOf(body),
  }));

/** Returns `page` unchanged if its tables are current, however their cells are padded. */
export function withCurrentTables(page: string, sources: RowSources): string {
  const tables = markedTables(page);
  for (const [source, group] of Map.groupBy(tables, (table) => table.source)) {
    const declared = sources[source]?.();
    if (declared === undefined) {
      throw new Error(`"${source}" is no source; use one of ${Object.keys(sources).join(", ")}`);
    }
    fill(group, declared);
  }
  return page.replaceAll(markedTable, (old, top: string) => {
    const body = bodyOf(tables.shift()?.rows ?? []);
    return body === bodyOf(rowsOf(old.slice(top.length))) ? old : top + body;
  });
}

const idOf = (row: DeclaredRow): string | undefined => Object.values(row)[0];

function fill(tables: readonly Table[], declared: readonly DeclaredRow[]): void {
  const unseen = new Set(declared.map(idOf));
  for (const table of tables) table.rows = table.rows.filter(([id]) => unseen.delete(id));
  let table = tables[0] as Table;
  let at = -1;
  for (const row of declared) {
    const isRow = ([id]: readonly string[]): boolean => id === idOf(row);
    table = tables.find(({ rows }) => rows.some(isRow)) ?? table;
    const old = table.rows.find(isRow);
    at = old === undefined ? at + 1 : table.rows.indexOf(old);
    const cells = table.headings.map((heading, column) => row[heading] ?? old?.[column] ?? "");
    table.rows.splice(at, old === undefined ? 0 : 1, cells);
  }
}
