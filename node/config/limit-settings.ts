/** `--limits`, `--memory-bytes` and `--history`: limits that concern one node alone, and may therefore differ between the nodes. */

import { UsageError } from "../process/exit.ts";
import { http1Limits, type Http1Limits } from "../../server/api/http/http-limits.ts";
import { defaultLimits, type Limits } from "../../server/limits.ts";
import type { Setting } from "./flag.ts";
import { parseDuration } from "../../server/store/format/duration.ts";
import { parseBytes } from "../../server/store/format/byte-size.ts";

interface Bounds {
  readonly min: number;
  readonly max: number;
}

/**
 * The names are those of `/v1/status`. Limits that all nodes must agree on are not included: all nodes
 * would have to change them at one entry of the log.
 */
const settable = {
  watchersMax: { min: 1, max: 100_000 },
  watchChangesMax: { min: 16, max: 1_000_000 },
  watchBytesMax: { min: 64 << 10, max: 256 << 20 },
  // Clients reconnect if a watch is silent for three times this long.
  watchProgressMs: { min: 100, max: 5_000 },
  listBytesMax: { min: 64 << 10, max: 32 << 20 },
  pendingWritesMax: { min: 16, max: 1_000_000 },
  pendingReadsMax: { min: 16, max: 1_000_000 },
  diskFreeBytesMin: { min: 1 << 20, max: 2 ** 50 },
} as const satisfies Partial<Record<keyof Limits, Bounds>>;

interface HttpSetting extends Bounds {
  as(value: number): Partial<Http1Limits>;
}

const settableHttp: Readonly<Record<string, HttpSetting>> = {
  httpConnectionsMax: { min: 16, max: 1_000_000, as: (connectionsMax) => ({ connectionsMax }) },
  // Rounded up to whole sweeps. `/v1/status` shows the rounded value.
  httpIdleTimeoutMs: {
    min: 1_000,
    max: 86_400_000,
    as: (ms) => ({ idleSweeps: Math.ceil(ms / http1Limits.sweepMs) }),
  },
};

/** The limits that `--limits` takes, by name. */
export const settableLimits: Readonly<Record<string, Bounds>> = { ...settable, ...settableHttp };

const names = Object.keys(settableLimits).join(", ");

export interface LimitSettings {
  readonly limits: Partial<Limits>;
  readonly http: Partial<Http1Limits>;
}

export function parseLimits({ text, from }: Setting): LimitSettings {
  const limits: Partial<Record<keyof Limits, number>> = {};
  let http: Partial<Http1Limits> = {};
  const seen = new Set<string>();
  for (const part of text.split(",")) {
    const [, name = "", digits = ""] = /^([a-zA-Z]+)=(\d{1,16})$/.exec(part.trim()) ?? [];
    const ofHttp = Object.hasOwn(settableHttp, name) ? settableHttp[name] : undefined;
    const bounds = ofHttp ?? boundsOf(name);
    if (bounds === null) {
      throw new UsageError(`${from}: "${part}" is not NAME=NUMBER with one of ${names}`);
    }
    if (seen.has(name)) throw new UsageError(`${from}: ${name} is given twice; use it once`);
    seen.add(name);
    const value = Number(digits);
    if (value < bounds.min || value > bounds.max) {
      throw new UsageError(`${from}: ${name} must be a number from ${bounds.min} to ${bounds.max}`);
    }
    if (ofHttp !== undefined) http = { ...http, ...ofHttp.as(value) };
    else limits[name as keyof typeof settable] = value;
  }
  return { limits, http };
}

const boundsOf = (name: string): Bounds | null =>
  Object.hasOwn(settable, name) ? settable[name as keyof typeof settable] : null;

export const withHttpLimits = (http: Partial<Http1Limits>): Http1Limits => ({
  ...http1Limits,
  ...http,
});

/**
 * The total of all queues in `defaultLimits`. A container needs more, because large requests leave garbage, and the kernel counts
 * the buffers of sockets against the container too.
 */
export const defaultMemoryBytes = 4 * defaultLimits.pendingWriteBytesMax;

/** A checkpoint blocks the node while it copies its pages, so it must not grow without a bound. */
const flushFactorMax = 6;

/** Divides the memory among the queues and the rows that wait for a flush, in the proportion of the defaults. */
export function queueLimits(bytes: number): Partial<Limits> {
  const share = (limit: number): number => Math.floor(bytes * (limit / defaultMemoryBytes));
  return {
    pendingWriteBytesMax: share(defaultLimits.pendingWriteBytesMax),
    uncommittedBytesMax: share(defaultLimits.uncommittedBytesMax),
    responseBytesMax: share(defaultLimits.responseBytesMax),
    inflightBytesMax: Math.max(defaultLimits.appendBytesMax, share(defaultLimits.inflightBytesMax)),
    flushFactor: Math.min(flushFactorMax, Math.max(1, share(defaultLimits.flushFactor))),
  };
}

type HistoryLimits = Partial<Pick<Limits, "historyMs" | "historyBytesMax" | "historyDiskPercent">>;

/** A generation of the history must hold a value of maximum size. */
const bytesMin = 10_000_000;
const msMin = 1_000;

/**
 * `--history`: how long and how much of the changes a node stores.
 * Reads `off`, a time, a size, or both with a comma. A size that is named may take more of the disk than the default.
 */
export function parseHistory({ text, from }: Setting): HistoryLimits {
  if (text === "off") return { historyBytesMax: 0 };
  let limits: HistoryLimits = {};
  for (const part of text.split(",").map((each) => each.trim())) {
    // Both need a unit, because a number alone could be either.
    const ms = /[smhd]$/.test(part) ? (parseDuration(part) ?? 0) : 0;
    const bytes = /b$/i.test(part) ? (parseBytes(part) ?? 0) : 0;
    if (ms >= msMin && limits.historyMs === undefined) limits = { ...limits, historyMs: ms };
    else if (bytes >= bytesMin && limits.historyBytesMax === undefined) {
      limits = { ...limits, historyBytesMax: bytes, historyDiskPercent: 100 };
    } else {
      throw new UsageError(
        `${from}: "${text}" is not off, a time from 1s, a size from 10MB, or both, such as 7d,20GB`,
      );
    }
  }
  return limits;
}
