/**
 * Makes elements. Text is always set as text and never parsed, so a value that contains markup is shown as it is.
 *
 * A view builds its elements once. After that it only changes texts, and only those that differ. So focus and
 * selection stay, and a screen reader does not read a state again that has not changed.
 *
 * A framework and a chart package would be larger than the whole page.
 */

import { keyText } from "./format.ts";

export type Child = Node | string | false | null | undefined;

type Attribute = string | number | boolean | undefined;
export type Attributes = Readonly<Record<string, Attribute | ((event: never) => unknown)>>;

type Elements = HTMLElementTagNameMap & Pick<SVGElementTagNameMap, "svg" | "path">;
type Tag = keyof Elements;
type TagIn<Selector> = Selector extends `${infer Name}.${string}` ? Name : Selector;

/**
 * Makes an element of a selector such as `div.note`. An object among the parts has attributes. An attribute that is a
 * function listens to the event of that name. `true` sets an empty attribute.
 */
export function h<Selector extends Tag | `${Tag}.${string}`>(
  selector: Selector,
  ...parts: readonly (Attributes | Child)[]
): Elements[TagIn<Selector> & Tag] {
  const [tag = "", ...classes] = selector.split(".");
  const space = /^(svg|path)$/.test(tag) ? "2000/svg" : "1999/xhtml";
  const element = document.createElementNS(`http://www.w3.org/${space}`, tag);
  element.classList.add(...classes);
  for (const part of parts) {
    if (!part || typeof part === "string" || part instanceof Node) element.append(part || "");
    else {
      for (const [name, value] of Object.entries(part)) {
        if (typeof value === "function") element.addEventListener(name, value as EventListener);
        else setAttribute(element, name, value);
      }
    }
  }
  return element as Elements[TagIn<Selector> & Tag];
}

/** `false` and `undefined` remove the attribute. */
export function setAttribute(element: Element, name: string, value: Attribute): void {
  if (value === false || value === undefined) element.removeAttribute(name);
  else element.setAttribute(name, value === true ? "" : String(value));
}

export function setText(element: Node, text: string): void {
  if (element.textContent !== text) element.textContent = text;
}

/** Leaves out the children that a condition has left out. */
export const replace = (element: Element, ...children: readonly Child[]): void =>
  element.replaceChildren(...children.map((child) => child || ""));

/** Replaces the content if its text differs, so that a button in it keeps the focus. */
export function refresh(element: Element, ...children: readonly Child[]): void {
  const next = h("div", ...children);
  if (element.textContent !== next.textContent) element.replaceChildren(...next.childNodes);
}

/** A field for text that no browser should complete or correct. */
export const textField = (label: string, attributes: Attributes = {}): HTMLInputElement =>
  h("input", { "aria-label": label, autocomplete: "off", spellcheck: "false" }, attributes);

/** Shows the name of a field above it. */
export const labelled = (field: HTMLElement): HTMLElement =>
  h("label", h("span", field.ariaLabel), field);

/** A field with a form of its own. `submit` gets its text. */
export function searchField(
  label: string,
  value: string,
  submit: (text: string) => void,
): HTMLElement {
  const field = textField(label, { type: "search", placeholder: label, value });
  const send = (event: Event): void => {
    event.preventDefault();
    submit(field.value);
  };
  return h("form", { submit: send }, field);
}

/** One line that opens to more. `content` is called when it opens first, because it may be large. */
export function expandable(summary: Child, content: () => readonly Child[]): HTMLDetailsElement {
  const toggle = (): void => {
    if (details.children.length === 1) details.append(h("div", ...content()));
  };
  const details = h("details", { toggle }, h("summary.cut", summary));
  // Without a label, the name of a table row would lack the line.
  details.ariaLabel = details.textContent;
  return details;
}

/** An item of `dl.facts`. */
export const fact = (label: string, ...text: readonly Child[]): HTMLElement =>
  h("div", h("dt", label), h("dd", ...text));

// ------------------------------------------------------------------ drawings

/** Lines in a square of 16 units. */
const iconLines = {
  folder: "M1.8 12.2v-8.4h4.4l1.6 1.9h6.4v6.5z",
  key: "M3.8 1.8h5.7l2.8 2.8v9.6h-8.5zM9.3 2v2.8h2.8",
  good: "M3 8.5l3.2 3.2L13 4.8",
  bad: "M4 4l8 8M12 4l-8 8",
  warn: "M8 2.5v7M8 13v.1",
  info: "M8 6.5v7M8 3v.1",
  brand: "M4.8 3.5v9M11.4 4l-5.4 4 5.4 4.5",
} as const;

export const icon = (name: keyof typeof iconLines): SVGElement =>
  h(
    "svg",
    { class: `icon ${name}`, viewBox: "0 0 16 16", "aria-hidden": true },
    h("path", { d: iconLines[name] }),
  );

/** The points of a line chart, one every two seconds. With fewer points than the first number, a part of it is empty. */
const [sparkMin, sparkMax] = [15, 60];

/**
 * A line chart without axes, and a function that adds a value to it. Screen readers skip the chart, because the newest value
 * stands beside it as text.
 */
export function spark(): readonly [element: SVGElement, add: (value: number) => void] {
  const [line, area] = [h("path"), h("path")];
  const attributes = { viewBox: "0 0 100 30", preserveAspectRatio: "none", "aria-hidden": true };
  const values: number[] = [];
  const add = (value: number): void => {
    if (values.push(value) > sparkMax) values.shift();
    const max = Math.max(...values) || 1;
    const step = 100 / (Math.max(values.length, sparkMin) - 1);
    const start = 100 - step * (values.length - 1);
    const points = values.map((each, at) => `${start + step * at} ${29 - (26 * each) / max}`);
    setAttribute(line, "d", `M${points.join("L")}`);
    setAttribute(area, "d", `M${start} 30L${points.join("L")}V30`);
  };
  return [h("svg.spark", attributes, line, area), add];
}

// ------------------------------------------------------------------ tables

/** For an element that scrolls by itself, so that the page never does. The keyboard can scroll it too. */
export const scrolling = (label: string): Attributes => ({
  role: "region",
  "aria-label": label,
  tabindex: 0,
});

export function table(label: string, columns: readonly string[], body: Element): HTMLElement {
  const heads = columns.map((column) =>
    column === "" ? h("td") : h("th", { scope: "col" }, column),
  );
  return h("div.frame", scrolling(label), h("table", h("thead", h("tr", ...heads)), body));
}

/** A text of any length, in a cell that is never too wide. */
export const nameCell = (text = ""): HTMLElement => h("span.name", keyText(text));

export const nameLink = (href: string, text: string): HTMLElement =>
  h("a.name", { href }, keyText(text));

/** In a narrow window, the rows of the table wrap, and each cell shows the name of its column. Call it after rows were added. */
export function stacked(frame: Element): void {
  frame.classList.add("stacked");
  const names = [...frame.querySelectorAll("thead tr > *")].map((head) => head.textContent);
  for (const cell of frame.querySelectorAll<HTMLTableCellElement>("tbody td:not([data-name])")) {
    setAttribute(cell, "data-name", names[cell.cellIndex] ?? "");
  }
}

export const row = (...cells: readonly Child[]): HTMLElement =>
  h("tr", ...cells.map((cell) => h("td", cell)));

/** An item of a list: an id, and its cells. A cell that is a function is made once, when the id appears. */
export type LiveRow = readonly [id: string, ...cells: readonly (Child | (() => Child))[]];

type ShowRows = (items: readonly LiveRow[]) => void;

/** A table that follows a list. */
export function liveTable(
  label: string,
  ...columns: readonly string[]
): readonly [element: HTMLElement, show: ShowRows] {
  const body = h("tbody");
  return [table(label, columns, body), liveRows(body)];
}

/** The row of an item stays the same element while the item is in the list. */
export function liveRows(body: Element): ShowRows {
  let rows = new Map<string, Element>();
  return (items) => {
    const before = rows;
    rows = new Map(
      items.map(([id, ...cells]) => {
        const line =
          before.get(id) ?? row(...cells.map((cell) => typeof cell === "function" && cell()));
        for (const [at, element] of [...line.children].entries()) {
          const cell = cells[at];
          if (typeof cell !== "function") refresh(element, cell);
        }
        return [id, line];
      }),
    );
    for (const [id, line] of before) if (!rows.has(id)) line.remove();
    for (const [at, line] of [...rows.values()].entries()) {
      // An element that is moved would lose the focus.
      if (body.children[at] !== line) body.insertBefore(line, body.children[at] ?? null);
    }
  };
}
