/** The message `AtomicWrite` of KV Connect, and its answer. */

import { textOf, type UnsharedBytes } from "../values/bytes.ts";
import { bytesIn, field, fieldsIn, hexOf, messageOf, packedIn, packedOf } from "./message.ts";
import type { MessageField } from "./message.ts";
import type { StoredValue } from "./stored-value.ts";
import type { Enqueued } from "./enqueued.ts";

export interface DenoSet extends StoredValue {
  readonly key: Uint8Array;
  /** The wall time at which the key expires. 0: never. */
  readonly expireAtMs: number;
}

export interface DenoEnqueue extends Enqueued {
  readonly deadlineMs: number;
}

export interface DenoWrite {
  /** The write is only done if none of these keys exists. */
  readonly absent: readonly Uint8Array[];
  readonly sets: readonly DenoSet[];
  readonly enqueues: readonly DenoEnqueue[];
}

/** The numbers of KV Connect. `setStamped` adds the versionstamp of the write to the key. */
const mutationTypes = { set: 1, delete: 2, sum: 3, max: 4, min: 5, setStamped: 9 } as const;

export type DenoMutationType = keyof typeof mutationTypes;

interface Mutation extends Pick<DenoSet, "key" | "expireAtMs"> {
  readonly type: DenoMutationType;
  /** Null for a deletion. */
  readonly stored: StoredValue | null;
}

/** If `versionstamp` is empty, the key has to be missing. */
export const checkField = (key: Uint8Array, versionstamp: Uint8Array): MessageField =>
  field(
    1,
    messageOf([field(1, key), ...(versionstamp.length > 0 ? [field(2, versionstamp)] : [])]),
  );

export function mutationField({ type, key, stored, expireAtMs }: Mutation): MessageField {
  const value =
    stored === null
      ? []
      : [field(2, messageOf([field(1, stored.value), field(2, stored.encoding)]))];
  return field(
    2,
    messageOf([field(1, key), ...value, field(3, mutationTypes[type]), field(4, expireAtMs)]),
  );
}

export function enqueueField({
  payload,
  deadlineMs,
  keysIfUndelivered,
  pausesMs,
}: DenoEnqueue): MessageField {
  const keys = keysIfUndelivered.map((key) => field(3, key));
  return field(
    3,
    messageOf([field(1, payload), field(2, deadlineMs), ...keys, field(4, packedOf(pausesMs))]),
  );
}

export const denoWriteBytes = ({ absent, sets, enqueues }: DenoWrite): UnsharedBytes =>
  messageOf([
    ...absent.map((key) => checkField(key, new Uint8Array())),
    ...sets.map(({ key, expireAtMs, ...stored }) =>
      mutationField({ type: "set", key, stored, expireAtMs }),
    ),
    ...enqueues.map(enqueueField),
  ]);

/** The versionstamp in the answer to a write that was done. */
export const versionstampIn = (answer: Uint8Array): string =>
  bytesIn(answer, 2).map(hexOf).join("");

/** The numbers of the checks that did not hold. Null if the write was done. Throws if writing is disabled. */
export function failedChecksIn(answer: Uint8Array): readonly number[] | null {
  let status = 0;
  const failed: number[] = [];
  for (const { number, value } of fieldsIn(answer)) {
    if (number === 1 && typeof value === "number") status = value;
    if (number === 4) failed.push(...(typeof value === "number" ? [value] : packedIn(value)));
  }
  if (status === 1) return null;
  if (status === 2) return failed;
  if (status !== 5) throw new TypeError(`the status of the write is ${status}`);
  const [detail] = bytesIn(answer, 1000).map((bytes) => textOf(bytes));
  throw new TypeError(detail ?? "the disk is full, or the data is above its quota");
}
