/** The commands of the prompt after parsing. A `Question` goes to the store; the others concern the prompt. */

import type { Wait } from "../../server/store/long-poll.ts";
import type {
  AtomicOperation,
  DeleteRowsOptions,
  ListRowsOptions,
  ReadOptions,
  RowSelection,
  WriteOptions,
} from "../../server/store/options.ts";
import type { WatchOptions } from "../../server/store/watching.ts";
import type { TransactionCommand } from "../../server/state/commands/transaction.ts";
import type { Mode } from "../../server/store/format/mode.ts";
import type { DeclaredQuestion, StreamQuestion } from "./declared-words.ts";
import type { CommandName } from "./usage.ts";

/** A request to the store with one answer. */
export type Question =
  | {
      readonly name: "put";
      readonly key: string;
      readonly value: Uint8Array;
      readonly options: WriteOptions;
    }
  | {
      readonly name: "get";
      readonly key: string;
      readonly options: ReadOptions;
      /** If it is present, the read waits for a change of the key. */
      readonly wait?: Wait;
    }
  | { readonly name: "del"; readonly key: string; readonly options: WriteOptions }
  | { readonly name: "list"; readonly options: ListRowsOptions }
  | { readonly name: "count"; readonly options: RowSelection & ReadOptions }
  | {
      readonly name: "atomic";
      readonly operation: AtomicOperation;
      readonly options: WriteOptions;
    }
  | {
      readonly name: "delrange";
      readonly selection: RowSelection;
      readonly options: DeleteRowsOptions;
    }
  | {
      readonly name: "txn";
      readonly transaction: TransactionCommand;
      readonly options: WriteOptions;
    }
  | DeclaredQuestion;

export type ReplCommand =
  | Question
  | { readonly name: "watch"; readonly options: WatchOptions }
  | StreamQuestion
  | { readonly name: "help"; readonly command: CommandName | null }
  /** Null shows the current mode. */
  | { readonly name: ".mode"; readonly mode: Mode | null }
  /** Null shows the current setting. */
  | { readonly name: ".timing"; readonly isOn: boolean | null }
  | { readonly name: "exit" };
