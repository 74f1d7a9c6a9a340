/** The pending calls of objects: alarms, messages and deletions. A person can retry a failed one, or discard one. */

import {
  callsPrefix,
  indexPrefix,
  pendingCallOf,
  placeOfIndexKey,
  recordKey,
  recordPrefix,
  retryingCall,
  type CallIndexName,
  type CallPlace,
  type CallType,
  type PendingCall,
} from "../client/objects/call-rows.ts";
import { stringifyJson } from "../client/wire/users-json.ts";
import { discardCall } from "../client/objects/discard.ts";
import { entryOfJson, type JsonEntry } from "../client/values/entry.ts";
import { tabMayRead, tabMayWrite } from "./access.ts";
import { nodeTimeMs } from "./api.ts";
import { expandable, h, icon, nameLink, type Child, type LiveRow } from "./dom.ts";
import { amountText, keyText, linesText, momentText, relativeText, visibleText } from "./format.ts";
import { committed, entriesFrom, entryFrom, keysFrom, pageClient } from "./listing.ts";
import type { OpenView } from "./open-view.ts";
import { pageLines, type TablePage } from "./paged-table.ts";
import { valueStart } from "./value.ts";
import { confirmed, viewAddress } from "./view.ts";

/** Null if the entry is not the record of a call. */
const pendingCallIn = (row: JsonEntry): PendingCall | null => pendingCallOf(entryOfJson(row));

/** A call as a line of code, such as `release("A1")`. A program may have written anything into the record. */
export function callText({ type, method, args, to }: PendingCall): string {
  if (type === "deletion") return "delete the object";
  const call = `${method}(${stringifyJson(args).slice(1, -1)})`;
  if (typeof to !== "object" || to === null) return call;
  return "queue" in to ? `job for ${to.queue}: ${to.value}` : `${to.kind}/${to.id}.${call}`;
}

/** The random name of a message is long, and its start is enough to tell it from the others of its object. */
function nameOfCall({ type, name }: CallPlace): string {
  if (type === "deletion") return type;
  return type === "alarm" ? `alarm ${keyText(name)}` : `message ${keyText(name.slice(0, 8))}`;
}

/** The call and, below it, the error of its last try. It opens to their whole texts. */
function callCell(call: PendingCall): HTMLElement {
  const { error, isFailed, attempt } = call;
  const text = callText(call);
  const tries = typeof attempt === "number" ? ` (${amountText(attempt, "try", "tries")})` : "";
  return h(
    "div.call",
    expandable(valueStart({ value: text }).text, () => [
      h("pre", linesText(typeof error === "string" ? `${text}\n\n${error}` : text)),
    ]),
    typeof error === "string" &&
      h("div.error", icon(isFailed ? "bad" : "warn"), visibleText(error.slice(0, 300)) + tries),
  );
}

function timeCell({ at, isFailed, isDelivered }: PendingCall): HTMLElement {
  // A record that cannot be read has no time.
  if (at === 0) return h("span", "unknown");
  const time = relativeText(at - nodeTimeMs());
  const text = isFailed ? `failed ${time}` : isDelivered ? "delivered" : time;
  return h("span", { title: momentText(at) }, text);
}

function buttons(call: PendingCall, view: OpenView): HTMLElement {
  const { kind, id, type } = call;
  const subject = `${nameOfCall(call)} of ${kind}/${keyText(id)}`;
  const retry = async () => {
    const plan = retryingCall(call, nodeTimeMs());
    return (await committed(plan, view.signal)) && `The ${subject} is due again.`;
  };
  const discard = async () => {
    const text = "It will not run. This cannot be undone.";
    if (!(await confirmed({ title: `Discard ${subject}?`, text, action: "Discard" }))) return null;
    return (await discardCall(pageClient(view.signal), call)) && `Discarded ${subject}.`;
  };
  // A deletion removes the rows of its object, and an outgoing call that has not failed may have arrived already.
  const mayDiscard = type !== "deletion" && (type !== "outgoing" || call.isFailed);
  return h(
    "span",
    call.isFailed && view.button("Retry", subject, retry),
    mayDiscard && view.button("Discard…", subject, discard),
  );
}

export const callColumns = ["Name", "Call", "Time", ""];

/** `lead` returns the cells before those of `callColumns`. */
async function linesOf(
  calls: readonly PendingCall[],
  view: OpenView,
  lead: (call: PendingCall) => readonly Child[],
): Promise<LiveRow[]> {
  const isWritable = calls[0] !== undefined && (await tabMayWrite(callsPrefix(calls[0].kind)));
  return calls.map((call) => [
    `${recordKey(call)} ${call.revision}`,
    ...lead(call),
    () => h("span.name.short", nameOfCall(call)),
    () => callCell(call),
    timeCell(call),
    () => isWritable && buttons(call, view),
  ]);
}

const limit = String(pageLines);

/** Reads pages of the calls of one object, in the order of their names. */
export const callsOfObject =
  (view: OpenView, { kind, id, type }: { kind: string; id: string; type: CallType }) =>
  async (cursor: string | undefined, signal: AbortSignal): Promise<TablePage> => {
    const prefix = recordPrefix(kind, id, type);
    if (!(await tabMayRead(prefix))) {
      const remark = `To see alarms and messages, the token needs the right read on ${kind}/.`;
      // The four tables of an object need this sentence once.
      return { lines: [], remark: type === "alarm" ? remark : undefined };
    }
    const page = await entriesFrom({ prefix, limit, cursor }, signal);
    const calls = page.rows.flatMap((row) => pendingCallIn(row) ?? []);
    return { lines: await linesOf(calls, view, () => []), cursor: page.cursor };
  };

/** Reads pages of the calls of all objects of a kind, in the order of their times. Each line begins with the object. */
export function callsOfKind(view: OpenView, kind: string, indexName: CallIndexName) {
  /** The calls of the last page. A record is written together with its index key, so they have one revision. */
  let known = new Map<string, PendingCall | null>();
  const callOf = async ({ key, revision }: JsonEntry, signal: AbortSignal) => {
    const [id, place] = [`${key} ${revision}`, placeOfIndexKey(key)];
    if (known.has(id) || place === null) return [id, known.get(id) ?? null] as const;
    const record = await entryFrom(recordKey(place), signal);
    const call = record && pendingCallIn(record);
    return [id, call?.at === place.at ? call : null] as const;
  };
  return async (cursor: string | undefined, signal: AbortSignal): Promise<TablePage> => {
    const page = await keysFrom({ prefix: indexPrefix(kind, indexName), limit, cursor }, signal);
    known = new Map(await Promise.all(page.rows.map((row) => callOf(row, signal))));
    const calls = [...known.values()].filter((call) => call !== null);
    const lead = ({ id }: PendingCall) => [nameLink(viewAddress("objects", { kind, id }), id)];
    return { lines: await linesOf(calls, view, lead), cursor: page.cursor };
  };
}
