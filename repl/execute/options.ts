/** Options for executing a line: the settings of a prompt, and the abilities of its terminal. */

import type { Mode } from "../../server/store/format/mode.ts";
import type { UsedKeyspace } from "./keyspace.ts";

/** The values of `.mode`, `.timing` and `.bail`. */
export interface Settings {
  mode: Mode;
  showsTime: boolean;
  stopsAtError: boolean;
}

export const defaultSettings = (): Settings => ({
  mode: "text",
  showsTime: false,
  stopsAtError: true,
});

export interface ExecuteOptions {
  /** Aborting it ends the wait. The answer then says that a write may still happen. */
  readonly signal?: AbortSignal;
  /**
   * Shows text before the command has ended. Without it, `watch` is not possible, and `list` ends after one
   * page.
   */
  readonly print?: (text: string) => Promise<void>;
  /** The width of the terminal that shows the answer; null if it is not a terminal. */
  readonly columns: number | null;
  /** Commands such as `.mode` change this object. */
  readonly settings?: Settings;
  /** `use` changes this object. Default: the keyspace `default`. */
  readonly keyspace?: UsedKeyspace;
  /** The clock that `.timing` uses. */
  readonly monotonicMs?: () => number;
}
