/** One key: its value in a form that can be read, and what else is known about it. The view follows the key, unless it shows a revision. */

import type { JsonEntry } from "../client/values/entry.ts";
import { tabMayWrite } from "./access.ts";
import { fact, h, refresh, replace, type Child } from "./dom.ts";
import { draftAt, draftPlace } from "./draft.ts";
import { editor, type SavedValue } from "./editor.ts";
import { bytesText, countText, keyText, leftText, momentText, timeText } from "./format.ts";
import { jobsNote } from "./job-search.ts";
import { crumbs, folderOf, historyLink, keyCrumbs, pastNote } from "./keys.ts";
import { committed, entriesFrom, keysFrom, onlyKey } from "./listing.ts";
import { actionResult, tellInNextView, type OpenView } from "./open-view.ts";
import { sameNameNote } from "./streams.ts";
import { valuePanel } from "./value-panel.ts";
import { valueIn, valueSize } from "./value.ts";
import { confirmed, go, note, viewAddress, type View } from "./view.ts";

const pollMs = 1_000;
/** A larger value is read again only if its revision has changed, or if it expires. */
const rereadBytesMax = 16 << 10;

export function keyView(view: OpenView): View {
  const { query } = view;
  const name = query.get("name") ?? "";
  if (query.has("new")) {
    const done = (written: SavedValue | null): void => {
      // A save that was cancelled has told that its outcome is unknown.
      tellInNextView(written === null ? actionResult().firstChild : note("good", "Saved."));
      if (written === null) go("keys", { prefix: name });
      else go("key", { name: written.key });
    };
    const form = editor(view, { key: null, folder: name, base: null, done });
    return { title: "New key", heading: crumbs(name, "New key"), body: [form] };
  }
  const revision = query.get("revision");
  const body = revision ? pastKey(view, name, revision) : currentKey(view, name);
  return { title: name, heading: keyCrumbs(name, revision), body };
}

const versionsLink = (name: string): HTMLElement =>
  h("a.button", { href: viewAddress("versions", { name }) }, "Versions");

function pastKey(view: OpenView, key: string, revision: string): Child[] {
  const area = h("div");
  const selection = { ...onlyKey(key), level: view.query.get("level"), revision };
  view.load({
    read: (signal) => entriesFrom(selection, signal),
    show: ({ rows: [row] }) =>
      replace(
        area,
        pastNote(revision, viewAddress("key", { name: key })),
        row ? h("dl.facts", ...facts(row, false)) : h("p", "There was no such key."),
        row && valuePanel(key, valueIn(row)),
      ),
  });
  return [area, h("div.actions", versionsLink(key))];
}

interface SeenKey {
  readonly row: JsonEntry | null;
  readonly isWritable: boolean;
}

function currentKey(view: OpenView, key: string): Child[] {
  /** Tells how the key came to its present revision. */
  const news = h("div");
  const [area, factList, jobs] = [h("div"), h("dl.facts"), h("div")];
  const folder = folderOf(key);
  const selection = { ...onlyKey(key), level: view.query.get("level") };
  let seen: SeenKey | undefined;
  let isEditing = false;
  /** The last change that was made here. */
  let writtenRevision = 0;

  const read = async (signal: AbortSignal): Promise<SeenKey> => {
    const isWritable = await tabMayWrite(key);
    const known = seen?.row;
    if (known && known.ttlMs === undefined && valueSize(known) > rereadBytesMax) {
      const [listed] = (await keysFrom(selection, signal)).rows;
      if (listed?.revision === known.revision) return { row: known, isWritable };
    }
    return { row: (await entriesFrom(selection, signal)).rows[0] ?? null, isWritable };
  };

  const draw = ({ row, isWritable }: SeenKey): void => {
    const change = h("button.primary", { click: edit }, row === null ? "Create it" : "Edit");
    const hadFocus = document.activeElement?.matches("main .primary") === true;
    replace(
      area,
      row === null ? h("p", "There is no such key.") : factList,
      row === null && sameNameNote(key, view.signal),
      row && valuePanel(key, valueIn(row)),
      h(
        "div.actions",
        isWritable && change,
        row && h("a.button", { href: viewAddress("changes", { key }) }, "Watch changes"),
        versionsLink(key),
        row && isWritable && deleteButton(view, row),
      ),
    );
    if (hadFocus) change.focus();
  };

  const show = (found: SeenKey): void => {
    const { row } = found;
    const before = seen;
    seen = found;
    if (row !== null) refresh(factList, ...facts(row, true));
    if (before === undefined) {
      // A key that the token may not read causes no search.
      replace(jobs, jobsNote(view, key.slice(folder.length), folder));
      return draftAt(draftPlace(key)) ? edit() : draw(found);
    }
    if (row?.revision === before.row?.revision) return;
    if (!isEditing) draw(found);
    if (row?.revision === writtenRevision) return;
    const changed = `${row === null ? "Deleted or expired" : "Changed"} at ${timeText(Date.now())}.`;
    const kept = "This key has changed meanwhile. Your text is kept.";
    replace(news, isEditing ? note("warn", kept) : note("info", changed));
  };

  const done = async (written: SavedValue | null): Promise<void> => {
    writtenRevision = written?.revision ?? 0;
    // Until the new value is read, the form shows it.
    if (written !== null) await look();
    isEditing = false;
    if (seen !== undefined) draw(seen);
    const isReplaced = seen?.row === null || (seen?.row.revision ?? 0) > writtenRevision;
    const saved = isReplaced ? "Saved. The key has changed again since then." : "Saved.";
    replace(news, written !== null && note("good", saved));
    area.querySelector<HTMLElement>(".primary")?.focus();
  };

  /** A conflict has shown a value that the last look may lack. The new look replaces one in flight, which may be older. */
  const learn = (theirs: JsonEntry | null): void => {
    const isNewer = theirs === null || theirs.revision > (seen?.row?.revision ?? 0);
    if (seen !== undefined && isNewer) show({ ...seen, row: theirs && { ...theirs, key } });
    void look();
  };

  const edit = (): void => {
    isEditing = true;
    replace(news);
    const base = seen?.row ?? null;
    const form = editor(view, { key, base, found: learn, done: (written) => void done(written) });
    replace(area, form);
    form.querySelector("textarea")?.focus();
  };

  const look = view.follow({ read, show, pauseMs: pollMs });
  // The note arrives late, so it stands where it moves no button.
  return [news, area, jobs];
}

/** A key of the past has no time left. */
function facts(row: JsonEntry, isCurrent: boolean): Child[] {
  return [
    fact("Revision", countText(row.revision)),
    fact("Size", bytesText(valueSize(row))),
    fact("Type", row.contentType ?? "none"),
    row.ttlMs !== undefined && isCurrent && fact("Expires", `in ${leftText(row.ttlMs)}`),
    row.expiresAtMs !== undefined && fact("Expires at", momentText(row.expiresAtMs)),
    row.lease !== undefined && fact("Ends with lease", String(row.lease)),
  ];
}

function deleteButton(view: OpenView, { key, revision }: JsonEntry): HTMLElement {
  const remove = async (): Promise<false | null> => {
    const text = h("code", keyText(key));
    if (!(await confirmed({ title: "Delete this key?", text, action: "Delete" }))) return null;
    const plan = { when: [{ key, revision }], do: [{ op: "delete", key }] } as const;
    if (!(await committed(plan, view.signal))) return false;
    tellInNextView(note("good", h("span", `Deleted ${keyText(key)}.`), " ", historyLink(key)));
    go("keys", { prefix: folderOf(key) });
    return null;
  };
  const click = (): void => void view.act(button, "this key", remove);
  const button = h("button.danger", { click }, "Delete…");
  return button;
}
