/**
 * Encodes commands as MessagePack arrays that begin with a code:
 *
 * | array | command |
 * |---|---|
 * | `[1, key, value, contentType or nil]` | put |
 * | `[2, key]` | delete |
 * | `[3, …]` | transaction (`transaction-codec.ts`) |
 * | `[4, request key, fingerprint, command]` | a command other than `expire`, executed at most once |
 * | `[5, key, value, contentType or nil, ttlMs]` | put with a time to live |
 * | `[6, nil]` | expire |
 * | `[8, request key, fingerprint, command]` | like 4, and the key has a short life |
 * | `[9, …]`, `[10, …]` | batch (`batch-codec.ts`) |
 * | `[12, [key…], wallMs or nil]` | expire these keys; a sweep if the list is empty |
 * | any other code | the command that a domain declares with it (`CommandCodec`) |
 *
 * A later version that adds a command must use the next code, in an array of at most 15 fields. Then this
 * version can tell two cases apart. At an unknown code the node stops, because a later version may know the
 * command. A known code with invalid fields is rejected by every node.
 */

import { encodeBatch, isBatchCode, readBatchCommand } from "./batch-codec.ts";
import type { ChainLink } from "./batch.ts";
import {
  fingerprintBytes,
  namedKeysMax,
  requestKeyBytesMax,
  ttlMsMax,
  type Command,
  type ExpireCommand,
  type NewerCommand,
  type OnceCommand,
  type PlainCommand,
  type RefusedResult,
} from "./command.ts";
import { contentTypeBytesMax, keyBytesMax, valueBytesMax } from "./row.ts";
import { fieldBytes, int64Bytes, isKey, Reader, textFieldBytes, Writer } from "./msgpack.ts";
import {
  isReadOperation,
  type TransactionOperation,
  type TransactionCommand,
} from "./transaction.ts";
import { encodeTransaction, readTransaction, transactionCode } from "./transaction-codec.ts";
import { domainTable } from "../../base/domain-tables.ts";
import { assert, must } from "../../base/assert.ts";

const putCode = 1;
const deleteCode = 2;
const onceCode = 4;
const putWithTtlCode = 5;
const expireCode = 6;
const shortOnceCode = 8;
const namedExpireCode = 12;
/** Maximum code: the greatest number that MessagePack writes in one byte. */
const codeMax = 0x7f;

/** One array in which a declared command is stored. */
export interface CommandForm<Own extends PlainCommand = PlainCommand> {
  readonly code: number;
  /** The length of the array, with the code. */
  readonly fields: number;
  /** `reader` is after the code. Null if the fields are invalid. */
  read(reader: Reader): Own | null;
  /** The command has a `link`, which is its place in a chain of entries (`batch.ts`). Default: false. */
  readonly isLinked?: boolean;
}

/** The bytes of a command that a domain adds to the machine of the keys. `server/state/keys/execute.ts` has the rest of its declaration. */
export interface CommandCodec<Own extends PlainCommand = PlainCommand> {
  readonly op: Own["op"];
  /** Names the command in the result of an invalid entry. */
  readonly noun: string;
  readonly forms: readonly CommandForm<Own>[];
  encode(command: Own): Uint8Array;
  /** Whether the command can make the data larger. Default: it can. */
  takesRoom?(command: Own): boolean;
}

const declared = domainTable(
  (domains: readonly { readonly commands?: readonly CommandCodec[] }[]) => {
    const codecs = domains.flatMap(({ commands = [] }) => commands);
    const forms = new Map<number | undefined, CommandForm & Pick<CommandCodec, "noun">>();
    const own = [
      putCode,
      deleteCode,
      transactionCode,
      onceCode,
      putWithTtlCode,
      expireCode,
      shortOnceCode,
      namedExpireCode,
    ];
    for (const { noun, forms: ofCodec } of codecs) {
      for (const form of ofCodec) {
        const isTaken = own.includes(form.code) || isBatchCode(form.code) || forms.has(form.code);
        assert(!isTaken, "each form of a command has a code of its own");
        forms.set(form.code, { ...form, noun });
      }
    }
    const lastCode = Math.max(namedExpireCode, ...forms.values().map(({ code }) => code));
    return { byOp: new Map(codecs.map((codec) => [codec.op, codec])), forms, lastCode };
  },
);

const codecOf = ({ op }: PlainCommand): CommandCodec =>
  must(declared().byOp.get(op), "a domain declares the command");

export function encodeCommand(command: Command): Uint8Array {
  if (command.op === "once") return encodeOnce(command, encodeCommand(command.command));
  if (command.op === "expire") return encodeExpire(command);
  if (command.op === "transaction") return encodeTransaction(command);
  if (command.op === "batch") return encodeBatch(command);
  if (command.op !== "put" && command.op !== "delete") return codecOf(command).encode(command);
  const keyBytes = textFieldBytes(command.key);
  if (command.op === "delete") {
    return new Writer(2 + keyBytes).byte(0x92).byte(deleteCode).text(command.key).done();
  }
  const { contentType, ttlMs } = command;
  const typeBytes = contentType === null ? 1 : textFieldBytes(contentType);
  const bytes = keyBytes + fieldBytes(command.value.byteLength) + typeBytes;
  const writer = new Writer(2 + bytes + (ttlMs === undefined ? 0 : int64Bytes));
  if (ttlMs === undefined) writer.byte(0x94).byte(putCode);
  else writer.byte(0x95).byte(putWithTtlCode);
  writer.text(command.key).bytes(command.value).textOrNil(contentType);
  if (ttlMs !== undefined) writer.count(ttlMs);
  return writer.done();
}

function encodeExpire({ keys, wallMs }: ExpireCommand): Uint8Array {
  if (keys === undefined && wallMs === undefined) return Uint8Array.of(0x92, expireCode, 0xc0);
  const named = keys ?? [];
  const bytes = named.reduce((sum, key) => sum + textFieldBytes(key), 2 + 2 * int64Bytes);
  const writer = new Writer(bytes).byte(0x93).byte(namedExpireCode).array(named.length);
  for (const key of named) writer.text(key);
  return writer.countOrNil(wallMs ?? null).done();
}

export const isExpire = (data: Uint8Array, start: number): boolean =>
  data[start] === 0x92
    ? data[start + 1] === expireCode
    : data[start] === 0x93 && data[start + 1] === namedExpireCode;

function decodeExpire(data: Uint8Array, start: number): ExpireCommand | RefusedResult {
  if (data[start + 1] === expireCode) {
    const isWhole = data.byteLength === start + 3 && data[start + 2] === 0xc0;
    return isWhole ? { op: "expire" } : refused("command");
  }
  const reader = new Reader(data, start + 2);
  // The keys of leases and of Deno KV are hidden, and may be longer than the keys of users.
  const keys = reader.list(namedKeysMax, () => reader.text(valueBytesMax));
  const wallMs = reader.countOrNil();
  if (!reader.isAtEnd) return refused("command");
  return { op: "expire", ...(keys.length > 0 && { keys }), ...(wallMs !== null && { wallMs }) };
}

/** `command` is the encoded inner command. */
export function encodeOnce(
  { requestKey, fingerprint, isShortLived }: Omit<OnceCommand, "command">,
  command: Uint8Array,
): Uint8Array {
  const bytes = textFieldBytes(requestKey) + fieldBytes(fingerprint.byteLength);
  const writer = new Writer(2 + bytes + command.byteLength);
  const code = isShortLived ? shortOnceCode : onceCode;
  writer.byte(0x94).byte(code).text(requestKey).bytes(fingerprint);
  return writer.encoded(command).done();
}

const hasOperations = (code: number | undefined): boolean =>
  code !== putCode && (code === transactionCode || isBatchCode(code) || declared().forms.has(code));

/** Operations that cannot make the data larger. */
const roomless: ReadonlySet<TransactionOperation["op"]> = new Set([
  ...(["delete", "deleteRange", "getdel", "leaseRevoke", "leave", "resumeDates"] as const),
  ...(["get", "range", "revision", "leaseRenew"] as const),
]);

/** Whether the command can make the data larger, on some rows. An idempotency key is stored, so it takes room. */
export function takesRoom(data: Uint8Array): boolean {
  const code = data[1];
  if (isExpire(data, 0)) return false;
  if (data[0] === 0x92) return code !== deleteCode;
  if (!hasOperations(code)) return true;
  const command = decodePlain(data, 0);
  if (isUnusable(command)) return true;
  if (command.op !== "transaction" && command.op !== "batch")
    return codecOf(command).takesRoom?.(command) ?? true;
  const transactions = command.op === "batch" ? command.transactions : [command];
  const operations = transactions.flatMap(({ then, otherwise }) => [...then, ...otherwise]);
  return operations.some(({ op }) => !roomless.has(op));
}

/** The place of a command in its chain. Undefined if it cannot be in one. */
export const linkOf = (command: PlainCommand): ChainLink | undefined =>
  command.op === "batch" ? command : "link" in command ? command.link : undefined;

/** The place of an entry in its chain. Null for other commands, and for a batch without a key, which is in no chain. */
export function chainLinkIn(
  data: Uint8Array,
): (ChainLink & Pick<OnceCommand, "requestKey">) | null {
  const code = isOnce(data, 0) ? data[readOnce(data, 0).commandStart + 1] : undefined;
  if (!isBatchCode(code) && declared().forms.get(code)?.isLinked !== true) return null;
  const once = decodeCommand(data);
  if (once.op !== "once") return null;
  const link = linkOf(once.command);
  return link ? { requestKey: once.requestKey, after: link.after, hasNext: link.hasNext } : null;
}

/** Whether the command of any machine has an idempotency key that does not state a short life. */
export const hasDayKey = (data: Uint8Array): boolean => isOnce(data, 0) && data[1] === onceCode;

/** Whether the command at `start`, or an operation in it, has a code that only a later version knows. */
export function isNewerCommand(data: Uint8Array, start = 0): boolean {
  const at = isOnce(data, start) ? readOnce(data, start).commandStart : start;
  const code = data[at + 1];
  if (!hasOperations(code)) return hasNewerCode(data, at);
  return decodeCommand(data, start).op === "newer";
}

function hasNewerCode(data: Uint8Array, at: number): boolean {
  const isArray = ((data[at] ?? 0) & 0xf0) === 0x90;
  const code = data[at + 1] ?? 0;
  return isArray && code > namedExpireCode && code > declared().lastCode && code <= codeMax;
}

const newer: NewerCommand = { op: "newer" };

/**
 * Decodes the command that begins at `start`. The result may contain views of `data`. Never throws: for
 * invalid bytes it returns a `RefusedResult`, which is equal on every node.
 */
export function decodeCommand(data: Uint8Array, start = 0): Command | RefusedResult | NewerCommand {
  if (isExpire(data, start)) return decodeExpire(data, start);
  return decodeOnce(data, start, decodePlain);
}

/** Decodes a command of one machine, which may be wrapped so that it is executed at most once. */
export function decodeOnce<Inner extends { readonly op: string }>(
  data: Uint8Array,
  start: number,
  decode: (data: Uint8Array, start: number) => Inner | RefusedResult | NewerCommand,
): Inner | OnceCommand<Inner> | RefusedResult | NewerCommand {
  if (!isOnce(data, start)) return decode(data, start);
  const { requestKey, fingerprint, commandStart } = readOnce(data, start);
  if (requestKey === null || !/^[ -~]+$/.test(requestKey)) return refused("command");
  if (fingerprint.byteLength !== fingerprintBytes) return refused("command");
  const command = decode(data, commandStart);
  if (isUnusable(command)) return command;
  return data[start + 1] === shortOnceCode
    ? { op: "once", requestKey, fingerprint, command, isShortLived: true }
    : { op: "once", requestKey, fingerprint, command };
}

const isUnusable = (command: { readonly op: string }): command is RefusedResult | NewerCommand =>
  command.op === "refused" || command.op === "newer";

export const isOnce = (data: Uint8Array, start: number): boolean =>
  data[start] === 0x94 && (data[start + 1] === onceCode || data[start + 1] === shortOnceCode);

/** The entries of a chain have one fingerprint. */
let lastFingerprint: Uint8Array = new Uint8Array();

export function readOnce(data: Uint8Array, start: number) {
  const reader = new Reader(data, start + 2);
  const requestKey = reader.text(requestKeyBytesMax);
  const fingerprint = reader.repeatedBytes(fingerprintBytes, lastFingerprint);
  lastFingerprint = fingerprint;
  return { requestKey, fingerprint, commandStart: reader.offset };
}

function decodePlain(data: Uint8Array, start: number): PlainCommand | RefusedResult | NewerCommand {
  const reader = new Reader(data, start);
  const count = reader.byte();
  const code = reader.byte();
  if (count === 0x92 && code === deleteCode) {
    const key = reader.text(keyBytesMax);
    return reader.isAtEnd && isKey(key) ? { op: "delete", key } : refused("delete");
  }
  const hasTtl = count === 0x95 && code === putWithTtlCode;
  if (hasTtl || (count === 0x94 && code === putCode)) {
    const key = reader.text(keyBytesMax);
    const value = reader.bytes(valueBytesMax);
    const contentType = reader.textOrNil(contentTypeBytesMax);
    const ttlMs = hasTtl ? reader.count(ttlMsMax) : null;
    if (reader.isAtEnd && isKey(key) && ttlMs !== 0) {
      const put = { op: "put", key, value, contentType } as const;
      return ttlMs === null ? put : { ...put, ttlMs };
    }
    return refused("put");
  }
  if (count === 0x94 && code === transactionCode) {
    return readTransaction(reader) ?? (reader.isNewer ? newer : refused("transaction"));
  }
  if (count === 0x94 && isBatchCode(code)) {
    return readBatchCommand(reader, code) ?? (reader.isNewer ? newer : refused("batch"));
  }
  const form = declared().forms.get(code);
  if (form !== undefined && count === 0x90 + form.fields) {
    return form.read(reader) ?? (reader.isNewer ? newer : refused(form.noun));
  }
  return hasNewerCode(data, start) ? newer : refused("command");
}

export const refused = (what: string): RefusedResult => ({
  op: "refused",
  detail: `the log entry is not a valid ${what}; nothing was changed`,
});

/**
 * Whether executing `command` twice has the effect of executing it once, even if other commands run in
 * between. This is false for a put: the second one could overwrite a value that another client has written
 * since.
 */
export function isRepeatable(command: Uint8Array): boolean {
  const decoded = decodeCommand(command);
  if (decoded.op === "once") return true;
  // A new leader sweeps by itself, but reads wait for the expiry of their keys.
  if (decoded.op === "expire") return decoded.keys !== undefined;
  return decoded.op === "transaction" && isRepeatableTransaction(decoded);
}

/**
 * True for reads, and for renewing a lease, which at worst lives a little longer. With conditions a renewal
 * is not repeatable, because the second result could say that a condition does not hold any more.
 */
function isRepeatableTransaction({ conditions, then, otherwise }: TransactionCommand): boolean {
  if ([...then, ...otherwise].every(isReadOperation)) return true;
  return (
    conditions.length === 0 &&
    then.every((operation) => operation.op === "leaseRenew" || isReadOperation(operation))
  );
}
