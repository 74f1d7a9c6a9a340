/** One key: its value in a form that can be read, and what else is known about it. The view follows the key, unless it shows a revision. */

import type { JsonEntry } from "../client/values/entry.ts";
import { askNode, withQuery } from "./api.ts";
import { h, replace, setText, type Child } from "./dom.ts";
import { editor, hasDraft, leftMs, type Seen, type SavedValue } from "./editor.ts";
import { followChanges, type FollowedKeys } from "./follow.ts";
import { valueIn } from "./value.ts";
import { bytesText, countText, keyText, leftText, momentText, timeText } from "./format.ts";
import { crumbs, keyCrumbs, pastNote } from "./keys.ts";
import { dataPath } from "./keyspace-choice.ts";
import { committed, onlyKey } from "./listing.ts";
import { valuePanel } from "./value-panel.ts";
import {
  confirmed,
  go,
  note,
  poll,
  tellIn,
  viewAddress,
  whileVisible,
  type OpenView,
  type View,
} from "./view.ts";

export function keyView(view: OpenView): View {
  const { query, signal } = view;
  const name = query.get("name") ?? "";
  if (query.has("new")) {
    const done = (written: SavedValue | null): void =>
      written === null ? go("keys", { prefix: name }) : go("key", { name: written.key });
    const seen = { row: null, atMs: 0 };
    const form = editor({ key: null, folder: name, seen, said: h("div"), signal, done });
    return { title: "New key", heading: crumbs(name, "New key"), body: [form] };
  }
  const revision = query.get("revision");
  const body = h("div", h("p.quiet", "Reading…"));
  void (revision ? showPast : showKey)(name, body, view);
  const past = revision && pastNote(revision, viewAddress("key", { name }));
  return { title: name, heading: keyCrumbs(name, revision), body: [past, body] };
}

/** Reads the key with a listing of this key alone: only that has the lease, and it takes every key. */
function listingOfKey(key: string, { query, signal }: OpenView) {
  const when = { level: query.get("level"), revision: query.get("revision") };
  const path = withQuery(dataPath("/v1/kv"), { ...onlyKey(key), ...when });
  return askNode<{ rows: JsonEntry[]; revision: number }>(path, { signal });
}

const versionsLink = (name: string): HTMLElement =>
  h("a.button", { href: viewAddress("versions", { name }) }, "Versions");

/** Fills `area` with the key as it was at the revision of the address. */
async function showPast(key: string, area: Element, view: OpenView) {
  const actions = h("div.actions", versionsLink(key));
  try {
    const [row] = (await listingOfKey(key, view)).rows;
    if (row === undefined) return replace(area, h("p", "There was no such key."), actions);
    const [said, value] = [h("div"), valueIn(row)];
    const panel = valuePanel(key, value, (copied) => replace(said, copied));
    replace(area, said, facts(row, value, null), panel, actions);
  } catch (error) {
    replace(area, actions);
    view.fail(error);
  }
}

/** Fills `area`, and keeps it up to date. */
async function showKey(key: string, area: Element, view: OpenView) {
  const { signal, fail } = view;
  /** Shows the result of an action. Screen readers read it aloud. */
  const said = h("div");
  const left = h("span");
  let seen: Seen = { row: null, atMs: 0 };
  let isEditing = false;
  /** The last change that was made here. */
  let writtenRevision = 0;

  const showLeft = (): void => {
    const ms = leftMs(seen);
    if (ms !== null) setText(left, `in ${leftText(ms)}`);
  };

  const show = (): void => {
    const { row } = seen;
    const button = h("button.primary", { click: edit }, row === null ? "Create it" : "Edit");
    if (row === null) {
      replace(
        area,
        said,
        h("p", "There is no such key."),
        h("div.actions", button, versionsLink(key)),
      );
      return;
    }
    showLeft();
    const value = valueIn(row);
    replace(
      area,
      said,
      facts(row, value, left),
      valuePanel(key, value, (copied) => replace(said, copied)),
      h(
        "div.actions",
        button,
        h("a.button", { href: viewAddress("changes", { key }) }, "Watch changes"),
        versionsLink(key),
        h(
          "button.danger",
          { click: () => void remove(key, row, said, signal).catch(tellIn(said)) },
          "Delete…",
        ),
      ),
    );
  };

  const read = async (): Promise<number> => {
    const answer = await listingOfKey(key, view);
    seen = { row: answer.rows[0] ?? null, atMs: performance.now() };
    if (!isEditing) show();
    return answer.revision;
  };

  const edit = (): void => {
    isEditing = true;
    const done = async (written: SavedValue | null): Promise<void> => {
      isEditing = false;
      writtenRevision = written?.revision ?? 0;
      await read();
      replace(said, written !== null && note("good", "Saved."));
      area.querySelector<HTMLElement>(".primary")?.focus();
    };
    replace(said);
    const form = editor({
      key,
      seen,
      said,
      signal,
      done: (written) => void done(written).catch(fail),
    });
    replace(area, form);
    form.querySelector("textarea")?.focus();
  };

  /** Another client has changed the key. Typed text stays as it is. */
  const changed = async (): Promise<void> => {
    if (isEditing) {
      replace(said, note("warn", "This key has changed meanwhile. Your text is kept."));
      return;
    }
    await read();
    replace(said, seen.row !== null && note("good", `Changed at ${timeText(Date.now())}.`));
  };

  try {
    const following: FollowedKeys = { selection: { key }, since: await read() };
    if (hasDraft(key)) edit();
    whileVisible(signal, async (visible) => {
      try {
        for await (const changes of followChanges(following, visible)) {
          const known = Math.max(writtenRevision, seen.row?.revision ?? 0);
          if (changes === null || (changes.at(-1)?.revision ?? 0) > known) await changed();
        }
      } catch (error) {
        fail(error);
      }
    });
    poll(signal, 1_000, async () => showLeft());
  } catch (error) {
    replace(area);
    fail(error);
  }
}

/** `left` shows the time until the key expires. Null for a key of the past. */
function facts(row: JsonEntry, value: Uint8Array, left: Element | null): HTMLElement {
  const fact = (label: string, text: Child): HTMLElement => h("div", h("dt", label), h("dd", text));
  return h(
    "dl.facts",
    fact("Revision", countText(row.revision)),
    fact("Size", bytesText(value.length)),
    fact("Type", row.contentType ?? "none"),
    row.ttlMs !== undefined && left && fact("Expires", left),
    row.expiresAtMs !== undefined && fact("Expires at", momentText(row.expiresAtMs)),
    row.lease !== undefined && fact("Ends with lease", String(row.lease)),
  );
}

async function remove(
  key: string,
  { revision }: JsonEntry,
  said: Element,
  signal: AbortSignal,
): Promise<void> {
  const text = h("code", keyText(key));
  if (!(await confirmed({ title: "Delete this key?", text, action: "Delete" }))) return;
  const succeeded = await committed(
    { when: [{ key, revision }], do: [{ op: "delete", key }] },
    signal,
  );
  if (succeeded) go("keys", { prefix: key.slice(0, key.lastIndexOf("/") + 1) });
  else replace(said, note("warn", "This key has changed meanwhile, so it was not deleted."));
}
