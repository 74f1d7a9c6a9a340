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
