/**
 * The console: a page that every node serves at `/`. It shows how the cluster is, and lets a person look at keys and
 * change them. It is one HTML file without a library, and asks nothing but the node that has served it.
 *
 *   address (`#keys?prefix=user/`) ──▶ view ──▶ elements     one view at a time; the address has all of its state
 *
 *   cluster.ts   the nodes, their load and their disks      figures/     differences of what the nodes count
 *   keys.ts      folders and keys, search                   value.ts     the forms of a value (`value-panel.ts` shows them)
 *   filtered-values.ts  a query as a table                  filter.ts    its rows (`filter-form.ts`, `value-columns.ts`)
 *   key.ts       one key                                    editor.ts    changes a key, if it has not changed meanwhile
 *   versions.ts  the versions of one key                    draft.ts     unsaved changes
 *   changes.ts   changes as they happen                     follow.ts    a watch that connects again
 *   locks.ts     locks, elections and leases                access.ts    the token of this tab
 *   tokens.ts    access tokens, for admins                  series.ts    charts of numbers over time
 *   keyspaces.ts replicas on nodes (`shard-grid.ts`)        keyspace-choice.ts  the keyspace of the views of data
 *   objects.ts   kinds and their objects (`object.ts`)      calls.ts     their alarms and messages
 *   queues.ts    queues and their jobs (`queue-jobs.ts`)    queue-list.ts  finds the queues (`queue-search.ts`)
 *   job.ts       one job (`job-lookup.ts`, `job-steps.ts`)  job-timeline.ts  its events (`job-events.ts`)
 *   ended-jobs.ts finished and cancelled jobs               group-control.ts  job groups (`job-groups.ts`)
 *   streams.ts   streams (`stream-requests.ts`)             stream.ts    one stream and its appends
 *   object-keys.ts the internal keys of objects             history-entry.ts  the state that Back restores
 *   listing.ts   reads keys                                 preview.ts   the start of values in a list
 *   open-view.ts how views read, refresh and act            paged-table.ts  pages of a list
 *   view.ts      what the views share                       dom.ts       elements, charts, tables
 *   api.ts       requests                                   format.ts    numbers and times
 *
 * The server allows only this script and its style (`Content-Security-Policy`), and no text is parsed as HTML.
 */

import { keyspaceNameProblem, nameOfDefault } from "../client/keyspaces/keyspace-name.ts";
import {
  listenToToken,
  logIn,
  ownToken,
  rightsOfOwn,
  showToken,
  type OwnToken,
  type TokenRights,
} from "./access.ts";
import { askNode, listenToRequests, setToken, sleep } from "./api.ts";
import { changesView } from "./changes.ts";
import { clusterView, otherNodes } from "./cluster.ts";
import { h, icon, replace, row, setAttribute } from "./dom.ts";
import { hasDrafts } from "./draft.ts";
import { timeText } from "./format.ts";
import { keyView } from "./key.ts";
import { keysView } from "./keys.ts";
import { chooseKeyspace, chosenKeyspace, grantedIn, keyspaceOfTabs } from "./keyspace-choice.ts";
import { keyspacesView } from "./keyspaces.ts";
import { keyspaceSelector } from "./keyspace-selector.ts";
import { locksView } from "./locks.ts";
import { objectsView } from "./objects.ts";
import { actionResult, OpenView, tell } from "./open-view.ts";
import { queuesView } from "./queues.ts";
import { seriesView } from "./series.ts";
import { streamsView } from "./streams.ts";
import { hasUnsavedTokens, tokensView } from "./tokens.ts";
import { versionsView } from "./versions.ts";
import {
  viewAddress,
  closeDialogs,
  confirmed,
  errorNote,
  note,
  go,
  openDialog,
  poll,
  type View,
  type ViewName,
} from "./view.ts";

const views: Readonly<Record<ViewName, (place: OpenView) => View>> = {
  cluster: clusterView,
  keyspaces: keyspacesView,
  keys: keysView,
  key: keyView,
  versions: versionsView,
  changes: changesView,
  series: seriesView,
  locks: locksView,
  queues: queuesView,
  streams: streamsView,
  objects: objectsView,
  tokens: tokensView,
};

const tabs = (
  [
    ["cluster", "Cluster", "c"],
    ["keyspaces", "Keyspaces", "p"],
    ["keys", "Keys", "k"],
    ["changes", "Changes", "h"],
    ["objects", "Objects", "o"],
    ["queues", "Queues", "q"],
    ["streams", "Streams", "r"],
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
const [selector, showSelector] = keyspaceSelector((keyspace) => {
  go(openTab, { keyspace, prefix: firstPrefix(openTab, keyspace) });
});
const account = h("span");
const lost = h("div", { role: "alert" });
const heading = h("h1", { tabindex: -1 });
const main = h("main");

document.body.prepend(
  h(
    "header",
    h("a.brand", { href: "#cluster" }, icon("brand"), "kv"),
    h("nav", { "aria-label": "Views" }, ...tabs.map(({ link }) => link)),
    h("span.host", h("span", location.hostname), location.port && `:${location.port}`),
    selector,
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
/** The node has rejected the token of this tab. No view is open then. */
let isLoggingIn = false;
let openTab: ViewName = "cluster";
/** The rights of this tab. Null until the node has told them. */
let rights: TokenRights | null = null;

function closeView(): void {
  current.abort();
  closeDialogs();
  tell(null);
  replace(main);
}

function open(): void {
  if (isLoggingIn) return;
  closeView();
  current = new AbortController();
  const [given = "", query = ""] = location.hash.slice(1).split(/\?(.*)/s);
  const name = Object.hasOwn(views, given) ? (given as ViewName) : "cluster";
  const place = new OpenView(new URLSearchParams(query), current.signal);
  const keyspace = place.query.get("keyspace") || nameOfDefault;
  const problem = keyspaceNameProblem(keyspace);
  chooseKeyspace(problem === null ? keyspace : nameOfDefault);
  const view: View =
    problem === null
      ? views[name](place)
      : { title: "Invalid address", body: [errorNote(new Error(problem))] };
  const { title, heading: text = title, body } = view;
  document.title = `${title} · kv`;
  replace(heading, text);
  replace(main, place.age, heading, actionResult(), ...place.around(body));
  openTab = name === "key" || name === "versions" ? "keys" : name;
  for (const each of tabs) setAttribute(each.link, "aria-current", each.name === openTab && "page");
  showTabs();
}

/** These views need one prefix that the token may read. The others cover all its prefixes. */
const firstPrefix = (view: ViewName, keyspace: string): string | undefined =>
  ["keys", "changes", "series"].includes(view)
    ? grantedIn(rights ?? {}, keyspace).watchable[0]
    : undefined;

/** Shows the views that the token allows in the keyspace. */
function showTabs(): void {
  if (rights === null) return;
  const keyspace = keyspaceOfTabs(rights, chosenKeyspace());
  const { readable, watchable } = grantedIn(rights, keyspace);
  const { admin = false, monitor = admin } = rights;
  const ofCluster: Partial<Record<ViewName, boolean>> = {
    cluster: monitor,
    keyspaces: monitor,
    tokens: admin,
  };
  for (const { name, link } of tabs) {
    link.hidden = !(ofCluster[name] ?? (name === "changes" ? watchable : readable).length > 0);
    link.href = viewAddress(name, { keyspace, prefix: firstPrefix(name, keyspace) });
  }
  showSelector(openTab in ofCluster ? null : rights);
}

addEventListener("hashchange", () => {
  open();
  scrollTo(0, 0);
  // The arrow keys change the selector, so it keeps the focus.
  if (document.activeElement !== selector) heading.focus({ preventScroll: true });
});

function askBeforeUnload(event: Event): void {
  if (hasDrafts() || hasUnsavedTokens()) event.preventDefault();
}

addEventListener("beforeunload", askBeforeUnload);

// ------------------------------------------------------------------ a node that does not answer

/** Aborts when the node answers again. */
let waiting: AbortController | null = null;

function contact(isHeard: boolean): void {
  if (isHeard === (waiting === null)) return;
  waiting?.abort();
  waiting = null;
  replace(lost);
  if (isHeard) return;
  const since = `No answer from this node since ${timeText(Date.now())}. Trying again.`;
  const others = otherNodes().flatMap(({ id, http }) => [
    " ",
    h("a", { href: `//${http}/` }, `Open node ${id}`),
  ]);
  replace(lost, h("div.lost", since, ...others));
  waiting = new AbortController();
  poll(waiting.signal, 0, async (signal) => {
    // This function is called with the answer, or with the next failure.
    await sleep(1_000);
    await askNode("/version", { signal }).catch(() => {});
  });
}

// ------------------------------------------------------------------ the token of this tab

/** The node asks for another token. No data stays readable behind the dialog, and a draft returns with its view. */
async function refused(): Promise<void> {
  if (isLoggingIn) return;
  isLoggingIn = true;
  closeView();
  replace(account);
  await logIn();
  isLoggingIn = false;
  const address = allowedAddress();
  if (address !== null) history.replaceState(null, "", address);
  open();
}

/** The address of a view that the token allows. Null if it allows the view that the tab has asked for. */
function allowedAddress(): string | null {
  const allowed = tabs.filter(({ link }) => !link.hidden);
  const own = allowed.find(({ name }) => name === openTab);
  if (own === undefined) return allowed[0]?.link.hash ?? null;
  const isElsewhere = keyspaceOfTabs(rights ?? {}, chosenKeyspace()) !== chosenKeyspace();
  return isElsewhere && !selector.hidden ? own.link.hash : null;
}

/** The reload discards all that the tab has, so the next user finds nothing. */
async function logOut(): Promise<void> {
  const text = [
    hasDrafts() && "Your unsaved changes are discarded.",
    hasUnsavedTokens() && "The tokens that you have made are not shown again.",
  ]
    .filter(Boolean)
    .join(" ");
  if (text !== "" && !(await confirmed({ title: "Log out?", text, action: "Log out" }))) return;
  removeEventListener("beforeunload", askBeforeUnload);
  setToken("");
  location.reload();
}

function offer(token: OwnToken | null): void {
  rights = rightsOfOwn(token);
  showTabs();
  replace(
    account,
    token && h("button.plain", { click: () => showToken(token, logOut) }, token.name),
  );
  if (location.hash === "") tabs.find(({ link }) => !link.hidden)?.link.click();
}

const retrying = (): void =>
  tell(note("warn", "It is not known whether the change was made. The page sends it again."));

listenToRequests({ contact, refused: () => void refused(), retrying });
listenToToken(offer);
// The node may be unable to tell the rights at first.
poll(new AbortController().signal, 2_000, async () => {
  if (rights === null && !isLoggingIn) await ownToken().catch(() => {});
});

// ------------------------------------------------------------------ repeated input

/** A question can appear between the halves of a double click, or while Enter is held. Such input must not answer it. */
function ignoreRepetition(event: MouseEvent | KeyboardEvent): void {
  if (!(event.target instanceof Element)) return;
  const isRepeated =
    event instanceof KeyboardEvent
      ? event.key === "Enter" && event.repeat && !event.target.matches("textarea")
      : event.detail > 1 && event.target.matches("button.primary, button.danger");
  if (!isRepeated) return;
  event.preventDefault();
  event.stopPropagation();
}

for (const type of ["click", "keydown"] as const)
  document.addEventListener(type, ignoreRepetition, { capture: true });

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
