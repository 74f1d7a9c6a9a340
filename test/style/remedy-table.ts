/** Reads the table of `docs/operate/repair.md` that leads from a finding of `kv health` to its remedy. */

import { pageAt } from "./manual.ts";

export interface RemedyRow {
  readonly cause: string;
  /** Each line of `kv health` with this cause contains one of these phrases. */
  readonly phrases: readonly string[];
  /** The commands of the remedy, which begin with `kv`, and its steps in bold type, which a person does by hand. */
  readonly steps: readonly string[];
}

const codeIn = (cell: string): string[] =>
  Array.from(cell.matchAll(/`([^`]+)`/g), ([, code = ""]) => code);

export function remedyRows(): RemedyRow[] {
  const sections = pageAt("docs/operate/repair.md").text.split(/^## /m);
  const section = sections.find((text) => text.startsWith("From a finding to its remedy")) ?? "";
  return Array.from(section.matchAll(/^\| `(\w+)` +\|.*?\|(.*?)\|(.*)\|$/gm), (row) => {
    const [, cause = "", says = "", remedy = ""] = row;
    const byHand = Array.from(remedy.matchAll(/\*\*(.+?)\*\*/g), ([, step = ""]) => step);
    const commands = codeIn(remedy).filter((code) => code.startsWith("kv "));
    const steps = [...commands, ...byHand.map((step) => step.toLowerCase())];
    return { cause, phrases: codeIn(says), steps };
  });
}
