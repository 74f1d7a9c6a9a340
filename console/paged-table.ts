/** A table that shows one page of a list of any length and follows its changes. */

import { h, liveTable, refresh, setText, stacked, type Child, type LiveRow } from "./dom.ts";
import { countText, keyText } from "./format.ts";
import { recalled, remember } from "./history-entry.ts";
import type { OpenView } from "./open-view.ts";

export const pageLines = 25;

export interface TablePage {
  readonly lines: readonly LiveRow[];
  /** The cursor of the next page. Undefined on the last one. */
  readonly cursor?: string | undefined;
  /** Stands below the table, in place of the text for an empty list. */
  readonly remark?: Child;
  /** Called when the page is shown. A page that a later read has overtaken is never shown. */
  readonly shown?: () => void;
}

export interface PagedList {
  readonly label: string;
  readonly columns: readonly string[];
  /** The text for an empty list. Without it, the label is a heading, and an empty list shows nothing. */
  readonly empty?: string;
  /** See `ViewPart`. */
  readonly isCostly?: boolean;
  /** `cursor` is undefined for the first page. */
  readonly read: (cursor: string | undefined, signal: AbortSignal) => Promise<TablePage>;
  readonly pauseMs?: number;
}

export function pagedTable(view: OpenView, list: PagedList): HTMLElement {
  const { element, cursor, show } = pagesOf(list, () => look());
  const look = view.follow({ ...list, read: (signal) => list.read(cursor(), signal), show });
  return element;
}

/** A table of a list that its view has read whole, and a function that shows the present list. */
export function listTable<Item>(
  list: Omit<PagedList, "read">,
  lineOf: (item: Item) => LiveRow,
): readonly [element: HTMLElement, show: (items: readonly Item[]) => void] {
  let items: readonly Item[] = [];
  const draw = (): void => {
    const start = Number(pages.cursor() ?? 0);
    const end = start + pageLines;
    const cursor = end < items.length ? String(end) : undefined;
    pages.show({ lines: items.slice(start, end).map(lineOf), cursor });
  };
  const pages = pagesOf(list, async () => draw());
  const show = (present: readonly Item[]): void => {
    items = present;
    draw();
  };
  return [pages.element, show];
}

/** The buttons that turn the pages of the table in `frame`. `turned` has to show the page of the new cursor. */
export function pagerOf(label: string, frame: Element, turned: () => Promise<void>) {
  /** The cursors of the pages after the first, up to the one that is shown. */
  let cursors = (recalled(label) ?? []) as readonly string[];
  let further: readonly string[] = [];
  const turner = (text: string, to: () => readonly string[]): HTMLButtonElement => {
    const click = async (): Promise<void> => {
      cursors = to();
      remember(label, cursors);
      await turned();
      if (frame.getBoundingClientRect().top < 0) frame.scrollIntoView();
    };
    return h("button", { "aria-label": `${text} page of ${label}`, click }, text);
  };
  const previous = turner("Previous", () => cursors.slice(0, -1));
  const next = turner("Next", () => further);
  const element = h("div.pager", { hidden: true }, previous, next);
  /** Takes the cursor of the next page. */
  const show = (cursor: string | undefined): void => {
    further = cursor === undefined ? cursors : [...cursors, cursor];
    previous.disabled = cursors.length === 0;
    next.disabled = cursor === undefined;
    element.hidden = previous.disabled && next.disabled;
  };
  return { element, cursor: () => cursors.at(-1), show };
}

function pagesOf({ label, columns, empty }: Omit<PagedList, "read">, turned: () => Promise<void>) {
  const [frame, showLines] = liveTable(label, ...columns);
  const heading = h("h2", { hidden: true }, label);
  const status = h("div.status");
  const pager = pagerOf(label, frame, turned);
  const show = ({ lines, cursor, remark, shown }: TablePage): void => {
    showLines(lines);
    stacked(frame);
    pager.show(cursor);
    const isOnlyPage = pager.element.hidden;
    heading.hidden = empty !== undefined || (lines.length === 0 && isOnlyPage);
    const none = isOnlyPage ? (empty ?? "") : "This page is empty.";
    refresh(status, remark ?? (lines.length === 0 && none));
    shown?.();
  };
  return { element: h("div", heading, frame, status, pager.element), cursor: pager.cursor, show };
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
