/** The JSON values of a folder that match a filter (`filter.ts`), as a table. The node filters, sorts and pages them (`POST /v1/query`). */

import type { JsonEntry } from "../client/values/entry.ts";
import { keyField, type QueryResponse, type WireQuery } from "../client/wire/query.ts";
import { readableBelow } from "./access.ts";
import { askNode, codeOf } from "./api.ts";
import {
  h,
  liveRows,
  nameLink,
  refresh,
  replace,
  scrolling,
  type Child,
  type LiveRow,
} from "./dom.ts";
import { filterForm, type FieldTypes } from "./filter-form.ts";
import { filterIn, parametersOf, queryOf, retyped, rowText, type Filter } from "./filter.ts";
import { amountText, keyText } from "./format.ts";
import { dataPath } from "./keyspace-choice.ts";
import { userKeysFilter } from "./object-keys.ts";
import type { OpenView } from "./open-view.ts";
import { pageLines, pagerOf } from "./paged-table.ts";
import {
  cellText,
  columnsOf,
  objectOf,
  tooDeep,
  typeOfColumn,
  type Column,
} from "./value-columns.ts";
import { errorNote, note, sentence, viewAddress } from "./view.ts";

const label = "Values";
const columnsMax = 20;
/** A query that has scanned more keys is repeated only when the user asks. */
const followedKeysMax = 500;

type Matches = QueryResponse<JsonEntry>;

/** The matches, or the reason why the query has no result. */
type Outcome = Matches | HTMLElement;

const addressOf = (filter: Filter): string => viewAddress("keys", parametersOf(filter));

/** The table omits `folder` from its keys. */
export function filteredValues(view: OpenView, folder: string): HTMLElement {
  const filter = filterIn(view.query);
  const [form, suggest] = filterForm(filter);
  let query: WireQuery;
  try {
    query = queryOf(filter);
  } catch (error) {
    return h("div", form, errorNote(error));
  }
  const [frame, showRows] = valueTable(filter, folder, suggest);
  const [summary, status] = [h("div"), h("div.status")];
  const pager = pagerOf(label, frame, () => look());
  const userKeysIn = userKeysFilter({});
  let isOnDemand = false;

  const read = async (signal: AbortSignal): Promise<Outcome> => {
    const granted = await readableBelow(filter.prefix);
    if (granted.length > 0 && !granted.includes(filter.prefix)) return narrowNote(filter, granted);
    // A scan that is in flight must not be started again.
    isOnDemand = true;
    try {
      const found = await pageOf(filter.prefix, { ...query, cursor: pager.cursor() }, signal);
      const rows = await userKeysIn(found.rows, signal);
      isOnDemand = found.scanned > followedKeysMax;
      return { ...found, rows };
    } catch (error) {
      // These errors end a scan. Others come before it, so their retry is cheap.
      isOnDemand = ["too_large", "overloaded"].includes(codeOf(error));
      if (isOnDemand) return rejectionNote(error as Error);
      throw error;
    }
  };
  const show = (outcome: Outcome): void => {
    const found = outcome instanceof HTMLElement ? undefined : outcome;
    const { rows = [], next } = found ?? {};
    const omitted = showRows(rows);
    pager.show(next);
    refresh(summary, outcome instanceof HTMLElement ? outcome : scanLine(filter, outcome));
    const none = pager.element.hidden ? "No JSON object matches." : "This page is empty.";
    refresh(
      status,
      found && rows.length === 0 && none,
      ...(found && rows.length === 0 && pager.element.hidden ? typeOffers(filter) : []),
      omitted > 0 && `The table omits ${amountText(omitted, "field")}. Click a key for its value.`,
    );
  };
  const look = view.follow({
    read,
    show,
    isCostly: true,
    get isOnDemand() {
      return isOnDemand;
    },
  });
  return h("div", form, summary, frame, status, pager.element);
}

/** A page of large values has fewer rows, because the node limits the size of a response. */
async function pageOf(prefix: string, query: WireQuery, signal: AbortSignal): Promise<Matches> {
  // `withQuery` leaves out an empty prefix, which this route needs.
  const path = `${dataPath("/v1/query")}?prefix=${encodeURIComponent(prefix)}`;
  for (let limit = pageLines; ; limit = Math.ceil(limit / 5)) {
    try {
      const body = { ...query, limit };
      return await askNode(path, { method: "POST", body, isScan: true, signal });
    } catch (error) {
      const isTooLong = codeOf(error) === "too_large" && /`limit`/.test((error as Error).message);
      if (!isTooLong || limit === 1) throw error;
    }
  }
}

/** A link for each row whose text may be meant as a number or a boolean. */
const typeOffers = (filter: Filter): Child[] =>
  filter.rows.map((row, at) => {
    const other = retyped(row);
    if (other === null) return null;
    const href = addressOf({ ...filter, rows: filter.rows.with(at, other) });
    return h("p", h("a", { href }, `Try: ${rowText(other)}`));
  });

function narrowNote(filter: Filter, granted: readonly string[]): HTMLElement {
  const links = granted.flatMap((prefix) => [
    " ",
    h("a", { href: addressOf({ ...filter, prefix }) }, keyText(prefix)),
  ]);
  return note("info", "The token may read only some of these keys. Filter a prefix:", ...links);
}

/** The node's command stands alone, so that it can be copied. */
function rejectionNote({ message }: Error): HTMLElement {
  const [reason = "", command] = message.split(/; an admin can run: (.*)/s);
  return note(
    "bad",
    sentence(reason.replace("`scanMax`", "the scan limit")),
    command && h("div", "An admin can run: ", h("code", command)),
  );
}

function scanLine({ rows }: Filter, { scanned, index, advisedIndex }: Matches): HTMLElement {
  const names = (fields: readonly string[]): string => fields.map(keyText).join(", ");
  const means = index === null ? "without an index" : `with the index by ${names(index)}`;
  return h(
    "p.quiet",
    rows.length > 0 && h("b", `Where ${rows.map(rowText).join(", and ")}. `),
    `Scanned ${amountText(scanned, "key")} for this page, ${means}.`,
    advisedIndex && ` An index by ${names(advisedIndex)} would shorten the scan.`,
  );
}

/** A click on the sorted column reverses the order. */
function columnHead(filter: Filter, text: string, field: string | null): HTMLElement {
  if (field === null) return h("th", { scope: "col" }, text);
  const isSorted = field === (filter.sort || keyField);
  const sort = field === keyField ? "" : field;
  const href = addressOf({ ...filter, sort, isReversed: isSorted && !filter.isReversed });
  const order = isSorted && (filter.isReversed ? "descending" : "ascending");
  return h("th", { scope: "col", "aria-sort": order }, h("a", { href }, text));
}

/** The function shows a page, and returns the number of fields without a column. */
function valueTable(
  filter: Filter,
  folder: string,
  suggest: (types: FieldTypes) => void,
): readonly [element: HTMLElement, show: (entries: readonly JsonEntry[]) => number] {
  const [heads, body] = [h("tr"), h("tbody")];
  const named = [...filter.rows.map(({ field }) => field), filter.sort];
  let [showLines, shownColumns] = [liveRows(body), ""];
  const sortedField = ({ field, hasScalar }: Column): string | null =>
    hasScalar || field === filter.sort ? field : null;
  const show = (entries: readonly JsonEntry[]): number => {
    const objects = entries.map(objectOf);
    const readable = objects.filter((each) => each !== null);
    const all = columnsOf(readable, named);
    const columns = all.slice(0, columnsMax);
    if (shownColumns !== JSON.stringify(columns)) {
      [showLines, shownColumns] = [liveRows(body), JSON.stringify(columns)];
      replace(body);
      const others = columns.map((each) => columnHead(filter, each.label, sortedField(each)));
      replace(heads, columnHead(filter, "Key", keyField), ...others);
    }
    const types = new Map<string, string>([[keyField, "text"]]);
    for (const column of columns)
      if (column.field !== null) types.set(column.field, typeOfColumn(readable, column));
    suggest(types);
    const lines = entries.map(({ key }, at): LiveRow => {
      const object = objects[at];
      const cell = (column: Column): Child =>
        object ? h("div.cut", cellText(object, column)) : tooDeep;
      const link = nameLink(viewAddress("key", { name: key }), key.slice(folder.length));
      return [key, link, ...columns.map(cell)];
    });
    showLines(lines);
    return all.length - columns.length;
  };
  return [h("div.frame.values", scrolling(label), h("table", h("thead", heads), body)), show];
}
