/**
 * How every view reads and changes data. A view shows the present, or says that it cannot:
 *
 *   follow   reads a part again and again while the tab is visible
 *   load     reads a costly or unchanging part until that succeeds once
 *   button   runs a change once, reads all parts again, and tells the result
 *
 * The error of a part stands above the view until the part is read again. A part is *old* if it has an error, or if its data
 * is overdue for any reason: a slow link, a frozen node, a hidden tab, or the rest after a costly read. While a part is old, the
 * page says so, and nothing is green.
 */

import { ownToken } from "./access.ts";
import { codeOf, sleep } from "./api.ts";
import { h, refresh, replace, type Child } from "./dom.ts";
import { timeText } from "./format.ts";
import { errorNote, note, poll, sentence } from "./view.ts";

const pollMs = 2_000;
/**
 * The pause after a look at a costly part is this many times as long as the look, so an open tab stays a small load. One slow
 * look and a look that fails do not count, because they have probably waited for a leader.
 */
const restFactor = 20;
const restMsMax = 60_000;
/** Data is old if its age exceeds the usual pause by this time. A request times out much later. */
const overdueMs = 4_000;
const ageCheckMs = 500;
/** A read that has failed with one of these codes is not repeated, because it would fail again. */
const finalCodes = new Set(["forbidden", "bad_request", "cross_shard", "compacted"]);

/** A part of a view that shows data. */
export interface ViewPart<Found> {
  readonly read: (signal: AbortSignal) => Promise<Found>;
  readonly show: (found: Found) => void;
  /** Withdraws statements that must not outlast an error, such as "All nodes are up". */
  readonly failed?: (error: unknown) => void;
  readonly pauseMs?: number;
  /** The work of the node grows with the data, as in a count. Other reads are slow only because of the link. */
  readonly isCostly?: boolean | undefined;
  /** While this is true, the part is read only when the user asks. So its data gets old. */
  readonly isOnDemand?: boolean;
}

interface PartState {
  readonly error?: Error;
  /** The wall time at which the read of the shown data began. */
  readonly shownMs?: number | undefined;
  /** The usual time until the next data. Infinity if the part expects none. */
  readonly pauseMs?: number;
}

/** The wall clock counts the sleep of a computer too, but it may be set back. */
const isOld = ({ error, shownMs, pauseMs = Infinity }: PartState): boolean =>
  shownMs !== undefined &&
  (error !== undefined || Math.abs(Date.now() - shownMs) > pauseMs + overdueMs);

/** A view without requests would not notice that its token is revoked. */
const checkToken = async (): Promise<void> => void (await ownToken().catch(() => {}));

/**
 * A change. It resolves to the sentence that tells its success, to false if its subject has changed since it was shown, and to
 * null if there is nothing to tell.
 */
export type Action = () => Promise<string | HTMLElement | false | null>;

let resultArea: HTMLElement | undefined;

/** The result of the last action. It belongs to the page, because an action may end after its view. */
export const actionResult = (): HTMLElement => (resultArea ??= h("div"));

export function tell(said: Child): void {
  replace(actionResult(), said);
  if (said) actionResult().scrollIntoView({ block: "nearest" });
}

/** Tells the result of an action in the view that is about to open. */
export function tellInNextView(said: Child): void {
  addEventListener("hashchange", () => tell(said), { once: true });
}

/** An aborted read is no error. `api.ts` reports an aborted write as one with an unknown outcome. */
export function tellError(error: unknown): void {
  if ((error as Error).name !== "AbortError") tell(errorNote(error));
}

export class OpenView {
  readonly query: URLSearchParams;
  /** Aborts when another view is opened. So an old response never reaches a newer view. */
  readonly signal: AbortSignal;
  /** Says when the data is old. It stands above the heading, because a heading may judge the cluster. */
  readonly age = h("div.age");
  readonly #errors = h("div");
  readonly #reading = h("p.quiet", { role: "status", hidden: true }, "Reading…");
  readonly #parts = new Map<object, PartState>();
  readonly #looks: (() => Promise<void>)[] = [];

  constructor(query: URLSearchParams, signal: AbortSignal) {
    this.query = query;
    this.signal = signal;
    poll(signal, ageCheckMs, async () => this.#showAge());
  }

  /** The elements of the view, with `body` below its errors. */
  around(body: readonly Child[]): readonly Child[] {
    return [this.#errors, h("div", ...body), this.#reading];
  }

  /** Returns a function that reads the part at once. */
  follow<Found>(part: ViewPart<Found>): () => Promise<void> {
    const look = this.#poll(part, this.signal, part.pauseMs ?? pollMs);
    this.#looks.push(look);
    return look;
  }

  load<Found>(part: ViewPart<Found>): void {
    const loaded = new AbortController();
    const show = (found: Found): void => {
      loaded.abort();
      part.show(found);
      poll(this.signal, pollMs, checkToken);
    };
    this.#poll({ ...part, show }, AbortSignal.any([this.signal, loaded.signal]), Infinity);
  }

  /**
   * Sets the error of a part, or ends it with null. Only a part that follows a stream calls this itself. `pauseMs` is the longest
   * time between two reports of a healthy stream.
   */
  report(part: object, error: unknown, pauseMs = Infinity): void {
    const { shownMs } = this.#parts.get(part) ?? {};
    this.#setState(
      part,
      error === null ? { shownMs: Date.now(), pauseMs } : { error: error as Error, shownMs },
    );
  }

  /** Reads all parts that the view follows. */
  async lookAgain(): Promise<void> {
    await Promise.all(this.#looks.map((look) => look()));
  }

  /** Runs `action` unless `control` runs one already. */
  async act(control: HTMLElement, subject: string, action: Action): Promise<void> {
    if (control.ariaDisabled) return;
    // A button that is `disabled` would lose the focus.
    control.ariaDisabled = "true";
    try {
      const result = await action();
      if (result === null) return;
      await this.lookAgain();
      const stale = `Nothing was done, because ${subject} has changed meanwhile.`;
      tell(result === false ? note("warn", stale) : note("good", result));
    } catch (error) {
      tellError(error);
    } finally {
      control.ariaDisabled = null;
    }
  }

  /** A button that changes `subject`. */
  button(text: string, subject: string, action: Action): HTMLElement {
    const click = ({ detail: clicks }: MouseEvent): void => {
      // The second half of a double click may hit the next row, which has moved up.
      if (clicks <= 1) void this.act(button, subject, action);
    };
    const button = h("button", { "aria-label": `${text} ${subject}`, click }, text);
    return button;
  }

  /** `validMs` is the time after which the data of the part needs a new read. */
  #poll<Found>(part: ViewPart<Found>, until: AbortSignal, validMs: number): () => Promise<void> {
    const { read, show, failed, pauseMs = pollMs } = part;
    let newest = 0;
    let [lastMs, beforeMs] = [0, 0];
    const look = async (signal = until): Promise<void> => {
      const [own, startMs, shownMs] = [++newest, performance.now(), Date.now()];
      [lastMs, beforeMs] = [0, lastMs];
      try {
        const found = await read(signal);
        lastMs = performance.now() - startMs;
        if (own !== newest || signal.aborted) return;
        show(found);
        this.#setState(part, { shownMs, pauseMs: validMs });
      } catch (error) {
        if (own !== newest || signal.aborted) return;
        failed?.(error);
        this.report(part, error);
      }
    };
    this.#setState(part, {});
    poll(until, pauseMs, async (visible) => {
      const isFinal = finalCodes.has(codeOf(this.#parts.get(part)?.error));
      if (isFinal || part.isOnDemand) return checkToken();
      await look(visible);
      if (part.isCostly)
        await sleep(Math.min(restMsMax, restFactor * Math.min(lastMs, beforeMs)) - pauseMs);
    });
    return look;
  }

  #setState(part: object, state: PartState): void {
    this.#parts.set(part, state);
    const states = [...this.#parts.values()];
    const messages = new Set(states.flatMap(({ error }) => error?.message ?? []));
    refresh(this.#errors, ...[...messages].map((message) => note("bad", sentence(message))));
    this.#reading.hidden = states.every(({ error, shownMs }) => error ?? shownMs);
    this.#showAge();
  }

  #showAge(): void {
    const times = [...this.#parts.values()].filter(isOld).flatMap(({ shownMs = [] }) => shownMs);
    if (times.length === 0) return refresh(this.age);
    const again = h("button", { click: () => void this.lookAgain() }, "Refresh");
    const text = `The data below is from ${timeText(Math.min(...times))}.`;
    refresh(this.age, note("warn", text, this.#looks.length > 0 && again));
  }
}
