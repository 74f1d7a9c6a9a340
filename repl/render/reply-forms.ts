/** An answer that can be shown in every output format, and the function that chooses the format. */

import type { Mode } from "../../server/store/format/mode.ts";
import { jsonLine } from "../../server/store/format/terminal-text.ts";
import { renderTable, type Table } from "./table.ts";

export interface ReplyForms {
  readonly ok: true;
  /** The requested data; null if there is none. `columns` is null if the output is not a terminal. */
  readonly text: (columns: number | null) => string | null;
  /**
   * A note that is not part of the data: the number of rows, or why there are none. The prompt shows it
   * below the data. A shell command writes it to standard error.
   */
  readonly remark: string | null;
  readonly json: unknown;
  /** Present if the answer consists of rows. */
  readonly table?: () => Table;
  /** The value, if the request asked for one. A shell command writes it unchanged into a pipe. */
  readonly bytes?: Uint8Array;
  /** The answer is no: the key does not exist, or a condition did not hold. The exit code is 1. */
  readonly isNo: boolean;
}

export const reply = (
  text: ReplyForms["text"],
  json: unknown,
  more: Partial<Pick<ReplyForms, "table" | "bytes" | "isNo" | "remark">> = {},
): ReplyForms => ({ ok: true, text, remark: null, json, isNo: false, ...more });

/** An answer without data. `remark` says why. */
export const nothing = (remark: string, json: unknown): ReplyForms =>
  reply(() => null, json, { remark, isNo: true });

/** The data and the remark, as the prompt prints them. */
export function renderReply(mode: Mode, answer: ReplyForms, columns: number | null): string {
  if (mode === "json") return jsonLine(answer.json);
  const text = renderReplyData(mode, answer, columns);
  return [text, answer.remark].filter((part) => part !== null).join("\n");
}

/** The data without the remark; null if there is none. */
export function renderReplyData(
  mode: Exclude<Mode, "json">,
  answer: ReplyForms,
  columns: number | null,
): string | null {
  const table = mode === "table" ? answer.table?.() : undefined;
  return table === undefined ? answer.text(columns) : renderTable(table, columns);
}
