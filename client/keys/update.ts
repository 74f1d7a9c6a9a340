/**
 * Changes of a value that depend on the value: read, change, and write if no other client has written
 * meanwhile. Otherwise begin again. The node keeps the deadline or the lease of the key, because a `touch` changes
 * no revision, so the condition of the write cannot notice it.
 */

import { bytesOf, type Value } from "../values/bytes.ts";
import { Entry, entryOfJson, type JsonEntry } from "../values/entry.ts";
import { KvError } from "../values/error.ts";
import { isSelected } from "../values/selection.ts";
import type { CallOptions } from "../requests/options.ts";
import { millisecondsOf, pause, type Duration } from "../values/time.ts";
import { dateMsOf, type ExpiryDate } from "../values/date.ts";
import type { Lifetime } from "./lifetime.ts";
import { OwnWrites, type KeyHome, type KeyWrite, type RunReads } from "./own-writes.ts";
import type { Transaction } from "./transaction.ts";

/** Maximum tries. Each one fails because another client has written first. */
const triesMax = 100;
/** Pauses grow by this with each conflict, and are drawn between 0 and their length. */
const pauseStepMs = 2;
const pauseMsMax = 100;

export interface UpdateOptions extends CallOptions {
  /** The key expires after this time. Default: `keep`, which keeps its deadline or its lease. */
  readonly ttl?: Duration;
  /** The key expires at this `Date` or these milliseconds since 1970. Not together with `ttl`. Null means unset. */
  readonly expiresAt?: ExpiryDate | null | undefined;
  /** Default: that of the old value. */
  readonly contentType?: string;
}

/** The methods of the client that an update uses. */
export interface UpdatePort {
  /** Reads a key with its lifetime. */
  readonly row: (key: string, options: CallOptions) => Promise<JsonEntry | undefined>;
  readonly txn: () => Transaction;
  readonly closing: AbortSignal;
  readonly home: KeyHome;
}

/** The new value, or undefined to leave the key as it is. */
export type ChangeOf<Old, New> = (old: Old) => New | undefined | Promise<New | undefined>;

export const isPromised = <T>(result: T | Promise<T>): result is Promise<T> =>
  typeof (result as { then?: unknown } | null | undefined)?.then === "function";

interface NewValue {
  readonly value: Value;
  readonly contentType: string | undefined;
}

interface UpdateTerms extends UpdateOptions {
  readonly key: string;
  /** Whether later calls on the key no longer wait for the update. Only then can its function conflict with itself. */
  readonly hasLeftOrder: () => boolean;
}

/** Resolves to what the key holds in the end. */
export async function update(
  port: UpdatePort,
  { key, ttl = "keep", expiresAt, signal, hasLeftOrder }: UpdateTerms,
  change: ChangeOf<Entry | undefined, NewValue>,
): Promise<Entry | undefined> {
  const call = { signal };
  const ends = signal === undefined ? port.closing : AbortSignal.any([port.closing, signal]);
  const given = expiresAt !== undefined ? { expiresAt } : ttl === "keep" ? null : { ttl };
  /** Null until the first conflict, because it is not known before whether the function returns a promise. */
  let ownWrites: OwnWrites | null = null;
  for (let tries = 1; ; tries++) {
    const row = await port.row(key, call).catch((error: unknown) => {
      throw KvError.is(error) ? error.withOutcome("not_applied") : error;
    });
    const old = row === undefined ? undefined : entryOfJson(row);
    const changed = await (ownWrites?.during(readOf(key), () => change(old)) ?? change(old));
    if (changed === undefined) return old;
    const { value, contentType } = changed;
    const described = contentType === undefined ? {} : { contentType };
    const { succeeded, revision } = await port
      .txn()
      .when({ key, revision: row?.revision ?? 0 })
      .do({ op: "put", key, value, ...described, ...(given ?? { ttl: "keep" }) })
      .commit(call);
    if (succeeded) {
      const createRevision = old?.createRevision ?? revision;
      return new Entry({
        key,
        value: bytesOf(value),
        revision,
        createRevision,
        contentType,
        ...(given === null
          ? { ttlMs: restMsOf(row), expiresAtMs: row?.expiresAtMs }
          : deadlineOf(given)),
      });
    }
    if (tries === triesMax) {
      const detail = `other clients have changed the key before each of ${triesMax} tries`;
      throw new KvError("condition_failed", detail, { outcome: "not_applied" });
    }
    if (hasLeftOrder()) ownWrites ??= new OwnWrites({ home: port.home, ...guardTexts });
    ownWrites?.onConflict();
    await pause(Math.random() * Math.min(pauseMsMax, tries * pauseStepMs), ends);
    await ownWrites?.beforeRepeat(() => ends);
  }
}

const guardTexts = { subject: "`update`", remedy: "return the new value from the function" };

function readOf(key: string): RunReads {
  const keyChangedBy = ({ keys }: KeyWrite): string | undefined =>
    (typeof keys === "string" ? keys === key : isSelected(key, keys)) ? key : undefined;
  return { keyChangedBy, noteWrite: keyChangedBy };
}

/** At least 1, also for a key that is due but not deleted yet. */
const restMsOf = (row: JsonEntry | undefined): number | undefined =>
  row?.ttlMs === undefined || row.lease !== undefined ? undefined : Math.max(1, row.ttlMs);

function deadlineOf({ ttl = 0, expiresAt }: Lifetime): Pick<Entry, "ttlMs" | "expiresAtMs"> {
  if (expiresAt === undefined || expiresAt === null) return { ttlMs: millisecondsOf(ttl, "ttl") };
  const expiresAtMs = dateMsOf(expiresAt);
  return { ttlMs: Math.max(0, expiresAtMs - Date.now()), expiresAtMs };
}
