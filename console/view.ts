/** The common part of all views: addresses, errors, and work that stops while the tab is hidden. */

import { nameOfDefault } from "../client/keyspaces/keyspace-name.ts";
import type { Duplicate } from "../client/values/error.ts";
import { RequestError, sleep, withQuery, type QueryParameters } from "./api.ts";
import { h, icon, labelled, refresh, replace, textField, type Child } from "./dom.ts";
import { keyText, visibleText } from "./format.ts";
import { chosenKeyspace } from "./keyspace-choice.ts";

/** The part of the page that an address such as `#keys?prefix=user/` opens. */
export interface View {
  /** For the title of the tab, and above the view if it has no other heading. */
  readonly title: string;
  readonly heading?: Child;
  readonly body: readonly Child[];
}

export type ViewName =
  | "cluster"
  | "keyspaces"
  | "keys"
  | "key"
  | "versions"
  | "changes"
  | "series"
  | "locks"
  | "queues"
  | "streams"
  | "objects"
  | "tokens";

/** The address of a view. It keeps the chosen keyspace, unless the parameters name another. */
export function viewAddress(view: ViewName, parameters: QueryParameters = {}): string {
  const { keyspace = chosenKeyspace(), ...others } = parameters;
  return withQuery(`#${view}`, {
    keyspace: keyspace === nameOfDefault ? null : keyspace,
    ...others,
  });
}

/** Opens a view. If it is open already, it opens again, so a repeated search has a new result. */
export function go(view: ViewName, parameters?: QueryParameters): void {
  const before = location.hash;
  location.hash = viewAddress(view, parameters);
  if (location.hash === before) dispatchEvent(new HashChangeEvent("hashchange"));
}

/** A heading: links to the views above, and the name of this one. */
export const trail = (
  above: readonly (readonly [text: string, href: string])[],
  name: string,
): HTMLElement =>
  h("span", ...above.map(([text, href]) => h("a", { href }, text)), h("span", keyText(name)));

/** A sentence that a screen reader reads when it appears. `tone` also selects the icon. */
export function note(
  tone: "good" | "bad" | "warn" | "info",
  ...text: readonly Child[]
): HTMLElement {
  const role = tone === "bad" ? "alert" : "status";
  return h("div.note", { role }, icon(tone), h("div", ...text));
}

/**
 * For a view that shows one prefix at a time. `granted` has the prefixes of the token below `asked`. If they do not cover `asked`, the
 * view shows the first one, and the note links to the others.
 */
export function narrowed(
  asked: string,
  granted: readonly string[],
  addressOf: (prefix: string) => string,
): { readonly prefix: string; readonly remark: Child } {
  const [prefix = asked, ...others] = granted;
  const links = others.flatMap((each) => [" ", h("a", { href: addressOf(each) }, keyText(each))]);
  const more = others.length > 0 && " Its other prefixes:";
  const text = `This view shows only ${keyText(prefix)}, because the token is limited.`;
  return { prefix, remark: prefix !== asked && note("info", text, more, ...links) };
}

export const sentence = (text: string): string =>
  `${text.charAt(0).toUpperCase()}${text.slice(1)}.`;

/** The node's own sentence about an error, and whether a write may have happened. */
export function errorNote(error: unknown): HTMLElement {
  const isUnsure = error instanceof RequestError && error.isUnsure;
  const outcome = isUnsure ? "it is not known whether the change was made: " : "";
  const duplicate = error instanceof RequestError && error.duplicate;
  return note(
    "bad",
    sentence(outcome + (error as Error).message),
    duplicate && holderLine(duplicate),
  );
}

/** The node names the holder only if the token may read it. */
function holderLine({ fields, values = [], holder }: Duplicate): HTMLElement | false {
  const taken = values.map((value, at) => `${fields[at]} ${JSON.stringify(value)}`).join(" and ");
  const owner =
    holder === undefined
      ? "A key that you may not read"
      : h("a", { href: viewAddress("key", { name: holder }) }, keyText(holder));
  return taken !== "" && h("div", owner, ` already has ${visibleText(taken)}.`);
}

/** The heading of a view that judges the cluster in one sentence. */
export function showHeadline(headline: Element, tone: "good" | "warn" | "bad", text: string): void {
  // The tone can change while the text stays.
  if (headline.querySelector(`.${tone}`) === null) replace(headline);
  refresh(headline, icon(tone), text);
}

/**
 * Runs `task` while the tab is visible, until `signal` aborts. A hidden tab sends no requests and has no open streams, so it
 * costs its node nothing.
 */
export function whileVisible(
  signal: AbortSignal,
  task: (signal: AbortSignal) => Promise<void>,
): void {
  let shown = new AbortController();
  const look = (): void => {
    shown.abort();
    shown = new AbortController();
    if (!document.hidden) void task(AbortSignal.any([signal, shown.signal]));
  };
  document.addEventListener("visibilitychange", look, { signal });
  look();
}

/** Calls `run` again and again while the tab is visible, with a pause after each call. `run` handles its errors. */
export function poll(
  signal: AbortSignal,
  pauseMs: number,
  run: (signal: AbortSignal) => Promise<void>,
): void {
  whileVisible(signal, async (visible) => {
    while (!visible.aborted) {
      await run(visible);
      await sleep(pauseMs);
    }
  });
}

/** Opens a dialog that Esc and any of its own forms close. */
export function openDialog(title: string, ...parts: readonly Child[]): HTMLDialogElement {
  const dialog = h("dialog", { "aria-label": title }, h("h2", title), ...parts);
  dialog.addEventListener("close", () => dialog.remove());
  document.body.append(dialog);
  dialog.showModal();
  return dialog;
}

/** A question belongs to its view, so it ends with the view, unanswered. */
export function closeDialogs(): void {
  for (const dialog of document.querySelectorAll("dialog")) dialog.close();
}

/** Asks before a change that cannot be undone. With `word`, the reader has to type it first. */
export function confirmed(asked: {
  readonly title: string;
  readonly text: Child;
  readonly action: string;
  readonly word?: string;
}): Promise<boolean> {
  const { title, text, action, word } = asked;
  const yes = h("button.danger", { value: "yes", disabled: word !== undefined }, action);
  const typed = textField(`Type ${word} to confirm`, {
    input: () => {
      yes.disabled = typed.value !== word;
    },
  });
  const dialog = openDialog(
    title,
    h(
      "form",
      { method: "dialog" },
      h("p", text),
      word !== undefined && labelled(typed),
      h("div.actions", yes, h("button", { value: "" }, "Cancel")),
    ),
  );
  return new Promise((resolve) => {
    dialog.addEventListener("close", () => resolve(dialog.returnValue === "yes"));
  });
}
