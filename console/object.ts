/** One object: its state, its rows and its pending calls. The view follows their changes. */

import { tombstone } from "../client/objects/call-rows.ts";
import { deleteObject, purgeSlice } from "../client/objects/purge.ts";
import { looksLikeState } from "../client/objects/stored-state.ts";
import type { JsonEntry } from "../client/values/entry.ts";
import { tabMayWrite } from "./access.ts";
import { nodeTimeMs } from "./api.ts";
import { callColumns, callsOfObject } from "./calls.ts";
import { h, nameLink, replace, searchField, setText, type LiveRow } from "./dom.ts";
import {
  confirmedContent,
  contentOf,
  contentText,
  type FolderContent,
  queuesText,
} from "./folder-deletion.ts";
import { countText, keyText } from "./format.ts";
import { entryFrom, keysFrom, onlyKey, pageClient } from "./listing.ts";
import type { OpenView } from "./open-view.ts";
import { pagedTable, pageLines, type TablePage } from "./paged-table.ts";
import { PreviewReader } from "./preview.ts";
import { valuePanel } from "./value-panel.ts";
import { valueIn } from "./value.ts";
import { go, trail, viewAddress, type View } from "./view.ts";

const callTables = {
  alarm: "Alarms",
  message: "Received messages",
  outgoing: "Outgoing messages and jobs",
  deletion: "Expiry",
} as const;

/** Whether the key has the form of a state. The key of another program may have it too. */
export const isObjectState = (entry: JsonEntry | undefined): boolean =>
  entry?.contentType === "application/json" && looksLikeState(entry.value ?? "");

/** A service reads a state whatever its content type is. */
function isReadAsState(entry: JsonEntry | undefined): boolean {
  if (entry?.value === undefined || !looksLikeState(entry.value)) return false;
  try {
    JSON.parse(entry.value);
    return true;
  } catch {
    return isObjectState(entry);
  }
}

export function objectView(view: OpenView, kind: string, id: string): View {
  const { query, signal } = view;
  const key = `${kind}/${id}`;
  const begin = query.get("begin") ?? "";
  const values = new PreviewReader(signal);
  const readRows = async (cursor: string | undefined, visible: AbortSignal): Promise<TablePage> => {
    const page = await keysFrom(
      { prefix: `${key}/${begin}`, limit: String(pageLines), cursor },
      visible,
    );
    const lines = page.rows.map(({ key: name, revision }): LiveRow => [
      `${name} ${revision}`,
      nameLink(viewAddress("key", { name }), name.slice(key.length + 1)),
      () => values.cell(name),
      countText(revision),
    ]);
    return { lines, cursor: page.cursor };
  };
  const calls = (Object.keys(callTables) as (keyof typeof callTables)[]).map((type) =>
    pagedTable(view, {
      label: callTables[type],
      columns: callColumns,
      read: callsOfObject(view, { kind, id, type }),
    }),
  );
  const filter = (text: string): void => go("objects", { kind, id, begin: text });
  const empty = begin === "" ? "This object has no rows." : "No row begins with this text.";
  const above = [
    ["Objects", viewAddress("objects")],
    [kind, viewAddress("objects", { kind })],
  ] as const;
  return {
    title: key,
    heading: trail(above, id),
    body: [
      h("h2", "State"),
      statePanel(view, kind, id),
      h("div.calls", ...calls),
      h("h2", "Rows"),
      h("div.tools", searchField("Only rows that begin with", begin, filter)),
      pagedTable(view, {
        label: "Rows",
        columns: ["Row", "Value", "Revision"],
        empty,
        read: readRows,
      }),
    ],
  };
}

function statePanel(view: OpenView, kind: string, id: string): HTMLElement {
  const key = `${kind}/${id}`;
  const [panel, status] = [h("div"), h("div.status")];
  const remove = view.button("Delete object…", keyText(key), () =>
    askToDelete(kind, id, view.signal),
  );
  remove.classList.add("danger");
  remove.hidden = true;
  // The page that began the deletion may be closed, and perhaps no service runs.
  const finish = view.button("Finish deleting", keyText(key), async () => {
    while (!(await purgeSlice(pageClient(view.signal), kind, id)));
    return `Deleted ${keyText(key)}.`;
  });
  const actions = h("div.pager", { hidden: true }, remove, finish);
  let shown: JsonEntry | undefined;
  const read = async (signal: AbortSignal) => {
    // The state may be large, so it is read again only if it has changed.
    const [listed] = (await keysFrom(onlyKey(key), signal)).rows;
    const entry = listed?.revision === shown?.revision ? shown : await entryFrom(key, signal);
    return { entry, isWritable: await tabMayWrite(`${kind}/`) };
  };
  const show = ({ entry, isWritable }: Awaited<ReturnType<typeof read>>): void => {
    const isLiving = entry !== undefined && entry.value !== tombstone;
    if (entry !== shown) {
      replace(panel, isLiving && valuePanel(key, valueIn(entry)));
      remove.hidden = !isReadAsState(entry);
    }
    shown = entry;
    finish.hidden = entry?.value !== tombstone;
    actions.hidden = !isWritable || (remove.hidden && finish.hidden);
    const absent =
      entry === undefined
        ? "This object has no stored state."
        : "This object is deleted. Its rows and alarms are being removed.";
    const foreign = "This key has no JSON object, so it is not an object. Delete it under Keys.";
    setText(status, isLiving ? (remove.hidden ? foreign : "") : absent);
  };
  view.follow({ read, show });
  return h("div", panel, status, actions);
}

async function askToDelete(kind: string, id: string, signal: AbortSignal) {
  const name = keyText(`${kind}/${id}`);
  const folder = `${kind}/${id}/`;
  const content = await contentOf(folder, signal);
  if (content.revisions !== undefined)
    throw new Error(`the key ${name} is not an object, because its folder is on several shards`);
  const queues = await queuesText(folder, signal);
  const questionOf = (present: FolderContent, isCounted: boolean) => {
    const rows = `${isCounted ? contentText(present) : "all keys"} below ${name}/`;
    const also = queues === "" ? "" : `, and so are the queues there: ${queues}`;
    const text = `Its state, its alarms and ${rows} are deleted${also}. This cannot be undone.`;
    return { title: `Delete ${name}?`, text, action: "Delete" };
  };
  if (!(await confirmedContent(content, { folder, word: keyText(id), questionOf }, signal)))
    return null;
  await deleteObject(pageClient(signal), { kind, id, nowMs: nodeTimeMs() });
  return `Deleted ${name}.`;
}
