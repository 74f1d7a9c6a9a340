/** The world as the programs of a run see it: clients, time, chance, the model, and the checks that all of them share. */

import { connect, KvError, type Client, type KvErrorCode } from "../../../client/client.ts";
import type { CommittedChange, CommittedChanges } from "../../../lab/state/changes.ts";
import type { SeededRandom } from "../../../lab/world/random.ts";
import { claim, type Coverage, type Trace } from "../../../lab/world/trace.ts";
import { isActive } from "../../../server/state/features/known-features.ts";
import type { ClientFaults } from "./faults.ts";
import { JobHistory } from "./job-history.ts";
import type { Site } from "./site.ts";

/** A program that uses the client library and checks what it gets. It returns soon after `scene.isOver`. */
export type Program = (scene: ClientScene) => Promise<void>;

export type CallEnding<T> = ({ readonly value: T } | { readonly error: KvError }) & {
  /** The history of the cluster that has handled the call. Null if the cluster was replaced meanwhile. */
  readonly history: CommittedChanges | null;
};

export interface CallTerms {
  /** The call may end with `aborted` after this signal. */
  readonly signal?: AbortSignal | undefined;
  /** Errors that the call may have without a fault. */
  readonly codes?: readonly KvErrorCode[];
  readonly isWait?: boolean;
  /** The call must get `not_implemented` during a hold, and only then. */
  readonly needsUpgrade?: boolean;
}

interface ClientTerms {
  readonly sharedRevisions?: boolean;
  readonly fetch?: (url: string, init: RequestInit) => Promise<Response>;
}

/** Returns what a wait could deliver but has not yet, as text. Null if there is nothing. */
type Owed = () => string | null;

export interface SceneOptions {
  readonly site: Site;
  readonly faults: ClientFaults;
  readonly random: SeededRandom;
  readonly coverage: Coverage;
  readonly trace: Trace;
  /** The nodes do not fail one by one, so one endpoint is enough. */
  readonly needsOneEndpoint: boolean;
}

export class ClientScene {
  readonly random: SeededRandom;
  readonly faults: ClientFaults;
  readonly coverage: Coverage;
  /** No further fault comes, and the programs begin nothing new. */
  isOver = false;
  /** No node has enabled the features of this release yet. */
  isHeld = true;
  /** The names of the calls that have not ended. */
  readonly openCalls = new Set<{ readonly name: string }>();
  readonly #options: SceneOptions;
  readonly #clients: Client[] = [];
  readonly #debts = new Map<Owed, { readonly text: string | null; readonly sinceMs: number }>();
  readonly #listeners: { prefix: string; listener: (change: CommittedChange) => void }[] = [];
  /** The last entry whose changes the listeners have got. */
  #told: { readonly history: CommittedChanges; readonly jobs: JobHistory; index: number };

  constructor(options: SceneOptions) {
    this.#options = options;
    this.random = options.random;
    this.faults = options.faults;
    this.coverage = options.coverage;
    this.#told = { history: this.history, jobs: new JobHistory(), index: 0 };
    this.#lookAtHold();
  }

  // ------------------------------------------------------------------ the model

  /** The committed changes of the current cluster. */
  get history(): CommittedChanges {
    return this.#options.site.cluster.changes;
  }

  /** `history` up to `revision`, with the jobs in their key form. */
  get jobHistory(): CommittedChanges {
    return this.#told.jobs;
  }

  /** The committed changes of each cluster, oldest cluster first. */
  get histories(): readonly CommittedChanges[] {
    return this.#options.site.histories;
  }

  /** The newest revision of the current cluster. */
  get revision(): number {
    return this.#told.index;
  }

  /** Calls `listener` with each change below `prefix`, at the moment of its commit. Jobs have their key form. */
  onCommit(prefix: string, listener: (change: CommittedChange) => void): void {
    this.#listeners.push({ prefix, listener });
  }

  /** Call after each event. */
  look(): void {
    const { history } = this;
    this.#lookAtHold();
    if (this.#told.history !== history) this.#told = { history, jobs: new JobHistory(), index: 0 };
    while (history.has(this.#told.index + 1)) {
      this.#told.jobs.follow(history, ++this.#told.index);
      for (const change of this.jobHistory.of(this.#told.index)) {
        for (const { prefix, listener } of this.#listeners) {
          if (change.key.startsWith(prefix)) listener(change);
        }
      }
    }
  }

  #lookAtHold(): void {
    this.isHeld &&= !this.#upgradesOfNodes().includes(true);
  }

  /** For each node, whether it knows that the hold has ended. */
  #upgradesOfNodes(): boolean[] {
    return this.#options.site.cluster.machines.map(({ life }) =>
      isActive(life?.replica.configurations.committed ?? null, "queue-parts"),
    );
  }

  // ------------------------------------------------------------------ waits

  /** Fails the run if `owed` returns the same text for longer than the faults excuse. The result ends this. */
  demand(owed: Owed): () => void {
    this.#debts.set(owed, { text: null, sinceMs: 0 });
    return () => void this.#debts.delete(owed);
  }

  /** Call several times a second. */
  checkDemands(): void {
    const nowMs = performance.now();
    for (const [owed, debt] of this.#debts) {
      const text = owed();
      if (text !== debt.text) this.#debts.set(owed, { text, sinceMs: nowMs });
      else if (text !== null) {
        const seconds = ((nowMs - debt.sinceMs) / 1_000).toFixed(1);
        claim(nowMs <= this.faults.dueMs(debt.sinceMs), () => `for ${seconds} s, ${text}`);
      }
    }
  }

  // ------------------------------------------------------------------ clients and calls

  connect({ sharedRevisions = this.#clients.length % 3 === 1, ...own }: ClientTerms = {}): Client {
    const { site, needsOneEndpoint, trace } = this.#options;
    const first = this.random.below(site.endpoints.length);
    const all = [...site.endpoints.slice(first), ...site.endpoints.slice(0, first)];
    const client = connect(needsOneEndpoint && this.chance(0.5) ? all.slice(0, 1) : all, {
      discover: this.chance(0.7),
      sharedRevisions,
      ...(this.chance(0.15) ? { fetch: (url, init) => fetch(url, init) } : {}),
      ...own,
      warn: (text) => this.note(text),
      onRequest: ({ method, route, url, status }) => {
        this.coverage.add(`${method} ${route}`);
        const node = Number(/\d+/.exec(url)?.[0]);
        trace.note(performance.now(), `client ${number}:`, node, `${method} ${route} ${status}`);
      },
    });
    const number = this.#clients.push(client);
    return client;
  }

  closeClients(): void {
    for (const client of this.#clients) client[Symbol.dispose]();
  }

  /** Waits for a call. It may fail only with a `KvError`, and only for a reason. */
  async ending<T>(name: string, call: Promise<T>, terms: CallTerms = {}): Promise<CallEnding<T>> {
    const [{ history: before }, sinceMs, open] = [this, performance.now(), { name }];
    const history = (): CommittedChanges | null => (this.history === before ? before : null);
    const mayMeetHold = terms.needsUpgrade === true && this.#upgradesOfNodes().includes(false);
    this.openCalls.add(open);
    this.note(`${name} begins`);
    try {
      const value = await call;
      this.note(`${name} ends`);
      claim(!(terms.needsUpgrade && this.isHeld), () => `${name} succeeds during a hold`);
      return { value, history: history() };
    } catch (error) {
      if (!KvError.is(error)) throw error;
      const { code, outcome = "no outcome", message } = error;
      this.note(`${name} fails: ${code}, ${outcome}`);
      this.coverage.add(`a call fails: ${code}, ${outcome}`);
      if (code === "not_implemented" && mayMeetHold) {
        this.coverage.add(`a hold rejects ${name}`);
        return { error, history: history() };
      }
      const isAborted = code === "aborted" && terms.signal?.aborted === true;
      const isExcused = terms.isWait
        ? this.faults.excusesWait(sinceMs) || history() === null
        : this.faults.excusesCall(sinceMs);
      const hasReason = isAborted || terms.codes?.includes(code) === true || isExcused;
      claim(hasReason, () => `${name} fails although the cluster serves: ${code}: ${message}`);
      return { error, history: history() };
    } finally {
      this.openCalls.delete(open);
    }
  }

  /** Aborts at once, after a few microtasks, between two messages of a request, or within `ms`. */
  atAnyStep(abort: () => void, ms = 3_000): void {
    const step = (left: number): void =>
      left === 0 ? abort() : queueMicrotask(() => step(left - 1));
    const microtasks = this.random.below(20);
    const delayMs = this.random.pick([0, 3, 3, 10, ms]) * this.random.float();
    if (delayMs === 0) step(microtasks);
    else this.#options.site.cluster.time.after(delayMs, () => step(microtasks));
  }

  /** With the probability `share`, a signal that aborts at any step of the next call. */
  sometimesAborted(share: number, ms?: number): { signal?: AbortSignal } {
    if (!this.chance(share)) return {};
    const controller = new AbortController();
    this.atAnyStep(() => controller.abort(), ms);
    return { signal: controller.signal };
  }

  // ------------------------------------------------------------------ time and chance

  note(text: string): void {
    this.#options.trace.note(performance.now(), "", 0, text);
  }

  chance(share: number): boolean {
    return this.random.float() < share;
  }

  sleep(ms: number): Promise<void> {
    return new Promise((resolve) => void setTimeout(resolve, ms));
  }

  /** Sleeps for at most `ms`, and mostly for much less. */
  rest(ms: number): Promise<void> {
    return this.sleep(ms * this.random.float() ** 3);
  }

  async until(condition: () => boolean): Promise<void> {
    while (!condition()) await this.sleep(100);
  }

  /** Repeats `step` until the run is over, with rests of at most `restMs`. */
  async repeat(restMs: number, step: () => Promise<unknown>): Promise<void> {
    while (!this.isOver) {
      await step();
      await this.rest(restMs);
    }
  }
}
