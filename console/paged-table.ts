/**
 * A table that shows one page of a list of any length and follows its changes, and the buttons in its rows.
 *
 * The page is read again every two seconds. If responses stay slow, the pause is twenty times as long as one took, and at
 * most a minute.
 */

import { sleep } from "./api.ts";
import { h, liveTable, replace, setText, stacked, type Child, type LiveRow } from "./dom.ts";
import { countText, keyText } from "./format.ts";
import { errorNote, note, poll, tellIn } from "./view.ts";

export const pageLines = 25;

export interface TablePage {
  readonly lines: readonly LiveRow[];
  /** The cursor of the next page. Undefined on the last one. */
  readonly cursor?: string | undefined;
  /** Stands below the table, in place of the text for an empty list. */
  readonly remark?: string | undefined;
}

export interface PagedList {
  readonly label: string;
  readonly columns: readonly string[];
  /** The text for an empty list. Without it, the label is a heading, and an empty list shows nothing. */
  readonly empty?: string;
  /** `cursor` is undefined for the first page. */
  readonly read: (cursor: string | undefined, signal: AbortSignal) => Promise<TablePage>;
}

const pollMs = 2_000;
/**
 * Each look at a long list is slow. The pause after it is this many times as long, so an open tab stays a small load. One slow
 * look and a look that fails do not count, because they have probably waited for a leader.
 */
const restFactor = 20;
const restMsMax = 60_000;

/** The parts of a view that follow the data, and the area that tells the result of its buttons. */
export class LiveParts {
  readonly said = h("div");
  readonly signal: AbortSignal;
  readonly #looks: (() => Promise<void>)[] = [];

  constructor(signal: AbortSignal) {
    this.signal = signal;
  }

  /** Calls `show` with the result of `read`, again and again. Errors go to `status`. Returns a function that reads at once. */
  follow<Found>(
    read: (signal: AbortSignal) => Promise<Found>,
    show: (found: Found) => void,
    status: Element,
  ): () => Promise<void> {
    let newest = 0;
    let [lastMs, beforeMs] = [0, 0];
    const look = async (signal = this.signal): Promise<void> => {
      const [own, startMs] = [++newest, performance.now()];
      [lastMs, beforeMs] = [0, lastMs];
      try {
        const found = await read(signal);
        lastMs = performance.now() - startMs;
        if (own === newest) show(found);
      } catch (error) {
        if (own === newest) tellIn(status)(error);
      }
    };
    poll(this.signal, pollMs, async (visible) => {
      await look(visible);
      await sleep(Math.min(restMsMax, restFactor * Math.min(lastMs, beforeMs) - pollMs));
    });
    this.#looks.push(look);
    return look;
  }

  table({ label, columns, empty, read }: PagedList): HTMLElement {
    const [frame, showLines] = liveTable(label, ...columns);
    const heading = h("h2", { hidden: true }, label);
    const status = h("div.status", empty && "Reading…");
    /** The cursors of the pages after the first, up to the one that is shown. */
    let cursors: readonly string[] = [];
    let further: readonly string[] = [];
    const turner = (text: string, to: () => readonly string[]): HTMLButtonElement => {
      const click = async (): Promise<void> => {
        cursors = to();
        await look();
        if (frame.getBoundingClientRect().top < 0) frame.scrollIntoView();
      };
      return h("button", { "aria-label": `${text} page of ${label}`, click }, text);
    };
    const previous = turner("Previous", () => cursors.slice(0, -1));
    const next = turner("Next", () => further);
    const pager = h("div.pager", { hidden: true }, previous, next);
    const show = ({ lines, cursor, remark }: TablePage): void => {
      showLines(lines);
      stacked(frame);
      further = cursor === undefined ? cursors : [...cursors, cursor];
      previous.disabled = cursors.length === 0;
      next.disabled = cursor === undefined;
      pager.hidden = previous.disabled && next.disabled;
      heading.hidden = empty !== undefined || (lines.length === 0 && pager.hidden);
      const none = pager.hidden ? (empty ?? "") : "This page is empty.";
      setText(status, remark ?? (lines.length === 0 ? none : ""));
    };
    const look = this.follow((signal) => read(cursors.at(-1), signal), show, status);
    return h("div", heading, frame, status, pager);
  }

  /**
   * A button that changes `subject`. `run` resolves to the sentence that tells its success, to false if the subject has changed
   * since it was shown, and to null if the person has cancelled.
   */
  button(text: string, subject: string, run: () => Promise<string | false | null>): HTMLElement {
    const tell = (said: Child): void => {
      replace(this.said, said);
      this.said.scrollIntoView({ block: "nearest" });
    };
    const click = async ({ detail: clicks }: MouseEvent): Promise<void> => {
      // The second half of a double click may hit the next row, which has moved up.
      if (clicks > 1 || button.ariaDisabled) return;
      // A button that is `disabled` would lose the focus.
      button.ariaDisabled = "true";
      try {
        const result = await run();
        if (result === null) return;
        await Promise.all(this.#looks.map((look) => look()));
        const stale = `Nothing was done, because ${subject} has changed meanwhile.`;
        tell(result === false ? note("warn", stale) : note("good", result));
      } catch (error) {
        tell(errorNote(error));
      } finally {
        button.ariaDisabled = null;
      }
    };
    const button = h("button", { "aria-label": `${text} ${subject}`, click }, text);
    return button;
  }
}

/** Links of which one is chosen, each with an element for a number. */
export function choiceBar<Name extends string>(
  labels: Readonly<Record<Name, string>>,
  chosen: Name,
  addressOf: (name: Name) => string,
): readonly [element: HTMLElement, showCount: (name: Name, text: string) => void] {
  const names = Object.keys(labels) as Name[];
  const counts = new Map(names.map((name) => [name, h("b")]));
  const links = names.map((name) => {
    const attributes = { href: addressOf(name), "aria-current": name === chosen && "true" };
    return h("a", attributes, labels[name], " ", counts.get(name));
  });
  return [h("div.choices", ...links), (name, text) => setText(counts.get(name) ?? h("b"), text)];
}

/** The name in `labels` that an address asks for, or the first one. */
export const choiceIn = <Name extends string>(
  labels: Readonly<Record<Name, string>>,
  asked: string | null,
): Name =>
  (asked !== null && Object.hasOwn(labels, asked) ? asked : Object.keys(labels)[0]) as Name;

/** A number in a table, as a link to the list that it counts. `show` names that list, and `name` its queue or kind. */
export function countLink(
  text: string,
  { href, show, name }: Readonly<Record<"href" | "show" | "name", string>>,
): HTMLElement {
  if (text === countText(0)) return h("span.quiet", text);
  const label = `${text} ${show} in ${keyText(name)}`;
  return h("a.count", { href, "aria-label": label }, show === "failed" ? h("b.bad", text) : text);
}
