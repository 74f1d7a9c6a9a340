/**
 * Changes as they happen, the newest first. A node does not tell the time of a change, so the page takes the time of its
 * arrival. For that reason the watch goes on during a pause.
 */

import type { ChangeJson } from "../client/watch/watch-place.ts";
import { watchableBelow } from "./access.ts";
import { tabToken } from "./api.ts";
import { h, refresh, row, searchField, setText, stacked, table } from "./dom.ts";
import { followChanges, type FollowedKeys } from "./follow.ts";
import { amountText, countText, keyText, timeText } from "./format.ts";
import { recalled, remember } from "./history-entry.ts";
import type { OpenView } from "./open-view.ts";
import { valueStart } from "./value.ts";
import { viewAddress, go, narrowed, whileVisible, type View } from "./view.ts";

/** The page keeps this many changes. */
const shownMax = 500;
/** A node sends a line at least this often. */
const progressMs = 5_000;
const waitingText = "Waiting for changes. The newest comes first.";

interface SeenChanges {
  /** Names the entry of the browser's history. */
  readonly id: number;
  readonly token: string;
  readonly following: FollowedKeys & { readonly selection: Record<string, string> };
  readonly body: HTMLElement;
  /** Rows that are not shown yet, the oldest first. */
  waiting: HTMLElement[];
}

let lastSeen: SeenChanges | undefined;

/** Back returns to the rows of the last view, and its watch continues where it has stopped. */
function seenChanges(selection: Record<string, string>): SeenChanges {
  const token = tabToken();
  if (lastSeen?.token === token && lastSeen.id === recalled("changes")) return lastSeen;
  lastSeen = { id: Math.random(), token, following: { selection }, body: h("tbody"), waiting: [] };
  remember("changes", lastSeen.id);
  return lastSeen;
}

export function changesView(view: OpenView): View {
  const { query, signal } = view;
  const key = query.get("key");
  const prefix = query.get("prefix") ?? "";
  const seen = seenChanges(key === null ? { prefix } : { key });
  const { following, body } = seen;
  const frame = table("Changes", ["Time", "Change", "Key", "Value", "Revision"], body);
  const status = h("span", { role: "status", hidden: true }, waitingText);
  const limits = h("div");
  let isPaused = false;

  const draw = (): void => {
    if (isPaused) return;
    setText(status, waitingText);
    body.prepend(...seen.waiting.toReversed());
    seen.waiting = [];
    while (body.children.length > shownMax) body.lastElementChild?.remove();
    stacked(frame);
  };
  const add = (rows: readonly HTMLElement[]): void => {
    // Many batches may arrive between two pictures of the screen.
    if (seen.waiting.length === 0) requestAnimationFrame(draw);
    seen.waiting = [...seen.waiting, ...rows].slice(-shownMax);
    if (!isPaused) return;
    const kept = seen.waiting.length === shownMax ? " The page keeps only the newest." : "";
    setText(status, `Paused. ${amountText(seen.waiting.length, "new change")}.${kept}`);
  };
  const narrow = async (): Promise<void> => {
    if (key !== null) return;
    // If the node cannot tell the rights, the watch fails too, and reports the reason.
    const granted = await watchableBelow(prefix).catch((): string[] => []);
    const own = narrowed(prefix, granted, (each) => viewAddress("changes", { prefix: each }));
    following.selection["prefix"] = own.prefix;
    refresh(limits, own.remark);
  };
  draw();
  whileVisible(signal, async (visible) => {
    await narrow();
    for await (const news of followChanges(following, visible)) {
      view.report(following, news.kind === "failed" ? news.error : null, progressMs);
      status.hidden = news.kind === "failed";
      if (news.kind === "failed") await narrow();
      if (news.kind === "changes") add(news.changes.slice(-shownMax).map(changeRow));
      if (news.kind === "missed")
        add([h("tr", h("td", { colspan: 5 }, "Changes were missed here."))]);
    }
  });
  const toggle = (): void => {
    isPaused = !isPaused;
    setText(pause, isPaused ? "Continue" : "Pause");
    if (isPaused) add([]);
    else draw();
  };
  const pause = h("button", { click: toggle }, "Pause");
  const choose = (text: string): void => go("changes", { prefix: text });
  return {
    title: "Changes",
    body: [
      h("div.tools", searchField("Only keys that begin with", key ?? prefix, choose), pause),
      limits,
      h("p.quiet", status),
      frame,
    ],
  };
}

/** The beginning of the value of a change, if it has one. */
export function valueCell(change: ChangeJson): HTMLElement {
  if (change.type !== "put") return h("div");
  const { text, isText } = valueStart(change);
  return h(isText ? "div.cut" : "div.cut.quiet", text);
}

function changeRow(change: ChangeJson & { readonly isLate: boolean }): HTMLElement {
  const { type, key, revision, isLate } = change;
  return row(
    (isLate ? "before " : "") + timeText(Date.now()),
    type,
    h("a.name", { href: viewAddress("key", { name: key }) }, keyText(key)),
    valueCell(change),
    countText(revision),
  );
}
