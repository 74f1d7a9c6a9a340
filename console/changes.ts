/** Changes as they happen, the newest first. */

import type { ChangeJson } from "../client/watch/watch-place.ts";
import { h, row, searchField, setText, table } from "./dom.ts";
import { followChanges, type FollowedKeys } from "./follow.ts";
import { countText, keyText, timeText } from "./format.ts";
import { valueStart } from "./value.ts";
import { viewAddress, go, whileVisible, type OpenView, type View } from "./view.ts";

/** The page keeps this many changes. */
const shownMax = 500;

export function changesView({ query, signal, fail }: OpenView): View {
  const key = query.get("key");
  const prefix = query.get("prefix") ?? "";
  const selection: Record<string, string> = key === null ? { prefix } : { key };
  const following: FollowedKeys = { selection };
  const body = h("tbody");
  const status = h("span", { role: "status" });
  let running = new AbortController();
  let waiting: ChangeJson[] = [];

  const draw = (): void => {
    const rows = waiting.slice(-shownMax).toReversed().map(changeRow);
    waiting = [];
    body.prepend(...rows);
    while (body.children.length > shownMax) body.lastElementChild?.remove();
  };
  const start = (): void => {
    running = new AbortController();
    setText(status, "Waiting for changes. The newest comes first.");
    whileVisible(AbortSignal.any([signal, running.signal]), async (visible) => {
      try {
        for await (const changes of followChanges(following, visible)) {
          if (changes === null)
            body.prepend(h("tr", h("td", { colspan: 5 }, "Changes were missed here.")));
          // Many batches may arrive between two pictures of the screen.
          else if (waiting.push(...changes) === changes.length) requestAnimationFrame(draw);
        }
      } catch (error) {
        fail(error);
      }
    });
  };
  const pause = h(
    "button",
    {
      click: () => {
        const isRunning = !running.signal.aborted;
        if (isRunning) {
          running.abort();
          setText(status, "Paused. The node keeps the changes.");
        } else start();
        setText(pause, isRunning ? "Continue" : "Pause");
      },
    },
    "Pause",
  );
  const choose = (text: string): void => go("changes", { prefix: text });
  start();
  return {
    title: "Changes",
    body: [
      h("div.tools", searchField("Only keys that begin with", key ?? prefix, choose), pause),
      h("p.quiet", status),
      table("Changes", ["Time", "Change", "Key", "Value", "Revision"], body),
    ],
  };
}

/** The beginning of the value of a change, if it has one. */
export function valueCell(change: ChangeJson): HTMLElement {
  if (change.type !== "put") return h("div");
  const { text, isText } = valueStart(change);
  return h(isText ? "div.cut" : "div.cut.quiet", text);
}

function changeRow(change: ChangeJson): HTMLElement {
  const { type, key, revision } = change;
  return row(
    timeText(Date.now()),
    type,
    h("a.name", { href: viewAddress("key", { name: key }) }, keyText(key)),
    valueCell(change),
    countText(revision),
  );
}
