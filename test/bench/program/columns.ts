/** Prints a table whose first two columns have names, and the others figures. */

export function printColumns(rows: readonly (readonly string[])[]): void {
  const widths = (rows[0] ?? []).map((_, at) =>
    Math.max(...rows.map((row) => row[at]?.length ?? 0)),
  );
  for (const row of rows) {
    const cells = row.map((text, at) => {
      const width = widths[at] ?? 0;
      return at < 2 ? text.padEnd(width) : text.padStart(width);
    });
    console.log(cells.join("  "));
  }
}

/** Prints the head of a table, and returns a function that prints one row. `names` has the widths of the first columns, which have no figures. */
export function startTable(
  head: readonly string[],
  names: readonly number[],
): (row: readonly string[]) => void {
  const cellOf = (text: string, at: number): string =>
    at < names.length
      ? text.padEnd(names[at] ?? 0)
      : text.padStart(Math.max(7, head[at]?.length ?? 0));
  const print = (row: readonly string[]): void => console.log(row.map(cellOf).join("  "));
  print(head);
  return print;
}
