/** `npm run reference`: updates the generated tables of the manual. `reference/tables.ts` says how a page asks for a table. */

import { execFileSync } from "node:child_process";
import { globSync, readFileSync, writeFileSync } from "node:fs";
import { declaredRows } from "./reference/declared-rows.ts";
import { withCurrentTables } from "./reference/tables.ts";

for (const path of globSync("docs/**/*.md")) {
  const text = readFileSync(path, "utf8");
  const current = withCurrentTables(text, declaredRows);
  if (current === text) continue;
  writeFileSync(path, current);
  execFileSync("oxfmt", [path]);
  console.log(`updated ${path}`);
}
