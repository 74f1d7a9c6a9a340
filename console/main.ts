/**
 * The console: a page that every node serves at `/`. It shows how the cluster is, and lets a person look at keys and
 * change them. It is one HTML file without a library, and asks nothing but the node that has served it.
 *
 *   address (`#keys?prefix=user/`) ──▶ view ──▶ elements     one view at a time; the address has all of its state
 *
 *   cluster.ts   the nodes, their load and their disks      figures/     differences of what the nodes count
 *   keys.ts      folders and keys, search                   value.ts     the forms of a value (`value-panel.ts` shows them)
 *   key.ts       one key                                    editor.ts    changes a key, if it has not changed meanwhile
 *   versions.ts  the versions of one key
 *   changes.ts   changes as they happen                     follow.ts    a watch that connects again
 *   locks.ts     locks, elections and leases                access.ts    the token of this tab
 *   tokens.ts    access tokens, for admins                  series.ts    charts of numbers over time
 *   view.ts      what the views share                       dom.ts       elements, charts, tables
 *   api.ts       requests                                   format.ts    numbers and times
 *
 * The server allows only this script and its style (`Content-Security-Policy`), and no text is parsed as HTML.
 */

import { logIn, ownToken, showToken, type OwnToken } from "./access.ts";
import { askNode, listenToRequests, setToken } from "./api.ts";
import { changesView } from "./changes.ts";
import { clusterView, otherNodes } from "./cluster.ts";
import { h, icon, replace, row, setAttribute } from "./dom.ts";
import { timeText } from "./format.ts";
import { keyView } from "./key.ts";
import { keysView } from "./keys.ts";
import { locksView } from "./locks.ts";
import { seriesView } from "./series.ts";
import { tokensView } from "./tokens.ts";
import { versionsView } from "./versions.ts";
import {
  viewAddress,
  errorNote,
  go,
  openDialog,
  poll,
  type OpenView,
  type View,
  type ViewName,
} from "./view.ts";

const views: Readonly<Record<ViewName, (place: OpenView) => View>> = {
  cluster: clusterView,
  keys: keysView,
  key: keyView,
  versions: versionsView,
  changes: changesView,
  series: seriesView,
  locks: locksView,
  tokens: tokensView,
};

const tabs = (
  [
    ["cluster", "Cluster", "c"],
    ["keys", "Keys", "k"],
    ["changes", "Changes", "h"],
    ["series", "Series", "s"],
    ["locks", "Locks", "l"],
    ["tokens", "Tokens", "t"],
  ] as const
).map(([name, label, key]) => ({ name, label, key, link: h("a", { href: `#${name}` }, label) }));

const shortcuts: readonly (readonly [keys: string, what: string])[] = [
  ["/", "Search or go to a key"],
  ...tabs.map(({ label, key }) => [`g ${key}`, label] as const),
  ["↑ ↓", "Move in a list"],
  ["Ctrl Enter", "Save"],
  ["Esc", "Close"],
  ["?", "This list"],
];

// ------------------------------------------------------------------ the frame of the page

const help = h("button.plain", { "aria-label": "Keyboard shortcuts", click: showHelp }, "?");
const account = h("span");
const lost = h("div", { role: "alert" });
const heading = h("h1", { tabindex: -1 });
const main = h("main");

document.body.prepend(
  h(
    "header",
    h("a.brand", { href: "#cluster" }, icon("brand"), "kv"),
    h("nav", { "aria-label": "Views" }, ...tabs.map(({ link }) => link)),
    h("span.host", location.host),
    account,
    help,
  ),
  lost,
  main,
);

function showHelp(): void {
  const rows = shortcuts.map(([keys, what]) =>
    row(h("span", ...keys.split(" ").flatMap((key) => [h("kbd", key), " "])), what),
  );
  const close = h("form.actions", { method: "dialog" }, h("button", "Close"));
  openDialog("Keyboard shortcuts", h("table", h("tbody", ...rows)), close);
}

// ------------------------------------------------------------------ views

let current = new AbortController();
/** The view has no data because of an error. */
let hasFailed = false;

function open(): void {
  current.abort();
  current = new AbortController();
  hasFailed = false;
  const [given = "", query = ""] = location.hash.slice(1).split(/\?(.*)/s);
  const name = given in views ? (given as ViewName) : "cluster";
  const failure = h("div");
  const place: OpenView = {
    query: new URLSearchParams(query),
    signal: current.signal,
    fail: (error) => {
      if (place.signal.aborted) return;
      hasFailed = true;
      replace(failure, errorNote(error));
    },
  };
  const { title, heading: text = title, body } = views[name](place);
  document.title = `${title} · kv`;
  replace(heading, text);
  replace(main, heading, failure, ...body);
  const tab = name === "key" || name === "versions" ? "keys" : name;
  for (const each of tabs) setAttribute(each.link, "aria-current", each.name === tab && "page");
}

addEventListener("hashchange", () => {
  open();
  scrollTo(0, 0);
  heading.focus({ preventScroll: true });
});

// ------------------------------------------------------------------ a node that does not answer

/** Aborts when the node answers again. */
let waiting: AbortController | null = null;

function contact(isHeard: boolean): void {
  if (isHeard === (waiting === null)) return;
  waiting?.abort();
  waiting = null;
  replace(lost);
  if (isHeard) {
    if (hasFailed) open();
    return;
  }
  const since = `No answer from this node since ${timeText(Date.now())}. Trying again.`;
  const others = otherNodes().flatMap(({ id, http }) => [
    " ",
    h("a", { href: `//${http}/` }, `Open node ${id}`),
  ]);
  replace(lost, h("div.lost", since, ...others));
  waiting = new AbortController();
  poll(waiting.signal, 1_000, async (signal) => {
    // This function is called with the answer, or with the next failure.
    await askNode("/version", { signal }).catch(() => {});
  });
}

// ------------------------------------------------------------------ the token of this tab

let isAsking = false;

/** The node asks for another token. The view stays as it is behind the dialog. */
async function refused(): Promise<void> {
  if (isAsking) return;
  isAsking = true;
  setToken("");
  offer(await logIn());
  isAsking = false;
  if (hasFailed) open();
}

/** Shows the views that the token allows, each with the first prefix that was granted. Without tokens, that is everything. */
function offer(token: OwnToken | null): void {
  const { admin, monitor, ...granted } = token?.rights ?? { admin: true };
  const { write = [], read = [], watch = [] } = granted;
  const canRead = admin || write.length + read.length > 0;
  const [prefix] = admin ? [] : [...write, ...read, ...watch];
  const parts = [admin || monitor, canRead, canRead || watch.length > 0, canRead, canRead, admin];
  for (const [at, { name, link }] of tabs.entries()) {
    link.hidden = !parts[at];
    link.href = viewAddress(name, { prefix });
  }
  replace(account, token && h("button.plain", { click: () => showToken(token) }, token.name));
  if (location.hash === "") tabs.find(({ link }) => !link.hidden)?.link.click();
}

listenToRequests({ contact, refused: () => void refused() });
ownToken().then(offer, () => {});

// ------------------------------------------------------------------ keyboard

let hasPressedG = false;

document.addEventListener("keydown", (event) => {
  const { key, target, ctrlKey, metaKey, altKey } = event;
  if (ctrlKey || metaKey || altKey || document.querySelector("dialog[open]") !== null) return;
  if (target instanceof Element && target.matches("input,textarea,select")) return;
  const tab = hasPressedG && tabs.find((each) => each.key === key);
  hasPressedG = key === "g";
  if (tab) tab.link.click();
  else if (key === "?") showHelp();
  else if (key === "/") {
    const field = main.querySelector<HTMLElement>("input");
    if (field === null) go("keys");
    else field.focus();
    event.preventDefault();
  }
});

/** The arrow keys move between the links of a list. */
main.addEventListener("keydown", (event) => {
  const step = { ArrowDown: 1, ArrowUp: -1 }[event.key];
  const list = event.target instanceof Element ? event.target.closest("tbody") : null;
  if (step === undefined || list === null) return;
  const items = [...list.querySelectorAll("a")];
  items[items.indexOf(event.target as HTMLAnchorElement) + step]?.focus();
  event.preventDefault();
});

open();
