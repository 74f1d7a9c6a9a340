/** Rate limits that all processes share: `rateLimiter(library, kv, { points: 5, duration: 1 })`. */

import type { Client } from "../client.ts";
import { anyRevision } from "../requests/options.ts";
import { KvError } from "../values/error.ts";
import { addToCounter, lifetimeOf, type Counter } from "./counter.ts";
import { takeUnexpired, unexpired } from "./unexpired.ts";

/** The part of `rate-limiter-flexible` that a limiter uses. The caller passes it, so there is no dependency. */
export interface RateLimiterLibrary<Options, Limiter> {
  /** The class whose results and options do not depend on a database. Its queries are replaced. */
  readonly RateLimiterEtcdNonAtomic: new (options: Options) => Limiter;
}

/** The state of one rate limit after points were consumed. */
interface Consumed {
  readonly points: number;
  /** Null if the points are never given back. */
  readonly expire: number | null;
  readonly isNew: boolean;
}

/** The methods of the library's class that make the result of a call. */
interface ResultMaker {
  _getRateLimiterRes(key: string, points: number, consumed: Consumed): object;
  _afterConsume(resolve: unknown, reject: (reason: unknown) => void, ...more: unknown[]): void;
}

const prefix = "rate-limits/";

/**
 * Takes the options of the library's other limiters, without `storeClient`. Every consumption is one atomic
 * request. A counter has a time to live and no date, because a program whose clock is behind would write expired counters.
 */
export function rateLimiter<Options, Limiter>(
  library: RateLimiterLibrary<Options, Limiter>,
  kv: Client,
  options: Omit<Options, "storeClient">,
): Limiter {
  const Base = library.RateLimiterEtcdNonAtomic as unknown as new (options: object) => ResultMaker;

  /** The library calls these methods on every limiter that uses a database. */
  class KvRateLimiter extends Base {
    async _upsert(
      name: string,
      by: number,
      durationMs: number,
      replaces = false,
    ): Promise<Consumed> {
      const key = prefix + name;
      if (!replaces) return consumedOf(await addToCounter(kv, { key, by, durationMs }));
      // The nodes add only to integers. The library's limiter in memory drops the fraction too.
      const [count, lives] = [Math.trunc(by), lifetimeOf(durationMs)];
      await kv.put(key, String(count), { ...anyRevision, ...lives });
      return consumedOf({ count, ttlMs: lives.ttl, isNew: true });
    }

    async _get(name: string): Promise<Consumed | null> {
      const entry = unexpired(await kv.get(prefix + name));
      if (entry === undefined) return null;
      return consumedOf({ count: Number(entry.text()), ttlMs: entry.ttlMs, isNew: false });
    }

    async _delete(name: string): Promise<boolean> {
      return (await takeUnexpired(kv, prefix + name)) !== undefined;
    }

    /** The points are consumed by now. The library may block the key with a second write, which can fail. */
    override _afterConsume(
      resolve: unknown,
      reject: (reason: unknown) => void,
      ...more: unknown[]
    ): void {
      const fail = (reason: unknown): void =>
        reject(KvError.is(reason) ? reason.withOutcome("unknown") : reason);
      super._afterConsume(resolve, fail, ...more);
    }

    /** The library takes every consumption from 0 points for the first one, also after a reward. */
    override _getRateLimiterRes(key: string, points: number, consumed: Consumed): object {
      const result = super._getRateLimiterRes(key, points, consumed);
      return Object.assign(result, {
        isFirstInDuration: consumed.isNew,
        consumedPoints: consumed.points,
      });
    }
  }

  return new KvRateLimiter({ ...options, storeClient: kv }) as Limiter;
}

const consumedOf = ({ count, ttlMs, isNew }: Counter): Consumed => ({
  points: count,
  expire: ttlMs === undefined ? null : Date.now() + ttlMs,
  isNew,
});
