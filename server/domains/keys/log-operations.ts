/** The operations of transactions on keys, and the reasons for which they fail. */

import type { Rejections } from "../../replica/requests/rejection-text.ts";
import * as codec from "../../state/commands/codecs.ts";
import {
  keyForm,
  putForms,
  putResultForm,
  rowCodec,
  touchForms,
} from "../../state/commands/key-forms.ts";
import type { KeyRange } from "../../state/commands/key-range.ts";
import { keyBytesMax } from "../../state/commands/row.ts";
import { rangeRowsMax, type KeyOperation } from "../../state/commands/transaction.ts";
import {
  holdDates,
  resumeDates,
  runAppend,
  runDelete,
  runDeleteRange,
  runGet,
  runGetDelete,
  runOnNumber,
  runPut,
  runRange,
  runRevision,
  runTouch,
} from "../../state/keys/key-operations.ts";
import {
  addsNothing,
  administers,
  keyGuards,
  readsKey,
  writesKey,
  type LogOperations,
} from "../../state/keys/log-operation.ts";
import { keySize, rowOverheadBytes, rowSize } from "../../state/keys/row-sizes.ts";
import { expiresMsOf, type NewDeadline } from "../../state/commands/dates.ts";
import { noRows, type Names } from "../../state/keys/declared-needs.ts";
import { addLease, namePut, namingKey, rangeNeed, smallRow } from "../../state/keys/key-needs.ts";
import { heldDatesKey } from "../../state/rows/hidden-rows.ts";
import { keyJson } from "./operation-json.ts";

const { key, value, integer, revision, orNull } = codec;

/** The bound of a range may be a little longer than the longest key. */
const bound = codec.text(keyBytesMax + 8);
const range = codec.record<KeyRange>({ start: bound, end: bound });
const rowCount = codec.count(rangeRowsMax);
const deletedRange = { range, limit: orNull(rowCount) };
const addressChoice: codec.Codec<"keep" | "delete"> = {
  bytes: () => 1,
  write: (writer, choice) => writer.boolean(choice === "delete"),
  read: (reader) => (reader.boolean() ? "delete" : "keep"),
};
const row = orNull(rowCodec);
const increment = { key, by: integer, min: orNull(integer), max: orNull(integer) };

const reads = {
  ...readsKey,
  names: namingKey("read"),
  others: noRows,
  fitsInBatch: true,
  mostBytes: addsNothing,
};
const writes = { ...writesKey, others: noRows, fitsInBatch: true, mostBytes: addsNothing };
const onRange = { keys: () => [], mostBytes: addsNothing };
const onNumber = {
  ...writes,
  run: runOnNumber,
  names: namingKey(smallRow),
  mostBytes: (operation: { readonly key: string }) => rowOverheadBytes + keySize(operation.key),
};

const nameWithDeadline = (operation: { readonly key: string } & NewDeadline, names: Names): void =>
  names.key(operation.key, { ...smallRow, expiresMs: expiresMsOf(operation, names.timeMs) });

export const keyOperations: LogOperations<KeyOperation> = {
  put: {
    ...writes,
    forms: putForms,
    result: putResultForm,
    run: runPut,
    mostBytes: rowSize,
    failsEarly: true,
    names: namePut,
    others({ lease }, list) {
      if (lease !== undefined) addLease(list, lease, "count");
    },
    json: keyJson.put,
  },
  get: {
    ...reads,
    forms: [keyForm("get", 3)],
    result: { code: 3, fields: { row } },
    run: runGet,
    json: keyJson.get,
  },
  delete: {
    ...writes,
    forms: [keyForm("delete", 2)],
    result: { code: 2, fields: { deleted: codec.count(1) as codec.Codec<0 | 1> } },
    run: runDelete,
    names: namingKey("delete"),
    json: keyJson.delete,
  },
  getdel: {
    ...writes,
    forms: [keyForm("getdel", 4)],
    result: { code: 4, fields: { row } },
    run: runGetDelete,
    names: namingKey("delete"),
    json: keyJson.getdel,
  },
  revision: {
    ...reads,
    forms: [keyForm("revision", 5)],
    result: { code: 5, fields: { revision: orNull(revision) } },
    run: runRevision,
    json: keyJson.revision,
  },
  deleteRange: {
    ...onRange,
    forms: [
      { code: 6, when: ({ addresses }) => addresses === undefined, fields: deletedRange },
      { code: 40, fields: { ...deletedRange, addresses: addressChoice } },
    ],
    needsFeature: ({ addresses }) =>
      addresses === undefined
        ? null
        : { feature: "queue-parts", subject: "a deletion that keeps the queues in its range" },
    // Before the feature, a deletion takes the addresses in its range with it.
    withoutFeature: ({ addresses, ...earlier }, rows) =>
      addresses === "keep" && keyGuards().some((each) => each.hasAddressesIn(rows, earlier.range))
        ? null
        : earlier,
    result: { code: 6, fields: { deleted: rowCount } },
    run: runDeleteRange,
    rights: (operation) => ({ action: "write", range: operation.range }),
    failsEarly: true,
    others: (operation, list) =>
      list.add(rangeNeed(operation.range, operation.limit ?? rangeRowsMax, "delete")),
    json: keyJson.deleteRange,
  },
  range: {
    ...onRange,
    forms: [{ code: 7, fields: { range, limit: rowCount } }],
    result: { code: 7, fields: { more: codec.flag, rows: codec.list(rangeRowsMax, rowCodec) } },
    run: runRange,
    rights: (operation) => ({ action: "read", range: operation.range }),
    others: (operation, list) => list.add(rangeNeed(operation.range, operation.limit, "read")),
    json: keyJson.range,
  },
  incr: {
    ...onNumber,
    forms: [
      { code: 8, when: ({ ttlMs }) => ttlMs === undefined, fields: increment },
      { code: 13, fields: { ...increment, ttlMs: codec.ttlMs } },
    ],
    result: { code: 8, fields: { value: integer, revision } },
    failsEarly: true,
    names: nameWithDeadline,
    json: keyJson.incr,
  },
  max: {
    ...onNumber,
    forms: [{ code: 9, fields: { key, value: integer } }],
    result: { code: 9, fields: { value: integer, revision } },
    json: keyJson.max,
  },
  min: {
    ...onNumber,
    forms: [{ code: 10, fields: { key, value: integer } }],
    result: { code: 10, fields: { value: integer, revision } },
    json: keyJson.min,
  },
  append: {
    ...writes,
    forms: [{ code: 11, fields: { key, value } }],
    result: { code: 11, fields: { value, revision } },
    run: runAppend,
    mostBytes: (operation) => onNumber.mostBytes(operation) + operation.value.byteLength,
    names: (operation, names) =>
      names.key(operation.key, { ...smallRow, value: operation.value, isAppended: true }),
    json: keyJson.append,
  },
  touch: {
    ...writes,
    forms: touchForms,
    result: { code: 12, fields: { row } },
    run: runTouch,
    names: nameWithDeadline,
    json: keyJson.touch,
  },
  holdDates: {
    ...administers,
    forms: [{ code: 30, fields: {} }],
    run: holdDates,
    mostBytes: addsNothing,
    names: (_, names) => names.key(heldDatesKey, smallRow),
    others: noRows,
  },
  resumeDates: {
    ...administers,
    forms: [{ code: 31, fields: {} }],
    run: resumeDates,
    mostBytes: addsNothing,
    names: (_, names) => names.key(heldDatesKey, "delete"),
    others: noRows,
  },
};

export const keyRejections: Rejections<"keys"> = {
  deadlinesFull: {
    code: 0,
    field: "ttl",
    text: (_, max) => `there are already ${max} keys with a TTL and leases, the maximum`,
  },
  noDeadlineToKeep: {
    code: 60,
    field: "ttl",
    text: (name) =>
      `${name} is missing or has expired, so it has no deadline to keep; to create it, give a time to live or omit "keep"`,
  },
  rangeTooLarge: {
    code: 5,
    failure: "too_large",
    field: "limit",
    text: (_, max) =>
      `the range has more than ${max} rows, the maximum for one deletion; name a smaller range or a limit`,
  },
  notAnInteger: {
    code: 6,
    field: "key",
    text: (name) => `the value of ${name} is not a decimal integer of 64 bits`,
  },
  integerOverflow: {
    code: 7,
    field: "by",
    text: (name) => `the result for ${name} is not an integer of 64 bits`,
  },
  belowMinimum: {
    code: 8,
    field: "min",
    text: (name, number, min) => `${name} is ${number} and would be below ${min}`,
  },
  aboveMaximum: {
    code: 9,
    field: "max",
    text: (name, number, max) => `${name} is ${number} and would be above ${max}`,
  },
  valueTooLong: {
    code: 10,
    failure: "too_large",
    field: "value",
    text: (name, bytes, max) =>
      `the value of ${name} would have ${bytes} bytes; the maximum is ${max}`,
  },
  resultsTooLarge: {
    code: 11,
    failure: "too_large",
    text: (_, bytesMax, rowsMax) =>
      `the results have more than ${bytesMax} bytes or ${rowsMax} rows; ask for less`,
  },
};
