/**
 * Changes as they happen, the newest first. A node does not tell the time of a change, so the page takes the time of its
 * arrival. For that reason the watch goes on during a pause.
 */

import type { ChangeJson } from "../client/watch/watch-place.ts";
import { watchableBelow } from "./access.ts";
import { h, refresh, row, searchField, setText, stacked, table } from "./dom.ts";
import { followChanges, type FollowedKeys } from "./follow.ts";
import { amountText, countText, keyText, timeText } from "./format.ts";
import type { OpenView } from "./open-view.ts";
import { valueStart } from "./value.ts";
import { viewAddress, go, narrowed, whileVisible, type View } from "./view.ts";

/** The page keeps this many changes. */
const shownMax = 500;
const waitingText = "Waiting for changes. The newest comes first.";

export function changesView(view: OpenView): View {
  const { query, signal } = view;
  const key = query.get("key");
  const prefix = query.get("prefix") ?? "";
  const selection: Record<string, string> = key === null ? { prefix } : { key };
  const following: FollowedKeys = { selection };
  const body = h("tbody");
  const frame = table("Changes", ["Time", "Change", "Key", "Value", "Revision"], body);
  const status = h("span", { role: "status", hidden: true }, waitingText);
  const limits = h("div");
  let isPaused = false;
  /** Rows that are not shown yet, the oldest first. */
  let waiting: HTMLElement[] = [];

  const draw = (): void => {
    if (isPaused) return;
    setText(status, waitingText);
    body.prepend(...waiting.toReversed());
    waiting = [];
    while (body.children.length > shownMax) body.lastElementChild?.remove();
    stacked(frame);
  };
  const add = (rows: readonly HTMLElement[]): void => {
    // Many batches may arrive between two pictures of the screen.
    if (waiting.length === 0) requestAnimationFrame(draw);
    waiting = [...waiting, ...rows].slice(-shownMax);
    if (!isPaused) return;
    const kept = waiting.length === shownMax ? " The page keeps only the newest." : "";
    setText(status, `Paused. ${amountText(waiting.length, "new change")}.${kept}`);
  };
  const narrow = async (): Promise<void> => {
    if (key !== null) return;
    // If the node cannot tell the rights, the watch fails too, and reports the reason.
    const granted = await watchableBelow(prefix).catch((): string[] => []);
    const own = narrowed(prefix, granted, (each) => viewAddress("changes", { prefix: each }));
    selection["prefix"] = own.prefix;
    refresh(limits, own.remark);
  };
  whileVisible(signal, async (visible) => {
    await narrow();
    for await (const news of followChanges(following, visible)) {
      view.report(following, news.kind === "failed" ? news.error : null);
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
