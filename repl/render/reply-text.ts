/** Renders an answer in the output format that the user has chosen. */

import type { Mode } from "../../server/store/format/mode.ts";
import type { ReplyForms } from "../../server/store/format/reply-forms.ts";
import { jsonLine } from "../../server/store/format/terminal-text.ts";
import { renderTable } from "./table.ts";

/** The data and the remark, as the prompt prints them. */
export function renderReply(mode: Mode, answer: ReplyForms, columns: number | null): string {
  if (mode === "json") return jsonLine(answer.json);
  const text = renderReplyData(mode, answer, columns);
  return [text, answer.remark].filter((part) => part !== null).join("\n");
}

/** Renders the data of a reply, without its remark. Returns null if the reply has no data. */
export function renderReplyData(
  mode: Exclude<Mode, "json">,
  answer: ReplyForms,
  columns: number | null,
): string | null {
  const table = mode === "table" ? answer.table?.() : undefined;
  return table === undefined ? answer.text(columns) : renderTable(table, columns);
}
