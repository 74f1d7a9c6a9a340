/**
 * Sends one call to the nodes until one of them gives a result, as far as that is safe. A read can be sent
 * any number of times. A write is sent again only if it certainly was not executed, or if it has an
 * idempotency key, so that the nodes execute it once.
 *
 *   1. In each *pass*, every node that can be asked gets the call, one after the other.
 *   2. The node that leads, or has answered last, comes first.
 *   3. An error that another node may not have (no leader, overloaded, stale …) leads to the next node.
 *   4. A node that stays silent is asked alone for its share of the time, its *head start*, or until it is sick and another node leads.
 *   5. After a pause, the next pass begins, until the time limit of the call.
 *
 * A connection that was kept from an earlier request may have died without a sign. So if the last node of a pass is silent,
 * it gets the request again on another connection after each quarter of the `timeout`, and the first result counts.
 *
 * With `eachNodeOnce` there is one pass. A silent node then keeps its request when its head start is over, the
 * next node is asked as well, and the first result counts. So a frozen node costs one head start, and a slow node
 * still has all of the time.
 *
 * A list or a count may be slow on a healthy node. Its head start lasts while the node shows signs of life (`long-read.ts`).
 *
 * Other files of this folder do parts of this:
 *
 *   endpoints.ts       which addresses can be asked, and in which order
 *   discovery.ts       learns the members and the leader from the nodes, beside the calls
 *   sender.ts          gives a request its idempotency key, and lets it wait for a slot
 *   request-parts.ts   paths, queries and headers
 *   idempotency-key.ts makes keys, and says for how long they may be sent
 *   route.ts           what differs for the requests of a keyspace
 *   likely-shard.ts    which shard a request concerns
 *   split-write.ts     writes that need a request for each shard
 *   direct.ts          which requests go over sockets
 *   exchange.ts        one request to one node
 *   verdicts.ts        what the end of that request means
 *   node-probes.ts     notices that a node which holds a request has gone silent
 *   leader-search.ts   finds the leader while a request is slow, and ends the requests at a sick node
 *   cluster-pin.ts     notices that another cluster has taken the addresses
 *   history-gaps.ts    finds a node that has the past which a call reads
 *   longest-history.ts finds the node that has the most versions of a key
 *   lost-calls.ts      keeps a method that ends its process from ending a majority
 *   misses.ts          makes one error of all tries that have failed
 */

import type { Call, Reply, Timing } from "./call.ts";
import { CallEffect } from "../values/call-effect.ts";
import type { EarlierTries } from "./route.ts";
import { KvError, keyspaceHeader, type ErrorAnswer } from "../values/error.ts";
import { FetchExchange, type Exchange, type Ways } from "./exchange.ts";
import { sendingMsOf } from "./idempotency-key.ts";
import { HistoryGaps, withMoreHistory } from "./history-gaps.ts";
import { LeaderSearch } from "./leader-search.ts";
import { Limit } from "./limit.ts";
import { isLongRead, LongRead } from "./long-read.ts";
import { LongestHistory } from "./longest-history.ts";
import { markingIfAllowed, resentHeaders, restartAfter } from "./lost-calls.ts";
import { Misses, type Miss } from "./misses.ts";
import { NodeProbes } from "./node-probes.ts";
import { checkRequest, requestHeaders, requestInit } from "./request-parts.ts";
import { silenceOf } from "../sockets/silence.ts";
import type { TokenSource } from "./token.ts";
import { after, pause } from "../values/time.ts";
import { Verdicts, type VerdictsOptions } from "./verdicts.ts";

export interface RequestLoopOptions extends Ways, VerdictsOptions {
  readonly timeoutMs: number;
  /** The maximum time of a long read whose node shows signs of life. */
  readonly longReadTimeoutMs: number;
  readonly eachNodeOnce: boolean;
  readonly token: TokenSource;
  /** The shard whose nodes `endpoints` prefers. */
  readonly shard?: number | undefined;
}

/** Pauses between passes grow from the first to the maximum. Each is drawn between half of it and all of it. */
const pauseMsFirst = 50;
const pauseMsMax = 1_000;
const passesMax = 1_000;
/** The passes of a call whose arguments one node has rejected. A node with newer code may fail for a moment, as in an election. */
const argumentPassesMax = 3;
/** The minimum time that a node has for its answer before the next node is asked. */
const shareMsMin = 1_000;
/** The minimum time for the answer to a write: a node without a leader holds a request for two seconds before it rejects it. */
const writeShareMsMin = 2_500;
/** Time limit of one try with `eachNodeOnce`. A healthy node answers most calls in a few milliseconds. */
const headStartMsMax = 1_000;
/** An uncut call with at most this wait counts as a slow write, so that a dead connection is noticed as soon. */
const shortWaitMsMax = 250;
/** The maximum number of connections on which the last node of a pass gets one call. */
const connectionsTriedMax = 4;
/** The minimum time for which a long read is trusted that runs beside an earlier request of its call. */
const furtherReadMsMin = 60_000;

interface Effort {
  /** The time for the answers, without the waits that the call asks for. */
  readonly timeoutMs: number;
  readonly eachNodeOnce: boolean;
}

/** The state that a call keeps if it is repeated with another token. */
interface AcrossTokens {
  /** No try begins after this time, because the nodes may have forgotten the idempotency key. */
  readonly lastWallMs: number;
  readonly effect: CallEffect;
}

/** The state of one call while it runs. */
interface Progress extends Effort {
  readonly limit: Limit;
  readonly misses: Misses;
  readonly gaps: HistoryGaps;
  /** Returns the id of the keyspace that the next try names. Undefined for reads, and for the keyspace `default`. */
  readonly keyspaceIdOf: ((earlier: EarlierTries) => string | null) | undefined;
}

/** The state of one pass. */
interface Pass extends Progress {
  readonly asked: Set<string>;
  readonly running: ReadonlySet<Exchange>;
  readonly headStartMs: number;
}

interface OpenedStream {
  readonly url: string;
  readonly response: Response;
}

export class RequestLoop {
  readonly #options: RequestLoopOptions;
  /** Null if the node is in this process. */
  readonly #probes: NodeProbes | null;
  readonly #search: LeaderSearch | null;
  readonly #verdicts: Verdicts;

  constructor(options: RequestLoopOptions) {
    this.#options = options;
    const { isInProcess, keyspace, shard } = options;
    this.#probes = isInProcess ? null : new NodeProbes(options, keyspace ?? null, shard);
    this.#search = this.#probes && new LeaderSearch(options, this.#probes);
    this.#verdicts = new Verdicts(options, this.#probes);
  }

  /** The cluster that the client uses. Null if it has not asked for a status. */
  get clusterId(): string | null {
    return this.#options.endpoints.clusterId;
  }

  /** Rejects only with a `KvError`, an error of the function that returns the token, or a signal of a framework. */
  ask(call: Call, effort: Effort = this.#options): Promise<Reply> {
    // Set at the first try, because the function that returns the token may take any time.
    let lastWallMs: number | undefined;
    const effect = new CallEffect();
    const ask = (): Promise<Reply> => {
      lastWallMs ??=
        Date.now() + (call.sendingMs ?? sendingMsOf(call.headers?.["Idempotency-Key"]));
      return this.#ask(call, effort, { lastWallMs, effect });
    };
    const mayRepeat = (): boolean => Date.now() < (lastWallMs ?? Infinity);
    return this.#withToken(ask, mayRepeat, call.write ? effect : null);
  }

  /** Repeats a request that was refused if there is another token by now. `effect` is null for a read. */
  async #withToken<T>(
    ask: () => Promise<T>,
    mayRepeat = (): boolean => true,
    effect: CallEffect | null = null,
  ): Promise<T> {
    const { token } = this.#options;
    const renew = (refused: string | null): Promise<boolean> =>
      token.renew(refused).catch((error: unknown) => {
        throw effect?.errorFor(error) ?? error;
      });
    if (token.isMissing) await renew(null);
    const { current } = token;
    try {
      return await ask();
    } catch (error) {
      if (!KvError.is(error, "unauthorized") || !(await renew(current))) throw error;
      if (!mayRepeat()) throw error;
      return ask();
    }
  }

  async #ask(call: Call, effort: Effort, { lastWallMs, effect }: AcrossTokens): Promise<Reply> {
    const { timeoutMs, eachNodeOnce } = effort;
    const closing = call.isUncut === true ? undefined : this.#options.signal;
    const limit = new Limit(limitMsOf(call, timeoutMs), call.signal, closing);
    limit.lastWallMs = lastWallMs;
    const misses = new Misses(call, effect);
    const gaps = new HistoryGaps(call, this.#options.endpoints);
    const keyspaceIdOf = call.write ? this.#options.keyspace?.idsOfWrite() : undefined;
    const progress = { limit, misses, gaps, keyspaceIdOf, timeoutMs, eachNodeOnce };
    try {
      if (call.isExclusive === true) await this.#findNode(call);
      for (let pass = 0; pass < passesMax; pass++) {
        const reply = await this.#askEach(call, progress);
        if (reply !== null) return reply;
        if (gaps.isFinal) break;
        // Rejected arguments are most likely wrong, so the client does not wait for a node that is down.
        const mayFindNewerCode = misses.awaitsRunningNode && pass + 1 < argumentPassesMax;
        if (misses.wrongArgument !== null && !mayFindNewerCode) break;
        // An absent node may come back with the code.
        if (misses.isMethodLacking && this.#options.endpoints.absent().length === 0) break;
        if (eachNodeOnce || misses.isHopeless || misses.isTooLate(limit.leftMs)) break;
        await pauseAfter(pass, limit.signal);
        if (limit.isOver) break;
      }
      const error = gaps.error ?? misses.wrongArgument;
      throw error === null ? misses.errorAfter(limit) : (limit.abortion ?? error);
    } catch (error) {
      // An error that no node has sent, such as that of a pin, knows nothing of the earlier tries.
      throw call.write && KvError.is(error) && error.status === null
        ? effect.errorFor(error)
        : error;
    } finally {
      limit.end();
    }
  }

  /**
   * Opens a stream at the first node that accepts the call. A node that started later than others has less
   * history. So `compacted` is thrown only if no node that answers has enough of it.
   *
   * `lostAt` is the node where the stream was open before. It is asked last, because it may be shutting down.
   * Nodes that are silent now are then waited for, because they may have more history.
   */
  async open(
    call: Call,
    { lostAt = null }: { readonly lostAt?: string | null } = {},
  ): Promise<OpenedStream> {
    checkRequest(call);
    return this.#withToken(() => this.#open(call, lostAt));
  }

  async #open(call: Call, lostAt: string | null): Promise<OpenedStream> {
    const { timeoutMs, eachNodeOnce, signal } = this.#options;
    const limit = new Limit(limitMsOf(call, timeoutMs), call.signal, signal);
    const misses = new Misses(call);
    let compacted: KvError | null = null;
    try {
      if (call.isExclusive === true) await this.#findNode(call);
      for (let pass = 0; pass < passesMax; pass++) {
        const asked = new Set<string>();
        let mayRemember = false;
        for (;;) {
          const url = this.#next(asked, lostAt);
          if (url === undefined || limit.isOver) break;
          asked.add(url);
          const got = await this.#begin(url, call, { limit, misses });
          if (!("error" in got)) return { url, response: got };
          if (got.error.code === "compacted") {
            compacted = withMoreHistory(got.error, compacted);
            // If one endpoint was given, the client may not know the other nodes yet.
            if (asked.size === 1) await this.#options.discovery?.finish();
          } else if (!got.passing) throw got.error;
          else mayRemember = true;
          misses.add(got);
        }
        if (compacted !== null && (lostAt === null || !mayRemember)) break;
        if ((eachNodeOnce || misses.isHopeless) && lostAt === null) break;
        // The next try needs the whole wait again.
        if (limit.leftMs < (call.waitMs ?? 0)) break;
        await pauseAfter(pass, limit.signal);
        if (limit.isOver) break;
      }
      throw limit.abortion ?? compacted ?? misses.errorAfter(limit);
    } finally {
      limit.end();
    }
  }

  // ------------------------------------------------------------------ one pass

  /** Null if no node has given a result, and another pass may help. */
  async #askEach(call: Call, progress: Progress): Promise<Reply | null> {
    const { limit, misses, gaps, eachNodeOnce, timeoutMs } = progress;
    const { endpoints } = this.#options;
    const isLong = isLongRead(call);
    const isParallel = (eachNodeOnce || isLong) && mayOverlap(call);
    const staleMs = Math.max(shareMsLeastOf(call), timeoutMs / connectionsTriedMax);
    const headStartMs = Math.min(headStartMsMax, Math.ceil(timeoutMs / endpoints.count));
    const asked = new Set<string>();
    const running = new Set<Exchange>();
    const longest = new LongestHistory(call);
    try {
      // The newest of the requests that still run.
      let newest: Exchange | undefined;
      for (let asksNext = true; ;) {
        const url = asksNext && !limit.isOver ? this.#next(asked) : undefined;
        if (url !== undefined && !misses.isTooLate(limit.leftMs)) {
          newest = this.#send(url, call, { ...progress, asked, running, headStartMs });
          running.add(newest);
          if (!eachNodeOnce && !isLong && !isHeld(call))
            this.#search?.attend(newest, mayMove(call), call.waitMs);
        }
        if (newest === undefined) break;
        const hasMore = endpoints.candidates().some((each) => !asked.has(each));
        const isDoubted: boolean =
          !hasMore && mayOverlap(call) && !isHeld(call) && newest.mayBeStale;
        const silentMsMax = isLong ? headStartMsMax : headStartMs;
        const patienceMs = isDoubted ? staleMs : hasMore && isParallel ? silentMsMax : null;
        // If there is a result already, a silent node has only `headStartMsMax` to give a better one.
        const hasResult = longest.reply !== null;
        const exchange = await (isLong && !hasResult
          ? firstEndedWhileAlive(running, patienceMs)
          : firstEnded(running, hasResult ? headStartMsMax : patienceMs));
        if (exchange === null) {
          asksNext = [...running].every(({ isAnswering }) => !isAnswering);
          if (hasResult && asksNext && !hasMore) break;
          // A write whose last try has no time for its answer would end with the outcome `unknown`.
          const hasTime = !limit.isOver && (!call.write || limit.leftMs >= writeShareMsMin);
          if (isDoubted && asksNext && hasTime) {
            newest = this.#send(newest.url, call, { ...progress, asked, running, headStartMs });
            running.add(newest);
          }
          continue;
        }
        asksNext = true;
        running.delete(exchange);
        newest = [...running].at(-1);
        if (call.write && exchange.wasResent === true) misses.doubt();
        const got = this.#verdicts.judged(exchange.url, call, {
          ended: await exchange.ended,
          limit,
        });
        const result = "error" in got ? null : longest.add(got);
        if (running.size > 0) call.onDoubt?.();
        if (result !== null) return result;
        if (!("error" in got) || hasResult || gaps.add(got)) {
          // If one endpoint was given, the client may not know the other nodes yet.
          if (asked.size === 1) await this.#options.discovery?.finish();
          continue;
        }
        const { endedNode } = misses;
        misses.add(got);
        if (misses.endedNode !== endedNode && got.passing && this.#probes !== null) {
          const urls = [...endpoints.candidates(), ...endpoints.absent()];
          await restartAfter(got, { urls, probes: this.#probes }, limit);
        }
        // Otherwise nodes that hold a read and then reject it would keep the call going.
        if (got.silence === null) limit.stopExtending();
        if (got.lacksMethod === true && !hasMore) await this.#options.discovery?.finish();
        if (got.passing) continue;
        if (got.silence !== null) throw misses.errorAfter(limit);
        await this.#giveUp(running, call, misses);
        throw misses.refusal(got.error);
      }
    } finally {
      for (const exchange of running) exchange.giveUp();
    }
    return limit.abortion === null ? longest.reply : null;
  }

  /** Ends the running requests. The way each of them ends tells whether the node may have executed it. */
  async #giveUp(running: Set<Exchange>, call: Call, misses: Misses): Promise<void> {
    for (const exchange of running) {
      exchange.giveUp();
      const ended = await exchange.ended;
      const perhapsDone = call.write && (!("sent" in ended) || ended.sent);
      const error = new KvError("timeout", "the request timed out");
      const silence = { sent: perhapsDone, why: error.message, cause: null };
      misses.add({ url: exchange.url, error, silence, perhapsDone, passing: true });
    }
    running.clear();
  }

  #send(url: string, call: Call, pass: Pass): Exchange {
    const { limit, misses, eachNodeOnce, timeoutMs, asked, running, headStartMs } = pass;
    const { endpoints, fetch, direct, longReadTimeoutMs } = this.#options;
    const left = Math.max(1, endpoints.countBeside(asked));
    const needsNewConnection = asked.has(url) || misses.wasSilent(url);
    asked.add(url);
    // A write that must not be repeated waits for its answer as long as there is time. With `eachNodeOnce`, so does the last
    // node, and a node whose request goes on beside the next one.
    const mayLeave = call.repeatable && (!eachNodeOnce || (left > 1 && !mayOverlap(call)));
    const times = timesOf(call, {
      leftMs: limit.leftMs,
      left: mayLeave || !eachNodeOnce ? left : 1,
      timeoutMs,
    });
    const { method, body, repeatable } = call;
    const path = this.#pathOf(call) + (call.timing?.(times) ?? "");
    const keyspaceId = pass.keyspaceIdOf?.({
      metId: misses.keyspaceId,
      perhapsDone: misses.perhapsDone || running.size > 0,
    });
    const usual = this.#headers(url, call, keyspaceId);
    const headers = misses.endedNode === null ? usual : { ...usual, ...resentHeaders };
    const request = { method, path, headers, body };
    const isOnce = !repeatable || call.isExclusive === true;
    const connectMs = isOnce && left > 1 ? headStartMs : undefined;
    const shareMs = mayLeave ? times.shareMs + times.waitMs : Infinity;
    const isUncut = call.isUncut === true;
    const signal = isUncut ? undefined : call.signal;
    if (isLongRead(call)) {
      const isAlone = running.size === 0;
      const trustedMs = isAlone
        ? Math.min(timeoutMs, longReadTimeoutMs / 2)
        : Math.max(timeoutMs, furtherReadMsMin);
      const way = {
        connectMs,
        needsNewConnection: needsNewConnection || !isAlone,
        timeoutMs: Infinity,
      };
      return new LongRead({
        send: (onData) =>
          direct?.ask(url, request, { ...way, repeatable, signal, onData }) ??
          new FetchExchange(url, request, { ...way, fetch, signal: limit.signal, onData }),
        probe: async () => this.#probes?.isReady(url) ?? true,
        // A node that is told how long it may wait for a revision uses all of that time.
        onLife: () => call.timing === undefined && limit.extend(timeoutMs, longReadTimeoutMs),
        trustedMs: this.#probes === null ? Infinity : trustedMs,
        limit,
        shareMs,
      });
    }
    // A method may have closed the connection by ending its process, so its retry has to go through `lost-calls.ts`.
    // The retry of a held request has to tell the node the rest of the wait.
    const mayResend = repeatable && !isHeld(call) && (eachNodeOnce || call.needsMethod !== true);
    const tryMs = Math.min(shareMs, limit.leftMs);
    const exchange =
      direct?.ask(url, request, {
        repeatable: mayResend,
        timeoutMs: tryMs,
        connectMs,
        needsNewConnection,
        isUncut,
        isHeld: isHeld(call),
        signal,
      }) ??
      new FetchExchange(url, request, {
        fetch: misses.hasHiddenLoss ? markingIfAllowed(fetch, url) : fetch,
        timeoutMs: isUncut ? tryMs : shareMs,
        connectMs,
        needsNewConnection,
        signal: isUncut ? new AbortController().signal : limit.signal,
      });
    if (mayLeave && isHeld(call) && this.#probes !== null) {
      void exchange.ended.then(this.#probes.attend(url, () => exchange.giveUp()));
    }
    return exchange;
  }

  /** Undefined if every node that can be asked now has been asked. `last` comes after all others. */
  #next(asked: ReadonlySet<string>, last: string | null = null): string | undefined {
    const { endpoints, discovery } = this.#options;
    const candidates = endpoints.candidates();
    const next =
      candidates.find((url) => url !== last && !asked.has(url)) ??
      candidates.find((url) => !asked.has(url));
    if (next === undefined) discovery?.hurry();
    return next;
  }

  /**
   * After this, a node that has just answered comes first, so that an exclusive call does not go to a frozen
   * one. Throws if no node answers, unless the client will ask all of them again.
   */
  async #findNode({ write, signal }: Call): Promise<void> {
    const { endpoints, timeoutMs, eachNodeOnce } = this.#options;
    if (endpoints.count < 2) return;
    const call = { method: "GET", path: "/livez", write: false, repeatable: true, signal } as const;
    try {
      await this.ask({ ...call, isOfNode: true }, { timeoutMs: timeoutMs / 2, eachNodeOnce: true });
    } catch (error) {
      const isSilent = KvError.is(error) && error.status === null;
      if (isSilent && eachNodeOnce) throw error.withOutcome(write ? "not_applied" : undefined);
    }
  }

  // ------------------------------------------------------------------ one try

  async #begin(
    url: string,
    call: Call,
    { limit, misses }: Pick<Progress, "limit" | "misses">,
  ): Promise<Response | Miss> {
    const headers = this.#headers(url, call);
    // The time limit is for the start of the stream, not for the stream itself.
    const given = new AbortController();
    const giveUp = (): void => given.abort();
    const shareMs = Math.max(shareMsMin, limit.leftMs / 2) + (call.waitMs ?? 0);
    const cancel = after(shareMs, giveUp);
    limit.signal.addEventListener("abort", giveUp);
    const streams = [call.signal, this.#options.signal].filter((each) => each !== undefined);
    const signal = AbortSignal.any([...streams, given.signal]);
    if (call.isResumable === true) this.#attendStream(url, signal, giveUp);
    let refusal: ErrorAnswer;
    try {
      const init = requestInit({ method: call.method, headers, body: call.body }, signal);
      const anew = misses.wasSilent(url) ? { needsNewConnection: true } : {};
      const response = await this.#options.fetch(url + this.#pathOf(call), { ...init, ...anew });
      if (response.ok) {
        this.#verdicts.answered(url, call, response);
        return response;
      }
      refusal = { status: response.status, headers: response.headers, body: await response.text() };
    } catch (error) {
      const silence = silenceOf(error, signal.aborted);
      giveUp();
      return this.#verdicts.silent(url, call, { silence, limit });
    } finally {
      cancel();
      limit.signal.removeEventListener("abort", giveUp);
    }
    giveUp();
    return this.#verdicts.refused(url, call, refusal);
  }

  /** Calls `giveUp` if the node goes silent or sick before `signal` aborts. */
  #attendStream(url: string, signal: AbortSignal, giveUp: () => void): void {
    if (this.#probes === null || signal.aborted) return;
    const leave = (): void => {
      giveUp();
      this.#verdicts.lost(url);
    };
    const stop = this.#probes.attend(url, leave, () => this.#options.endpoints.count > 1);
    signal.addEventListener("abort", stop, { once: true });
  }

  #pathOf({ path, isOfNode, shard }: Call): string {
    const { keyspace } = this.#options;
    return keyspace === null || isOfNode === true ? path : keyspace.pathOf(path, shard);
  }

  /** Throws if the call is for another cluster than the one that the address has proved. */
  #headers(
    url: string,
    call: Call,
    idOfWrite: string | null = null,
  ): Readonly<Record<string, string>> {
    const { headers, pin } = call;
    const { token, endpoints } = this.#options;
    const proved = endpoints.clusterFor(url);
    pin?.expect(proved);
    const keyspaceId = pin?.keyspaceId ?? idOfWrite;
    const own = keyspaceId === null ? headers : { ...headers, [keyspaceHeader]: keyspaceId };
    const cluster = pin?.id ?? proved;
    return requestHeaders(own, { token: token.current, cluster });
  }
}

/**
 * Whether two requests of the call may be under way at the same time. Only one answer counts, so if no answer may be lost,
 * an idempotency key has to make them equal.
 */
const mayOverlap = ({ repeatable, isExclusive, isUncut, headers = {} }: Call): boolean =>
  repeatable && isExclusive !== true && (isUncut !== true || "Idempotency-Key" in headers);

/** Whether a request may leave a sick node before its share is over. A method may be what has stopped the node. */
const mayMove = (call: Call): boolean => mayOverlap(call) && call.needsMethod !== true;

const limitMsOf = ({ waitMs = 0, spentMs = 0 }: Call, timeoutMs: number): number =>
  timeoutMs + waitMs - spentMs;

const shareMsLeastOf = ({ write }: Call): number => (write ? writeShareMsMin : shareMsMin);

/** Whether the node is asked to wait for long before it answers. */
const isHeld = ({ waitMs = 0, isUncut }: Call): boolean =>
  waitMs > (isUncut === true ? shortWaitMsMax : 0);

const pauseAfter = (pass: number, signal: AbortSignal): Promise<void> => {
  const pauseMs = Math.min(pauseMsMax, pauseMsFirst * 2 ** Math.min(pass, 10));
  return pause(pauseMs * (0.5 + Math.random() / 2), signal);
};

/** The first of them that has ended. Null if none ends within `headStartMs`. */
async function firstEnded(
  running: ReadonlySet<Exchange>,
  headStartMs: number | null,
): Promise<Exchange | null> {
  const [only] = running;
  if (only !== undefined && running.size === 1 && headStartMs === null) {
    await only.ended;
    return only;
  }
  let cancel = (): void => {};
  const timeout = new Promise<null>((resolve) => {
    if (headStartMs !== null) cancel = after(headStartMs, () => resolve(null));
  });
  const ends = [...running].map((exchange) => exchange.ended.then(() => exchange));
  const first = await Promise.race([...ends, timeout]);
  cancel();
  return first;
}

/** The first of the long reads that has ended. Null if all their nodes have been silent for `silentMsMax`. */
async function firstEndedWhileAlive(
  running: ReadonlySet<Exchange>,
  silentMsMax: number | null,
): Promise<Exchange | null> {
  if (silentMsMax === null) return firstEnded(running, null);
  for (let waitMs = silentMsMax; waitMs > 0;) {
    const first = await firstEnded(running, waitMs);
    if (first !== null) return first;
    waitMs = silentMsMax - Math.min(...[...running].map(({ silentMs = Infinity }) => silentMs));
  }
  return null;
}

/** `left`: the number of nodes that have not been asked in this pass. */
function timesOf(
  call: Call,
  { leftMs, left, timeoutMs }: { leftMs: number; left: number; timeoutMs: number },
): Timing {
  const { waitMs = 0, holdMs, timing } = call;
  // A try of a long wait is short also if there is only one node, because its connection may be dead.
  const shares = holdMs === undefined ? left : Math.max(left, 3);
  // A node that is not told how long to wait waits as long as the call said at first.
  const waitMsLeft =
    timing === undefined ? waitMs : Math.min(waitMs, Math.max(0, leftMs - timeoutMs));
  const answerMs = Math.min(timeoutMs, leftMs);
  const shareMs = Math.max(shareMsLeastOf(call), answerMs / shares);
  return {
    shareMs: timing === undefined ? shareMs : Math.min(answerMs, shareMs),
    waitMs: Math.min(waitMsLeft, holdMs ?? Infinity),
  };
}
