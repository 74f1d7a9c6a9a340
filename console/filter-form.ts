/** The form that edits a filter (`filter.ts`). */

import { queryLimits } from "../client/wire/query.ts";
import { h, labelled, replace, textField } from "./dom.ts";
import {
  comparesTexts,
  operatorLabels,
  parametersOf,
  takesValue,
  typeLabels,
  type Filter,
  type FilterRow,
} from "./filter.ts";
import { go, viewAddress } from "./view.ts";

const emptyRow: FilterRow = { field: "", operator: "equals", type: "text", value: "" };

/** If `chosen` is not among the labels, nothing is selected. */
function choice(label: string, labels: Readonly<Record<string, string>>, chosen: string) {
  const options = Object.entries(labels).map(([value, text]) => h("option", { value }, text));
  const select = h("select", { "aria-label": label }, ...options);
  select.value = chosen;
  return select;
}

/** The shown fields, each with the type of its values. */
export type FieldTypes = ReadonlyMap<string, string>;

function rowEditor(row: FilterRow, types: () => FieldTypes, remove: () => void) {
  const field = textField("Field", { value: row.field, list: "fields" });
  const operator = choice("Operator", operatorLabels, row.operator);
  const type = choice("Type", typeLabels, row.type);
  const value = textField("Value", { value: row.value });
  const adapt = (): void => {
    type.disabled = value.disabled = !takesValue(operator.value);
  };
  operator.addEventListener("change", adapt);
  adapt();
  let isTypeChosen = false;
  const preselect = (): void => {
    if (isTypeChosen) return;
    // The type in the address belongs to the shown result.
    if (field.value === row.field) type.value = row.type;
    else if (comparesTexts(operator.value)) type.value = "text";
    else type.value = types().get(field.value) ?? "text";
  };
  type.addEventListener("change", () => (isTypeChosen = true));
  field.addEventListener("input", preselect);
  operator.addEventListener("change", preselect);
  const element = h(
    "div.tools.filter",
    { role: "group", "aria-label": "Condition" },
    ...[field, operator, type, value].map(labelled),
    h("button", { type: "button", click: remove }, "Remove"),
  );
  const typed = (): FilterRow => ({
    field: field.value,
    operator: operator.value,
    type: type.value,
    value: value.disabled ? "" : value.value,
  });
  return { element, field, typed, preselect };
}

/** Returns the form, and a function that sets the fields and types which it suggests. */
export function filterForm(
  filter: Filter,
): readonly [element: HTMLElement, suggest: (types: FieldTypes) => void] {
  const [list, names] = [h("div"), h("datalist", { id: "fields" })];
  const editors = new Set<ReturnType<typeof rowEditor>>();
  let types: FieldTypes = new Map();
  const append = (row: FilterRow): HTMLElement => {
    const remove = (): void => {
      editors.delete(editor);
      editor.element.remove();
      add.focus();
    };
    const editor = rowEditor(row, () => types, remove);
    editors.add(editor);
    list.append(editor.element);
    return editor.field;
  };
  const add = h("button", { type: "button", click: () => append(emptyRow).focus() }, "Add a row");
  for (const row of filter.rows.length > 0 ? filter.rows : [emptyRow]) append(row);
  const scanMax = textField("Scan limit", {
    value: filter.scanMax,
    placeholder: queryLimits.scanned,
    inputmode: "numeric",
  });
  const submit = (event: Event): void => {
    event.preventDefault();
    const rows = [...editors]
      .map(({ typed }) => typed())
      .filter(({ field, value }) => field !== "" || value !== "");
    go("keys", parametersOf({ ...filter, rows, scanMax: scanMax.value.trim() }));
  };
  const buttons = h(
    "div.tools.finding",
    h("button.primary", "Find"),
    add,
    h("a.button", { href: viewAddress("keys", { prefix: filter.prefix }) }, "Show all keys"),
    labelled(scanMax),
  );
  const suggest = (shown: FieldTypes): void => {
    if (JSON.stringify([...shown]) === JSON.stringify([...types])) return;
    types = shown;
    replace(names, ...[...types.keys()].map((value) => h("option", { value })));
    for (const { preselect } of editors) preselect();
  };
  return [h("form", { submit }, list, buttons, names), suggest];
}
