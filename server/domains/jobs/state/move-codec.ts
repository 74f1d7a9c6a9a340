/** Encodes a `JobMove` within a transaction: its kind, and then all fields in a fixed order. */

import { waitNamesMax } from "../../../../client/wire/step-records.ts";
import { neverMs } from "./job-rows.ts";
import {
  bytesPerUnit,
  fieldBytes,
  type Reader,
  type Writer,
} from "../../../state/commands/msgpack.ts";
import { keyBytesMax } from "../../../state/commands/row.ts";
import { moveKinds, type JobMove } from "../../../state/commands/transaction.ts";

/** Maximum bytes of the fields that are no texts, and of the time that follows. */
const numbersBytes = 40;

/** Maximum bytes of the encoded move. */
export const moveBytes = ({ error = "", errorDetail = "", waitsFor = [] }: JobMove): number =>
  [error, errorDetail, ...waitsFor].reduce(
    (bytes, text) => bytes + fieldBytes(text.length * bytesPerUnit),
    numbersBytes,
  );

export function writeMove(writer: Writer, move: JobMove): void {
  const { kind, ms = null, isSuspect = false, wakeAt = null, waitsFor = [] } = move;
  writer.byte(moveKinds.indexOf(kind)).countOrNil(ms).boolean(isSuspect);
  writer.textOrNil(move.error ?? null).textOrNil(move.errorDetail ?? null);
  writer.countOrNil(wakeAt).array(waitsFor.length);
  for (const name of waitsFor) writer.text(name);
}

export function readMove(reader: Reader): JobMove | null {
  const kind = reader.oneOf(moveKinds);
  if (kind === null) return null;
  return {
    kind,
    ms: reader.countOrNil(neverMs) ?? undefined,
    isSuspect: reader.boolean(),
    error: reader.textOrNil(keyBytesMax) ?? undefined,
    errorDetail: reader.textOrNil(keyBytesMax) ?? undefined,
    wakeAt: reader.countOrNil() ?? undefined,
    waitsFor: reader.list(waitNamesMax, () => reader.text(keyBytesMax)),
  };
}
