/**
 * How every view reads and changes data. A view shows the present, or says that it cannot:
 *
 *   follow   reads a part again and again while the tab is visible
 *   load     reads a costly or unchanging part until that succeeds once
 *   button   runs a change once, reads all parts again, and tells the result
 *
 * The error of a part stands above the view until the part is read again. Meanwhile the page says how old its data is.
 */

import { ownToken } from "./access.ts";
import { sleep } from "./api.ts";
import { h, refresh, replace, type Child } from "./dom.ts";
import { timeText } from "./format.ts";
import { errorNote, note, poll, sentence } from "./view.ts";

const pollMs = 2_000;
/**
 * Each look at a long list is slow. The pause after it is this many times as long, so an open tab stays a small load. One slow
 * look and a look that fails do not count, because they have probably waited for a leader.
 */
const restFactor = 20;
const restMsMax = 60_000;
/** If a look takes longer, the page says how old its data is. The request times out much later. */
const lateMs = 5_000;

/** A part of a view that shows data. */
export interface ViewPart<Found> {
  readonly read: (signal: AbortSignal) => Promise<Found>;
  readonly show: (found: Found) => void;
  /** Withdraws statements that must not outlast an error, such as "All nodes are up". */
  readonly failed?: (error: unknown) => void;
  readonly pauseMs?: number;
}

interface PartState {
  readonly error?: Error;
  readonly isLate?: boolean;
  /** The wall time of the data that the part shows. */
  readonly shownMs?: number | undefined;
}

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
  readonly #errors = h("div");
  readonly #content = h("div");
  readonly #reading = h("p.quiet", { role: "status", hidden: true }, "Reading…");
  readonly #parts = new Map<object, PartState>();
  readonly #looks: (() => Promise<void>)[] = [];

  constructor(query: URLSearchParams, signal: AbortSignal) {
    this.query = query;
    this.signal = signal;
  }

  /** The elements of the view, with `body` below its errors. */
  around(body: readonly Child[]): readonly Child[] {
    replace(this.#content, ...body);
    return [this.#errors, this.#content, this.#reading];
  }

  /** Returns a function that reads the part at once. */
  follow<Found>(part: ViewPart<Found>): () => Promise<void> {
    const look = this.#poll(part, this.signal);
    this.#looks.push(look);
    return look;
  }

  load<Found>(part: ViewPart<Found>): void {
    const loaded = new AbortController();
    const show = (found: Found): void => {
      loaded.abort();
      part.show(found);
      // A view without requests would not notice that its token is revoked.
      poll(this.signal, pollMs, async () => void (await ownToken().catch(() => {})));
    };
    this.#poll({ ...part, show }, AbortSignal.any([this.signal, loaded.signal]));
  }

  /** Sets the error of a part, or ends it with null. Only a part that follows a stream calls this itself. */
  report(part: object, error: unknown): void {
    const { shownMs } = this.#parts.get(part) ?? {};
    const state = error === null ? { shownMs: Date.now() } : { error: error as Error, shownMs };
    this.#parts.set(part, state);
    this.#showStates();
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

  #poll<Found>(part: ViewPart<Found>, until: AbortSignal): () => Promise<void> {
    const { read, show, failed, pauseMs = pollMs } = part;
    let newest = 0;
    let [lastMs, beforeMs] = [0, 0];
    const look = async (signal = until): Promise<void> => {
      const [own, startMs] = [++newest, performance.now()];
      [lastMs, beforeMs] = [0, lastMs];
      const timer = setTimeout(() => own === newest && this.#markLate(part), lateMs);
      try {
        const found = await read(signal);
        lastMs = performance.now() - startMs;
        if (own !== newest || signal.aborted) return;
        show(found);
        this.report(part, null);
      } catch (error) {
        if (own !== newest || signal.aborted) return;
        failed?.(error);
        this.report(part, error);
      } finally {
        clearTimeout(timer);
      }
    };
    this.#parts.set(part, {});
    this.#showStates();
    poll(until, pauseMs, async (visible) => {
      await look(visible);
      await sleep(Math.min(restMsMax, restFactor * Math.min(lastMs, beforeMs)) - pauseMs);
    });
    return look;
  }

  #markLate(part: object): void {
    this.#parts.set(part, { ...this.#parts.get(part), isLate: true });
    this.#showStates();
  }

  #showStates(): void {
    const states = [...this.#parts.values()];
    const messages = new Set(states.flatMap(({ error }) => error?.message ?? []));
    const oldTimes = states.flatMap(({ error, isLate, shownMs = [] }) =>
      error || isLate ? shownMs : [],
    );
    const isOld = oldTimes.length > 0;
    refresh(
      this.#errors,
      ...[...messages].map((message) => note("bad", sentence(message))),
      isOld && note("warn", `The data below is from ${timeText(Math.min(...oldTimes))}.`),
    );
    this.#content.classList.toggle("old", isOld);
    this.#reading.hidden = states.every(({ error, shownMs }) => error ?? shownMs);
  }
}
