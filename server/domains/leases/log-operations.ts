/** The operations of transactions on leases, locks and elections, and the reasons for which they fail. */

import type { Rejections } from "../../replica/requests/rejection-text.ts";
import * as codec from "../../state/commands/codecs.ts";
import { ttlMsMax } from "../../state/commands/command.ts";
import { leaseKeysMax, type LeaseOperation } from "../../state/commands/transaction.ts";
import { runOnLeases } from "../../state/keys/lease-operations.ts";
import { addsNothing, administers, type LogOperations } from "../../state/keys/log-operation.ts";
import { keySize, rowOverheadBytes } from "../../state/keys/row-sizes.ts";
import { nameOfQueue } from "../../store/transaction-keys.ts";
import { noRows } from "../../state/keys/declared-needs.ts";
import { addLease, needOfFirstPlace, smallRow } from "../../state/keys/key-needs.ts";
import { leaseKey, placeKey } from "../../state/rows/hidden-rows.ts";

const { key, value, ttlMs, flag, revision, orNull } = codec;
const number = codec.count();

interface OnQueue {
  readonly key: string;
}

/** Requests cannot contain these operations. `SessionPort` makes them, and checks rights of its own. */
const onLease = {
  ...administers,
  run: runOnLeases,
  names: noRows,
  others: noRows,
  mostBytes: addsNothing,
};

/** A lock or an election counts as the key of its name. */
const onQueue = {
  ...onLease,
  keys: (operation: OnQueue) => [nameOfQueue(operation.key)].filter((name) => name !== null),
  tracedKeys: (operation: OnQueue) => [operation.key],
};

const placeBytes = (operation: OnQueue & { readonly value: Uint8Array }): number =>
  rowOverheadBytes + keySize(operation.key) + operation.value.byteLength;

export const leaseOperations: LogOperations<LeaseOperation> = {
  leaseGrant: {
    ...onLease,
    forms: [{ code: 16, fields: { ttlMs } }],
    result: { code: 13, fields: { lease: revision } },
    mostBytes: () => 2 * rowOverheadBytes,
  },
  leaseRenew: {
    ...onLease,
    forms: [{ code: 17, fields: { lease: number } }],
    result: { code: 14, fields: { ttlMs: codec.count(ttlMsMax) } },
    others: ({ lease }, list) => list.key(leaseKey(lease), smallRow),
  },
  leaseRevoke: {
    ...onLease,
    forms: [{ code: 18, fields: { lease: number } }],
    result: { code: 15, fields: { deleted: codec.count(leaseKeysMax) } },
    failsEarly: true,
    others: ({ lease }, list) => addLease(list, lease, "delete"),
  },
  join: {
    ...onQueue,
    forms: [{ code: 19, fields: { key, value, lease: orNull(number), ttlMs, waits: flag } }],
    result: { code: 16, fields: { token: orNull(revision), lease: orNull(number), isFirst: flag } },
    mostBytes: placeBytes,
    others(operation, list) {
      if (operation.lease !== null) addLease(list, operation.lease, "count");
      list.add(needOfFirstPlace(operation.key));
    },
  },
  leave: {
    ...onQueue,
    forms: [{ code: 20, fields: { key, token: number } }],
    result: { code: 17, fields: { left: flag } },
    names: (operation, names) => names.key(placeKey(operation.key, operation.token), "delete"),
    others: ({ token }, list) => addLease(list, token, "delete"),
  },
  setValue: {
    ...onQueue,
    forms: [{ code: 21, fields: { key, token: number, value } }],
    result: { code: 18, fields: { revision } },
    mostBytes: placeBytes,
    names: (operation, names) =>
      names.key(placeKey(operation.key, operation.token), {
        valueBytes: operation.value.byteLength,
      }),
  },
};

export const leaseRejections: Rejections<"leases"> = {
  leaseGone: {
    code: 1,
    failure: "not_found",
    field: "lease",
    text: (_, lease) => `there is no lease ${lease}: it has expired, or was revoked`,
  },
  leaseFull: {
    code: 2,
    text: (_, lease, max) => `lease ${lease} already has ${max} keys, the maximum`,
  },
  leasedKeysFull: { code: 3, text: (_, max) => `${max} keys already have a lease, the maximum` },
  tokenGone: {
    code: 4,
    failure: "not_found",
    field: "lease",
    text: (_, token) => `token ${token} holds no place: it was released, or its lease has ended`,
  },
};
