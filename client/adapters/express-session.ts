/** A store for express-session: `session({ store: sessionStore(session, kv), secret, … })`. */

import type { Client, TypedEntry } from "../client.ts";
import { asOneWrite } from "../values/call-effect.ts";
import { json } from "../values/json.ts";
import { KvError } from "../values/error.ts";
import { millisecondsOf, type Duration } from "../values/time.ts";
import { clearPrefix } from "./clear.ts";
import { lifetimesOf, type ExpiryOptions } from "./expiry.ts";
import { checkOptions } from "../requests/option-checks.ts";
import { unexpired } from "./unexpired.ts";

/** The part of `express-session` that the store uses. The caller passes it, so this library has no dependency. */
export interface SessionLibrary<Store> {
  readonly Store: abstract new () => Store;
}

export interface SessionStoreOptions extends ExpiryOptions {
  /** The prefix of all keys, so that `clear` deletes only sessions. Default: `session/`. */
  readonly prefix?: string;
  /** The time to live of sessions whose cookie ends with the browser. Default: one day. */
  readonly ttl?: Duration;
}

interface Cookie {
  /** `false` if the program has set it to that, for a cookie that ends with the browser. */
  readonly expires?: Date | string | false | null;
}

interface SessionData {
  readonly cookie?: Cookie | undefined;
}

/** The library expects an invalid date of the cookie to be stored as null. */
const cookieOf = ({ cookie }: SessionData): SessionData["cookie"] =>
  (JSON.parse(JSON.stringify({ cookie })) as SessionData).cookie;

type Done<Result> = (error?: unknown, result?: Result) => void;

/** Errors of the callbacks are `KvError`s. A session lives as long as its cookie. */
export function sessionStore<Store>(
  library: SessionLibrary<Store>,
  kv: Client,
  given: SessionStoreOptions = {},
): Store {
  const { prefix = "session/", ttl = "1d", expiry } = checkOptions("sessionStore", given);
  const sessions = kv.typed(json<SessionData>(), prefix);
  const otherwiseMs = millisecondsOf(ttl, "ttl");
  const lifeMs = (cookie: Cookie | undefined): number => {
    const endMs = cookie?.expires ? new Date(cookie.expires).getTime() : Number.NaN;
    return Number.isNaN(endMs) ? otherwiseMs : endMs - Date.now();
  };
  /** A key can outlive its cookie, because a time to live pauses during an outage and in a backup. */
  const isLive = (
    entry: TypedEntry<SessionData | null> | undefined,
  ): entry is TypedEntry<SessionData> =>
    unexpired(entry) !== undefined && lifeMs(entry?.value?.cookie) > 0;
  const lifetimeOf = lifetimesOf(expiry);

  class SessionStore extends (library.Store as abstract new () => object) {
    get(id: string, done: Done<SessionData>): void {
      answer(
        sessions.get(id).then((entry) => (isLive(entry) ? entry.value : undefined)),
        done,
      );
    }

    set(id: string, session: SessionData, done?: Done<void>): void {
      answer(set(id, session), done);
    }

    /** Called instead of `set` if only the cookie of the session has changed. */
    touch(id: string, session: SessionData, done?: Done<void>): void {
      answer(
        asOneWrite(() => touch(id, session)),
        done,
      );
    }

    destroy(id: string, done?: Done<void>): void {
      answer(
        sessions.delete(id).then(() => undefined),
        done,
      );
    }

    length(done: Done<number>): void {
      answer(sessions.count(), done);
    }

    all(done: Done<Record<string, SessionData>>): void {
      answer(all(), done);
    }

    clear(done?: Done<void>): void {
      answer(clearPrefix(kv, prefix), done);
    }
  }

  async function set(id: string, session: SessionData): Promise<void> {
    const leftMs = lifeMs(session.cookie);
    if (leftMs > 0)
      await sessions.put(id, { ...session, cookie: cookieOf(session) }, lifetimeOf(leftMs));
    else await sessions.delete(id);
  }

  /** Stores the cookie, because express-session takes the end of the session from it. The other data stays. */
  async function touch(id: string, session: SessionData): Promise<void> {
    const cookie = cookieOf(session);
    const leftMs = lifeMs(cookie);
    if (leftMs <= 0) return set(id, { cookie });
    const stored = await sessions.get(id);
    if (!isLive(stored)) return;
    try {
      const options = { ...lifetimeOf(leftMs), ifMatch: stored.revision };
      await sessions.put(id, { ...stored.value, cookie }, options);
    } catch (error) {
      // If another request has written or deleted the session meanwhile, that write counts as the later one.
      if (!KvError.is(error, "condition_failed")) throw error;
    }
  }

  async function all(): Promise<Record<string, SessionData>> {
    const found: [string, SessionData][] = [];
    for await (const entry of sessions.list()) {
      if (isLive(entry)) found.push([entry.key, entry.value]);
    }
    return Object.fromEntries(found);
  }

  return new SessionStore() as Store;
}

function answer<Result>(promise: Promise<unknown>, done?: Done<Result>): void {
  const tell = (error: unknown, result?: unknown): void => {
    if (done === undefined && error !== null)
      console.error("kv: the session store has failed", error);
    // An error that the callback throws is the program's, and no rejection of this promise.
    queueMicrotask(() => done?.(error, result as Result));
  };
  void promise.then((result) => tell(null, result), tell);
}
