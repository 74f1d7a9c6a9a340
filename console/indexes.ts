/**
 * The keys of a folder in the order of an index. The address has the whole query, so that Back and reload work:
 *
 *   #keys?prefix=user/&fields=team,score&equals0=red&start=10&reverse=true
 */

import type { IndexStatus } from "../client/indexes/field-index.ts";
import { askNode, withQuery, type QueryParameters } from "./api.ts";
import { h, labelled, refresh, replace, setText, textField } from "./dom.ts";
import { amountText, keyText, timeText } from "./format.ts";
import { KeyTable } from "./key-table.ts";
import { dataPath } from "./keyspace-choice.ts";
import type { ListedKeys } from "./listing.ts";
import type { OpenView } from "./open-view.ts";
import { go, note, viewAddress } from "./view.ts";

const pageRows = 100;

/** The parameters that name an index, in an address and in a request. */
const parametersOf = ({ prefix, fields, flat, unique }: IndexStatus): QueryParameters => ({
  prefix,
  fields: fields.join(),
  flat: flat ? "true" : null,
  unique: unique ? "true" : null,
});

const isChosen = (index: IndexStatus, query: URLSearchParams): boolean =>
  Object.entries(parametersOf(index)).every(
    ([name, value]) => (query.get(name) ?? "") === (value ?? ""),
  );

async function indexesBelow(prefix: string, signal: AbortSignal): Promise<IndexStatus[]> {
  const path = withQuery(dataPath("/v1/indexes"), { prefix });
  const { indexes } = await askNode<{ indexes: IndexStatus[] }>(path, { signal });
  return indexes.filter(({ state }) => state !== "dropping");
}

/** Offers the indexes of `folder` and of the folders below it. It is hidden if there is nothing to choose. */
export function indexSelector({ query, signal }: OpenView, folder: string): HTMLElement {
  const field = h("select", { "aria-label": "Index", hidden: true }, h("option", "By key"));
  const offer = (indexes: readonly IndexStatus[]): void => {
    for (const index of indexes) {
      const traits = `${index.flat ? " (flat)" : ""}${index.unique ? " (unique)" : ""}`;
      const name = `${keyText(index.prefix)} by ${index.fields.map(keyText).join(", ")}${traits}`;
      field.append(h("option", { selected: isChosen(index, query) }, name));
    }
    field.hidden = indexes.length === 0;
    field.addEventListener("change", () => {
      const index = indexes[field.selectedIndex - 1];
      go("keys", index ? parametersOf(index) : { prefix: folder });
    });
  };
  // The list beside the selector reports the state of the node.
  indexesBelow(folder, signal).then(offer, () => {});
  return field;
}

/** Shows the progress of the chosen index until it is ready, and then its keys. */
export function indexedKeys(view: OpenView, folder: string): HTMLElement {
  const area = h("div");
  let isShown = false;
  view.follow({
    read: (signal) => indexesBelow(folder, signal),
    show: (indexes) => {
      const index = indexes.find((each) => isChosen(each, view.query));
      if (index?.state !== "ready") refresh(area, unreadyNote(index));
      else if (!isShown) replace(area, queryForm(view, index), matches(view, index));
      isShown = index?.state === "ready";
    },
  });
  return area;
}

function unreadyNote(index: IndexStatus | undefined): HTMLElement {
  if (index === undefined) return note("warn", "There is no such index that you may read.");
  const { state, entries, builtThrough, paused, blocked } = index;
  if (blocked !== undefined) return blockedNote(blocked);
  if (state === "incomplete")
    return note("warn", "A shard lacks this index. Create or delete the index again.");
  const place = builtThrough ? `, up to ${keyText(builtThrough)}` : "";
  const amount = amountText(entries, arrayAt(index) < 0 ? "key" : "element");
  const progress = `Building the index: ${amount} so far${place}.`;
  return paused ? note("warn", `${progress} The build waits for space.`) : note("info", progress);
}

function blockedNote({
  key,
  holder,
  inexact,
  uncomparable,
}: NonNullable<IndexStatus["blocked"]>): HTMLElement {
  const link = (name: string) => h("a", { href: viewAddress("key", { name }) }, keyText(name));
  const reason = holder
    ? [
        inexact ? " has a number that is too large to compare with " : " has the same values as ",
        link(holder),
      ]
    : [
        uncomparable
          ? ` has an array or an object at ${keyText(uncomparable)}`
          : " has too many elements or levels",
      ];
  const advice = ". Correct the value, and create the index again.";
  return note("warn", "The build is blocked: ", link(key), ...reason, advice);
}

/** The position of the field with `[]`, or -1. */
const arrayAt = ({ fields }: IndexStatus): number =>
  fields.findIndex((path) => path.includes("[]"));

function queryForm({ query }: OpenView, index: IndexStatus): HTMLElement {
  const input = (label: string, name: string): HTMLElement =>
    textField(label, { name, value: query.get(name) ?? "" });
  const order = h(
    "select",
    { "aria-label": "Order", name: "reverse" },
    h("option", { value: "" }, "Ascending"),
    h("option", { value: "true", selected: query.get("reverse") === "true" }, "Descending"),
  );
  const equals = index.fields.map((path, at) => input(`${keyText(path)} equals`, `equals${at}`));
  const fields = [...equals, input("From", "start"), input("Below", "end"), order];
  const submit = (event: Event): void => {
    event.preventDefault();
    const typed = Object.fromEntries(new FormData(form)) as QueryParameters;
    go("keys", { ...parametersOf(index), ...typed });
  };
  const form = h("form.tools", { submit }, ...fields.map(labelled), h("button", "Find"));
  const help = 'From and Below bound the first empty field. 7 is a number, and "7" is text.';
  return h("div", form, h("p.quiet", help));
}

/** A number, a boolean, null and a text in quotes are JSON already. Everything else is text. */
function jsonOfTyped(typed: string): string {
  try {
    const value: unknown = JSON.parse(typed);
    return typeof value === "object" && value !== null ? JSON.stringify(typed) : typed;
  } catch {
    return JSON.stringify(typed);
  }
}

/** Null if an empty field comes before a field with a value. */
function selectionIn(query: URLSearchParams, index: IndexStatus): QueryParameters | null {
  const json = (name: string): string | null => {
    const typed = query.get(name);
    return typed ? jsonOfTyped(typed) : null;
  };
  const equals = index.fields.map((_, at) => json(`equals${at}`));
  while (equals.at(-1) === null) equals.pop();
  if (equals.includes(null)) return null;
  return { equals: `[${equals.join()}]`, start: json("start"), end: json("end") };
}

function matches(view: OpenView, index: IndexStatus): HTMLElement {
  const { query, signal } = view;
  const selection = selectionIn(query, index);
  if (selection === null)
    return note("bad", "Fill in the fields from the first one, without a gap.");
  const listAt = arrayAt(index);
  if (listAt >= 0 && !query.get(`equals${listAt}`))
    return note(
      "info",
      `Enter one element of ${keyText(index.fields[listAt] ?? "")} to find its keys.`,
    );
  const ask = <Result>(more: QueryParameters): Promise<Result> => {
    const parameters = { ...parametersOf(index), ...selection, ...more };
    const path = withQuery(dataPath("/v1/indexes/rows"), parameters);
    // `withQuery` leaves out an empty prefix, which this route needs.
    return askNode(index.prefix === "" ? `${path}&prefix=` : path, { signal, isScan: true });
  };
  const list = new KeyTable(view, "Keys", index.prefix);
  const status = h("p.quiet", { role: "status" });
  const paging = { reverse: query.get("reverse"), limit: String(pageRows) };
  const pageAfter = async (after: string | undefined): Promise<ListedKeys> => {
    const page = await ask<ListedKeys>({ ...paging, cursor: after });
    return page.rows.length === 0 && page.cursor !== undefined ? pageAfter(page.cursor) : page;
  };
  let shown: ListedKeys = { rows: [] };
  const append = (page: ListedKeys): void => {
    shown = { ...page, rows: [...shown.rows, ...page.rows] };
    list.showEntries(shown.rows);
    more.hidden = page.cursor === undefined;
  };
  const showMore = async (): Promise<null> => {
    const [before, hadFocus] = [list.rowCount, document.activeElement === more];
    append(await pageAfter(shown.cursor));
    if (hadFocus) list.focusRow(before);
    return null;
  };
  const click = (): void => void view.act(more, "the index", showMore);
  const more = h("button", { hidden: true, click }, "Show more");
  const showCount = ({ count }: { readonly count: number }): void => {
    const skipped = ` The index skips ${amountText(index.skipped, "key")} without a JSON object.`;
    const time = `The result is from ${timeText(Date.now())}.`;
    setText(
      status,
      `Found ${amountText(count, "key")}.${index.skipped > 0 ? skipped : ""} ${time}`,
    );
  };
  view.load({ read: () => pageAfter(undefined), show: append });
  view.load({ read: () => ask<{ count: number }>({ count: "true" }), show: showCount });
  return h("div", status, list.element, h("div.actions", more));
}
