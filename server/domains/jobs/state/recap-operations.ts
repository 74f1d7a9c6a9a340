/** The operations of transactions on recaps (`recap-sheets.ts`). All but `eraseRecaps` have the result of a delete. */

import * as codec from "../../../state/commands/codecs.ts";
import { keyBytesMax } from "../../../state/commands/row.ts";
import { noRows } from "../../../state/keys/declared-needs.ts";
import { addsNothing, administers, type LogOperations } from "../../../state/keys/log-operation.ts";
import { keySize } from "../../../state/keys/row-sizes.ts";
import { duePrefix } from "./job-rows.ts";
import { continueRangeErasure } from "./recap-ranges.ts";
import { eraseRecaps, setRecaps, shedRecaps, trimRecaps } from "./recap-sheets.ts";
import { recapSettingsKey, type RecapFilter } from "./recaps.ts";
import { sheetNameLength } from "./sheet-codec.ts";
import { rightsOnJobs } from "./transaction-rule.ts";

declare module "../../../state/commands/transaction.ts" {
  interface Operations {
    readonly recaps: RecapOperation;
  }
  interface OperationResults {
    readonly recaps: { readonly op: "eraseRecaps"; readonly erased: number };
  }
}

type RecapOperation =
  | SetRecapsOperation
  | EraseRecapsOperation
  | { readonly op: "trimRecaps" }
  | { readonly op: "shedRecaps" };

/** Changes the `RecapSettings` of a queue. A field that is null keeps its value. */
export interface SetRecapsOperation {
  readonly op: "setRecaps";
  readonly queue: string;
  readonly all: boolean | null;
  readonly bytes: number | null;
}

/** Erases the matching recaps in the named sheets. A node has found these, so that no entry searches a whole queue. */
export interface EraseRecapsOperation extends RecapFilter {
  readonly op: "eraseRecaps";
  readonly queue: string;
  readonly sheets: readonly string[];
}

export const erasedSheetsMax = 1_000;

export const recapsFeature = { feature: "queue-parts", subject: "a record of a job" } as const;

const common = { needsFeature: () => recapsFeature, names: noRows, failsEarly: true };
const onQueue = {
  ...common,
  rights: rightsOnJobs,
  keys: ({ queue }: { readonly queue: string }): string[] => [duePrefix(queue)],
};
const slice = { ...common, ...administers, mostBytes: addsNothing };
const done = { op: "delete", deleted: 0 } as const;
const name = codec.orNull(codec.text(keyBytesMax));
const sheets = codec.list(erasedSheetsMax, codec.text(sheetNameLength));
const settings = { all: codec.orNull(codec.flag), bytes: codec.orNull(codec.count()) };

export const recapOperations: LogOperations<RecapOperation> = {
  setRecaps: {
    ...onQueue,
    forms: [{ code: 50, fields: { queue: codec.key, ...settings } }],
    run(operation, run) {
      setRecaps(run, operation);
      return done;
    },
    mostBytes: ({ queue }) => 2 * keySize(recapSettingsKey(queue)),
  },
  eraseRecaps: {
    ...onQueue,
    forms: [{ code: 51, fields: { queue: codec.key, id: name, group: name, sheets } }],
    result: { code: 51, fields: { erased: codec.count() } },
    run: (operation, run) => ({ op: operation.op, erased: eraseRecaps(run, operation) }),
    mostBytes: addsNothing,
    others: (operation, list) => list.rehearse(operation.sheets.length, true),
  },
  trimRecaps: {
    ...slice,
    forms: [{ code: 52, fields: {} }],
    run(_, run) {
      if (!continueRangeErasure(run)) trimRecaps(run);
      return done;
    },
  },
  shedRecaps: {
    ...slice,
    forms: [{ code: 53, fields: {} }],
    run(_, run) {
      shedRecaps(run);
      return done;
    },
  },
};
