/**
 * Libraries with an adapter in `client/adapters`, and the parts of them that tests use. Their own types are
 * checked in `library-types.test.ts`, so the type check of the project does not need them.
 */

import { createRequire } from "node:module";
import type { RequestListener } from "node:http";
import type { Keyv } from "keyv";

const load = createRequire(import.meta.url);

export interface Session {
  visits?: number;
  save(done: (error?: unknown) => void): void;
  destroy(done: (error?: unknown) => void): void;
}

export interface LibrarySessionStore {
  get(id: string, done: (error?: unknown, session?: object) => void): void;
  set(id: string, session: object, done: (error?: unknown) => void): void;
  touch(id: string, session: object, done: (error?: unknown) => void): void;
  destroy(id: string, done: (error?: unknown) => void): void;
  all(done: (error?: unknown, sessions?: object) => void): void;
  length(done: (error?: unknown, count?: number) => void): void;
  clear(done: (error?: unknown) => void): void;
}

type Middleware = (...parts: [...Parameters<RequestListener>, (error?: unknown) => void]) => void;

export const session = load("express-session") as {
  (options: object): Middleware;
  readonly Store: abstract new () => LibrarySessionStore;
  readonly MemoryStore: new () => LibrarySessionStore;
};

export interface Consumption {
  readonly consumedPoints: number;
  readonly remainingPoints: number;
  readonly msBeforeNext: number;
  readonly isFirstInDuration: boolean;
}

interface Limiter {
  consume(key: string): Promise<Consumption>;
  penalty(key: string, points: number): Promise<Consumption>;
  reward(key: string, points: number): Promise<Consumption>;
  set(key: string, points: number, seconds: number): Promise<Consumption>;
  block(key: string, seconds: number): Promise<Consumption>;
  get(key: string): Promise<Consumption | null>;
  delete(key: string): Promise<boolean>;
}

export const limits = load("rate-limiter-flexible") as {
  readonly RateLimiterEtcdNonAtomic: new (options: object) => Limiter;
  readonly RateLimiterMemory: new (options: object) => Limiter;
  readonly RateLimiterRes: new () => Consumption;
};

/** Keyv 6, whose methods here are those of Keyv 5. */
export const { Keyv: Keyv6 } = load("keyv6") as { readonly Keyv: typeof Keyv };
