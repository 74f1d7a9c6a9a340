/** An answer of a command that can be shown in every output format. */

export interface Table {
  readonly header: readonly string[];
  /** Each row has one cell for each title. Control characters must be escaped already. */
  readonly rows: readonly (readonly string[])[];
}

export interface ReplyForms {
  readonly ok: true;
  /** The requested data; null if there is none. `columns` is null if the output is not a terminal. */
  readonly text: (columns: number | null) => string | null;
  /**
   * A note that is not part of the data: the number of rows, or why there are none. The prompt shows it
   * below the data. A shell command writes it to standard error.
   */
  readonly remark: string | null;
  /** Advice, such as that the user may have meant another request. Without a terminal, it goes to standard error. */
  readonly warning?: string | undefined;
  readonly json: unknown;
  /** Present if the answer consists of rows. */
  readonly table?: () => Table;
  /** The value, if the request asked for one. A shell command writes it unchanged into a pipe. */
  readonly bytes?: Uint8Array;
  /** The answer is no: the key does not exist, or a condition did not hold. The exit code is 1. */
  readonly isNo: boolean;
}

/** `text` is a function if it depends on the width of the terminal, or takes long to make. */
export const reply = (
  text: string | null | ReplyForms["text"],
  json: unknown,
  more: Partial<Pick<ReplyForms, "table" | "bytes" | "isNo" | "remark" | "warning">> = {},
): ReplyForms => ({
  ok: true,
  text: typeof text === "function" ? text : () => text,
  remark: null,
  json,
  isNo: false,
  ...more,
});

/** An answer without data. `remark` says why. */
export const nothing = (remark: string, json: unknown): ReplyForms =>
  reply(null, json, { remark, isNo: true });
