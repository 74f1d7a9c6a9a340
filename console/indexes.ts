/**
 * The keys of a folder in the order of an index. The address has the whole query, so that Back and reload work:
 *
 *   #keys?prefix=user/&fields=team,score&equals0=red&start=10&reverse=true
 */

import type { IndexStatus } from "../client/indexes/field-index.ts";
import { askNode, withQuery, type QueryParameters } from "./api.ts";
import { h, labelled, refresh, replace, setText, textField } from "./dom.ts";
import { amountText, keyText } from "./format.ts";
import { KeyTable } from "./key-table.ts";
import { dataPath } from "./keyspace-choice.ts";
import type { ListedKeys } from "./listing.ts";
import { go, note, poll, tellIn, type OpenView } from "./view.ts";

const pageRows = 100;
const buildPollMs = 2_000;

/** The parameters that name an index, in an address and in a request. */
const parametersOf = ({ prefix, fields, flat }: IndexStatus): QueryParameters => ({
  prefix,
  fields: fields.join(),
  flat: flat ? "true" : null,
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
      const name = `${index.prefix} by ${index.fields.join(", ")}${index.flat ? " (flat)" : ""}`;
      field.append(h("option", { selected: isChosen(index, query) }, keyText(name)));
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
  const area = h("div", h("p.quiet", { role: "status" }, "Reading…"));
  const ready = new AbortController();
  const look = async (signal: AbortSignal): Promise<void> => {
    const index = (await indexesBelow(folder, signal)).find((each) => isChosen(each, view.query));
    if (index?.state !== "ready") return refresh(area, unreadyNote(index));
    ready.abort();
    replace(area, queryForm(view, index), matches(view, index));
  };
  poll(AbortSignal.any([view.signal, ready.signal]), buildPollMs, (visible) =>
    look(visible).catch(tellIn(area)),
  );
  return area;
}

function unreadyNote(index: IndexStatus | undefined): HTMLElement {
  if (index === undefined) return note("warn", "There is no such index that you may read.");
  const { state, entries, builtThrough, paused } = index;
  if (state === "incomplete")
    return note("warn", "A shard lacks this index. Create or delete the index again.");
  const place = builtThrough ? `, up to ${keyText(builtThrough)}` : "";
  const progress = `Building the index: ${amountText(entries, "key")} so far${place}.`;
  return paused ? note("warn", `${progress} The build waits for space.`) : note("info", progress);
}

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
  const ask = <Result>(more: QueryParameters): Promise<Result> => {
    const parameters = { ...parametersOf(index), ...selection, ...more };
    const path = withQuery(dataPath("/v1/indexes/rows"), parameters);
    // `withQuery` leaves out an empty prefix, which this route needs.
    return askNode(index.prefix === "" ? `${path}&prefix=` : path, { signal, isScan: true });
  };
  const list = new KeyTable(view, "Keys", index.prefix);
  const [status, said] = [h("p.quiet", { role: "status" }), h("div")];
  const more = h("button", { hidden: true, click: () => next().catch(tellIn(said)) }, "Show more");
  let cursor: string | undefined;
  const next = async (): Promise<void> => {
    const hadFocus = document.activeElement === more;
    const paging = { reverse: query.get("reverse"), limit: String(pageRows) };
    more.disabled = true;
    try {
      let rows: ListedKeys["rows"];
      do ({ rows, cursor } = await ask<ListedKeys>({ ...paging, cursor }));
      while (rows.length === 0 && cursor !== undefined);
      const first = list.appendEntries(rows);
      if (hadFocus) first?.querySelector("a")?.focus();
      more.hidden = cursor === undefined;
      replace(said);
    } finally {
      more.disabled = false;
    }
  };
  const showCount = async (): Promise<void> => {
    const { count } = await ask<{ count: number }>({ count: "true" });
    const skipped = ` The index skips ${amountText(index.skipped, "key")} without a JSON object.`;
    setText(status, `Found ${amountText(count, "key")}.${index.skipped > 0 ? skipped : ""}`);
  };
  next().then(showCount).catch(tellIn(said));
  return h("div", status, list.element, said, more);
}
