/** Checks the values of flags and turns them into the options of the store's methods. */

import type {
  DeleteRowsOptions,
  ListRowsOptions,
  Match,
  ReadLevel,
  ReadOptions,
  RowSelection,
  WriteOptions,
} from "../../server/store/options.ts";
import { parseDuration } from "../../server/store/format/duration.ts";
import type { Wait } from "../../server/store/long-poll.ts";
import { requestKeyBytesMax, waitMsMax } from "../../server/state/commands/command.ts";
import { keyBytesMax } from "../../server/state/commands/row.ts";
import { parseInteger, revisionOfText } from "../../server/state/commands/integer.ts";
import { compareKeys } from "../../server/state/commands/key-range.ts";
import type { WatchOptions } from "../../server/store/watching.ts";
import { renderKey, shorten } from "../../server/store/format/terminal-text.ts";

/** The flags of one command line, by name. The value is true for a flag that takes none. */
export type GivenFlags = ReadonlyMap<string, string | true>;

/** An invalid flag, with the error and the correction. */
export interface WrongFlag {
  readonly ok: false;
  readonly flag: string;
  readonly detail: string;
  readonly advice: string;
}

class WrongFlagError extends Error {
  readonly wrong: WrongFlag;

  constructor(flag: string, detail: string, advice: string) {
    super(detail);
    this.wrong = { ok: false, flag, detail, advice };
  }
}

/** Returns what `read` returns, or the first problem that it finds. */
export function readFlags<T>(
  given: GivenFlags,
  read: (flags: FlagReader) => T,
): { readonly ok: true; readonly options: T } | WrongFlag {
  try {
    return { ok: true, options: read(new FlagReader(given)) };
  } catch (error) {
    if (error instanceof WrongFlagError) return error.wrong;
    throw error;
  }
}

const anyInteger = "a 64-bit integer, such as -5";

/** Each method returns an object that has only the options whose flags are present. */
export class FlagReader {
  readonly #given: GivenFlags;

  constructor(given: GivenFlags) {
    this.#given = given;
  }

  write(): WriteOptions {
    const { lease } = this.#lease();
    return {
      ...(lease === undefined ? {} : { lease }),
      ...this.once(),
      ...this.ttl(),
      ...this.#value("if-match", "ifMatch", matchOf, "a revision, such as 12, or *"),
      ...this.#value("if-none-match", "ifNoneMatch", matchOf, "a revision, such as 12, or *"),
      ...this.#value("content-type", "contentType", typeOf, "a media type, such as text/plain"),
    };
  }

  once(): { readonly idempotencyKey?: string } {
    const form = `1 to ${requestKeyBytesMax} printable ASCII characters`;
    return this.#value("idempotency-key", "idempotencyKey", requestKeyOf, form);
  }

  ttl(): { readonly ttlMs?: number } {
    return this.#value("ttl", "ttlMs", parseDuration, "a time, such as 500ms or 30s");
  }

  #lease(): { readonly lease?: number } {
    const given = this.#value("lease", "lease", leaseOf, "the id of a lease, such as 7");
    if (given.lease !== undefined && this.#given.has("ttl")) {
      const detail = "--ttl cannot be combined with --lease";
      throw new WrongFlagError("ttl", detail, "the lease has its own time to live");
    }
    return given;
  }

  read(): ReadOptions {
    const maxStale = this.#value(
      "max-stale",
      "maxStaleMs",
      parseDuration,
      "a time, such as 500ms or 30s",
    );
    // `--max-stale` without `--level` allows a local read. HTTP has the same rule.
    const isBounded = maxStale.maxStaleMs !== undefined && !this.#given.has("level");
    return {
      ...(isBounded ? { level: "local" } : {}),
      ...this.#value("level", "level", levelOf, "linearizable, lease or local"),
      ...this.#value("min-revision", "minRevision", revisionOfText, "a revision, such as 12"),
      ...maxStale,
    };
  }

  /** Undefined if the read does not wait for a change. */
  wait(): Wait | undefined {
    const form = `a time up to ${waitMsMax / 60_000}m, such as 30s`;
    const { ms } = this.#value("wait", "ms", changeWaitOf, form);
    const { after } = this.#value("after", "after", revisionOfText, "a revision, such as 12");
    if (ms !== undefined) return { ms, after };
    if (after === undefined) return undefined;
    throw new WrongFlagError("after", "--after needs --wait", "for example: --wait 30s");
  }

  selection(): RowSelection {
    const { start, end } = { ...this.#key("start"), ...this.#key("end") };
    if (start !== undefined && end !== undefined && compareKeys(start, end) > 0) {
      throw new WrongFlagError("end", "--end comes before --start", "give the smaller key first");
    }
    return {
      ...(start === undefined ? {} : { start }),
      ...(end === undefined ? {} : { end }),
    };
  }

  list(prefix: string): ListRowsOptions {
    const { after } = this.#key("after");
    if (after !== undefined && !after.startsWith(prefix)) {
      const [key, start] = [after, prefix].map((text) => renderKey(shorten(text)));
      const detail = `--after ${key} does not begin with the prefix ${start}`;
      throw new WrongFlagError("after", detail, "use the last key of the previous listing");
    }
    return {
      prefix,
      ...this.selection(),
      ...this.read(),
      ...(after === undefined ? {} : { after }),
      ...this.#limit(),
      ...this.#value("delimiter", "delimiter", delimiterOf, "text, such as /"),
      ...(this.#given.has("reverse") ? { reverse: true } : {}),
      ...(this.#given.has("keys-only") ? { keysOnly: true } : {}),
    };
  }

  deleteRange(): DeleteRowsOptions {
    return { ...this.#limit(), ...this.once() };
  }

  increment(): {
    readonly min: bigint | null;
    readonly max: bigint | null;
    readonly ttlMs?: number;
  } {
    const { min = null } = this.#value("min", "min", parseInteger, anyInteger);
    const { max = null } = this.#value("max", "max", parseInteger, anyInteger);
    if (min !== null && max !== null && min > max) {
      throw new WrongFlagError("max", "--max is less than --min", "swap the two numbers");
    }
    return { min, max, ...this.ttl() };
  }

  watch(): WatchOptions {
    const one = this.#key("key");
    const other = ["start", "end"].find((name) => this.#given.has(name));
    if (one.key !== undefined && other !== undefined) {
      throw new WrongFlagError(
        other,
        `--${other} cannot be combined with --key`,
        "use one of them",
      );
    }
    return {
      ...one,
      ...this.selection(),
      ...this.#value("since", "since", revisionOfText, "a revision, such as 12"),
      ...(this.#given.has("prev") ? { before: true } : {}),
    };
  }

  #limit(): { readonly limit?: number } {
    return this.#value("limit", "limit", limitOf, `a number from 1 to ${limitMax}`);
  }

  #key<Name extends string>(name: Name): { readonly [key in Name]?: string } {
    return this.#value(name, name, keyOf, `1 to ${keyBytesMax} bytes of text`);
  }

  #value<Name extends string, T>(
    flag: string,
    name: Name,
    read: (text: string) => T | null,
    form: string,
  ): { readonly [key in Name]?: T } {
    const text = this.#given.get(flag);
    if (text === undefined) return {};
    const value = read(String(text));
    if (value === null) {
      const shownText = renderKey(shorten(String(text)));
      throw new WrongFlagError(flag, `${shownText} is not a valid --${flag}`, `use ${form}`);
    }
    return { [name]: value } as { [key in Name]?: T };
  }
}

const limitMax = 10_000;

function changeWaitOf(text: string): number | null {
  const waitMs = parseDuration(text);
  return waitMs !== null && waitMs <= waitMsMax ? waitMs : null;
}

const leaseOf = (text: string): number | null => revisionOfText(text) || null;

function limitOf(text: string): number | null {
  const limit = /^\d{1,6}$/.test(text) ? Number(text) : 0;
  return limit >= 1 && limit <= limitMax ? limit : null;
}

const requestKeyOf = (text: string): string | null =>
  text.length <= requestKeyBytesMax && /^[ -~]+$/.test(text) ? text : null;

const matchOf = (text: string): Match | null => (text === "*" ? text : revisionOfText(text));

const typeOf = (text: string): string | null => (/^[ -~]{1,255}$/.test(text) ? text : null);

const delimiterOf = (text: string): string | null => (text === "" ? null : text);

function keyOf(text: string): string | null {
  // UTF-8 never needs fewer bytes than UTF-16 needs units, so long texts need no encoding.
  const isShort = text.length <= keyBytesMax && encoder.encode(text).length <= keyBytesMax;
  return text !== "" && isShort && !text.includes("\0") ? text : null;
}

const encoder = new TextEncoder();

function levelOf(text: string): ReadLevel | null {
  // kv has no separate lease reads. A linearizable read promises at least as much.
  if (text === "lease") return "linearizable";
  return text === "linearizable" || text === "local" ? text : null;
}
