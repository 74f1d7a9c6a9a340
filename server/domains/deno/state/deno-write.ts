/**
 * Writes to Deno KV databases. A database is a set of hidden rows: the key of a row is `denoPrefix` and the bytes of the
 * Deno key, each as one character. So rows are in the order of the bytes. The content type of a row says how its value is
 * encoded.
 */

import type { ChainLink } from "../../../state/commands/batch.ts";
import { Buffer } from "node:buffer";
import type { Index } from "../../../raft/entry.ts";

export const denoRowsPrefix = "\0deno/";

export const denoChecksMax = 100;
export const denoMutationsMax = 1_000;
/** Maximum bytes of a key. The end of a range may have one more. */
export const denoKeyBytesMax = 2_048;
export const denoValueBytesMax = 65_536;
export const denoNameBytesMax = 64;

/** Bytes as a text with one character for each, so that texts have the order of the bytes. */
export type ByteText = string;

/** `null`: serialized by V8. `u64`: an unsigned integer of 8 bytes, the lowest first. `bytes`: a `Uint8Array`. */
export type DenoEncoding = null | "u64" | "bytes";

export interface DenoValue {
  readonly encoding: DenoEncoding;
  readonly data: Uint8Array;
}

/** Holds if the row has this revision. A missing row has revision 0. */
export interface DenoCheck {
  readonly key: ByteText;
  readonly revision: number;
}

/** A row has at most one of the two deadlines. */
export interface DenoDeadline {
  readonly ttlMs: number | null;
  /** A date (`dates.ts`). */
  readonly expiresAtMs?: number;
}

export type DenoMutation = { readonly key: ByteText } & (
  | { readonly op: "delete" }
  | ({
      /** `setStamped` adds the versionstamp of the write to the key. */
      readonly op: "set" | "setStamped";
      readonly value: DenoValue;
    } & DenoDeadline)
  | {
      /** Adds a job, whose value is the message `Enqueue` of the client. `key` is empty. */
      readonly op: "enqueue";
      readonly value: DenoValue;
      /** The time until the job may be taken. Null: at once. */
      readonly ttlMs: number | null;
    }
  | ({ readonly op: "max" | "min"; readonly value: DenoValue } & DenoDeadline)
  | ({
      readonly op: "sum";
      readonly value: DenoValue;
      /** Bounds of the result, serialized by V8. Empty: there is none. */
      readonly min: Uint8Array;
      readonly max: Uint8Array;
      /** A result outside the bounds becomes the nearest bound. Otherwise the write is rejected. */
      readonly clamps: boolean;
    } & DenoDeadline)
);

/** If a check does not hold, or a mutation is rejected, no row changes. */
export interface DenoWriteCommand {
  readonly op: "deno";
  /** An empty name is the database at the path `/`. */
  readonly database: string;
  readonly checks: readonly DenoCheck[];
  readonly mutations: readonly DenoMutation[];
  /** The place of the write in a chain of entries (`batch.ts`). */
  readonly link?: ChainLink;
}

/** The position of a reason is its code in stored results. Add new reasons at the end. */
export const denoRejections = [
  /** The operand of `min` or `max` is not an unsigned integer. */
  "operandNotU64",
  /** The operand is an unsigned integer, and the stored value is not. */
  "valueNotU64",
  /** A value for `sum` is no number. */
  "notANumber",
  /** The stored value is of this kind, and the operand of another one. To an unsigned integer, a bigint can be added. */
  "sumWithU64",
  "sumWithNumber",
  "sumWithBigint",
  /** The sum is outside its bounds. */
  "sumOutOfRange",
  /** Too many rows have a time to live. */
  "deadlinesFull",
  /** The stored value is an unsigned integer of 64 bits. The operand is a bigint outside of that range, or the sum has bounds. */
  "bigintWithU64",
] as const;

export type DenoRejection = (typeof denoRejections)[number];

export interface DenoWriteResult {
  readonly op: "deno";
  readonly revision: Index;
  /** Positions of the checks that do not hold. */
  readonly failedChecks: readonly number[];
  /** Why a mutation was rejected, and its position. */
  readonly rejected: { readonly why: DenoRejection; readonly position: number } | null;
}

/** All rows of a database have keys that begin with it. Keys of users contain no NUL. */
export const denoPrefix = (database: string): string => `${denoRowsPrefix}${database}\0`;

/** The queue of jobs of a database. Its keys are those that a program with rights on the database may write. */
export const denoQueue = (database: string): string => `deno/${database}`;

export const byteText = (bytes: Uint8Array): ByteText =>
  Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength).toString("latin1");

export const bytesOfText = (text: ByteText): Uint8Array => Buffer.from(text, "latin1");

/** A versionstamp has 10 bytes, of which the last two are zero. */
export const versionstampText = (revision: number): string =>
  `${revision.toString(16).padStart(16, "0")}0000`;

declare module "../../../state/commands/command.ts" {
  interface PlainCommands {
    deno: DenoWriteCommand;
  }
  interface CommandResults {
    deno: DenoWriteResult;
  }
}
