/** Locks, elections and leases: who holds what, who waits, and how long it lasts. */

import { readableBelow, tabIsAdmin, tabMayWrite } from "./access.ts";
import { askNode, change, codeOf, withQuery } from "./api.ts";
import {
  h,
  liveTable,
  nameCell,
  searchField,
  setText,
  stacked,
  type Child,
  type LiveRow,
} from "./dom.ts";
import { amountText, countText, keyText, leftText } from "./format.ts";
import { dataPath } from "./keyspace-choice.ts";
import type { OpenView } from "./open-view.ts";
import { textIn, valueIn } from "./value.ts";
import { confirmed, go, viewAddress, type View } from "./view.ts";

type QueueKind = "lock" | "election";

/** An entry of `/v1/locks` or `/v1/elections`. */
interface Held {
  readonly name: string;
  readonly token: number;
  readonly lease?: number;
  readonly waiting: number;
  readonly value?: string;
  readonly valueBase64?: string;
}

/** An entry of `/v1/leases`. */
interface Lease {
  readonly id: number;
  readonly remainingMs: number;
  readonly keys: number;
  readonly owner?: string;
  readonly places?: readonly { kind: QueueKind; name: string; token: number }[];
  readonly accessToken?: string;
}

interface Listed<Item> {
  readonly items: readonly Item[];
  /** Undefined on the last page. */
  readonly cursor: string | undefined;
}

const shownMax = 200;
/** The leases name the holders and waiting clients, so more are read than shown. */
const pageLeases = 1_000;
const waitersShown = 5;

const warnings = {
  lock: "Its holder may still work, so two clients may do the same thing at once.",
  election: "The next client in the queue becomes the leader.",
};

export function locksView(view: OpenView): View {
  const prefix = view.query.get("prefix") ?? "";
  const [locks, showLocks] = section("Locks", ["Name", "Holder", "Token", "Waiting"], prefix);
  const [elections, showElections] = section(
    "Elections",
    ["Name", "Leader", "Token", "Waiting"],
    prefix,
  );
  const [leases, showLeases] = section("Leases", [
    "Lease",
    "Ends in",
    "Keys",
    "Locks and elections",
  ]);
  const ownLeases = new Map<number, boolean>();

  /** The release of a place ends the lease that was granted with it. The node shows a lease only to the tokens that may end it. */
  const mayRelease = async ({ name, token, lease }: Held, signal: AbortSignal) => {
    if (await tabIsAdmin()) return true;
    if (!(await tabMayWrite(name))) return false;
    if (lease === undefined || (lease !== token && !isDotName(name))) return true;
    if (!ownLeases.has(lease)) ownLeases.set(lease, await isVisibleLease(lease, signal));
    return ownLeases.get(lease) === true;
  };
  const readQueues = async (kind: QueueKind, signal: AbortSignal) => {
    const readable = await readableBelow(prefix);
    // Without any right, the node says which one is missing.
    const pages = await Promise.all(
      (readable.length > 0 ? readable : [prefix]).map((each) =>
        list<Held>(`${kind}s`, { prefix: each, limit: shownMax }, signal),
      ),
    );
    const all = pages.flatMap(({ items }) => items);
    const items = all.slice(0, shownMax);
    const releasable = await Promise.all(items.map((held) => mayRelease(held, signal)));
    const hasMore = all.length > shownMax || pages.some(({ cursor }) => cursor !== undefined);
    return { kind, items, releasable, hasMore, isPartial: !readable.includes(prefix) };
  };

  let hasManyLeases = false;
  view.follow({
    get isCostly() {
      return hasManyLeases;
    },
    read: async (signal) => {
      const isAdmin = await tabIsAdmin();
      const [listed, ...queues] = await Promise.all([
        isAdmin ? list<Lease>("leases", { limit: pageLeases }, signal) : null,
        readQueues("lock", signal),
        readQueues("election", signal),
      ]);
      hasManyLeases = listed?.cursor !== undefined;
      return { queues, listed, known: listed ? await leasesIn(queues, listed, signal) : [] };
    },
    show: ({ queues, listed, known }) => {
      for (const { kind, items, releasable, ...extent } of queues) {
        const rows = items.map((held, at): LiveRow => [
          `${held.name} ${held.token}`,
          ...heldCells(kind, held, known),
          () => releasable[at] && releaseButton(view, kind, held),
        ]);
        (kind === "lock" ? showLocks : showElections)(rows, extent);
      }
      if (listed === null) return;
      const rows = listed.items.slice(0, shownMax).map((lease) => leaseRow(view, lease));
      const hasMore = listed.cursor !== undefined || listed.items.length > shownMax;
      showLeases(rows, { hasMore, isPartial: false });
    },
  });
  const filter = (text: string): void => go("locks", { prefix: text });
  const tools = h("div.tools", searchField("Only names that begin with", prefix, filter));
  return { title: "Locks", body: [tools, locks, elections, leases] };
}

/** The leases that hold or wait for one of the `queues`. Reads the pages after `first` until it has a lease for each place. */
async function leasesIn(
  queues: readonly { readonly kind: QueueKind; readonly items: readonly Held[] }[],
  first: Listed<Lease>,
  signal: AbortSignal,
): Promise<Lease[]> {
  const all = queues.flatMap(({ kind, items }) => items.map((held) => ({ kind, ...held })));
  const names = new Set(all.map(({ kind, name }) => `${kind} ${name}`));
  const holders = new Set(all.map(({ lease }) => lease));
  let missing = all.reduce((sum, { waiting }) => sum + 1 + waiting, 0);
  const found: Lease[] = [];
  for (let page = first; ;) {
    for (const lease of page.items) {
      const places = (lease.places ?? []).filter(({ kind, name }) => names.has(`${kind} ${name}`));
      if (places.length > 0 || holders.has(lease.id)) found.push(lease);
      missing -= places.length;
    }
    if (missing <= 0 || page.cursor === undefined) return found;
    page = await list<Lease>("leases", { limit: pageLeases, cursor: page.cursor }, signal);
  }
}

interface Extent {
  readonly hasMore: boolean;
  /** The token may read only some of the names. */
  readonly isPartial: boolean;
}

/** A table that is hidden until it is shown first. It has only the names that begin with `prefix`. */
function section(title: string, columns: readonly string[], prefix = "") {
  const [frame, showRows] = liveTable(title, ...columns, "");
  const status = h("p.quiet");
  const element = h("div", { hidden: true }, title !== "Locks" && h("h2", title), frame, status);
  const show = (rows: readonly LiveRow[], { hasMore, isPartial }: Extent): void => {
    showRows(rows);
    stacked(frame);
    const more = hasMore ? `The first ${shownMax} are shown.` : "";
    const which = prefix === "" ? "now" : `beginning with ${keyText(prefix)}`;
    const none = `There are no ${title.toLowerCase()} ${which}${isPartial ? " that this token may read" : ""}.`;
    setText(status, rows.length === 0 ? none : more);
    element.hidden = false;
  };
  return [element, show] as const;
}

/** `plural` is the last part of the route, and the field of its response. */
async function list<Item>(
  plural: string,
  {
    limit,
    ...part
  }: { readonly prefix?: string; readonly cursor?: string; readonly limit: number },
  signal: AbortSignal,
): Promise<Listed<Item>> {
  const path = withQuery(dataPath(`/v1/${plural}`), { limit: String(limit), ...part });
  const answer = await askNode<Record<string, readonly Item[]> & { cursor?: string }>(path, {
    signal,
  });
  return { items: answer[plural] ?? [], cursor: answer.cursor };
}

async function isVisibleLease(id: number, signal: AbortSignal): Promise<boolean> {
  try {
    await askNode(dataPath(`/v1/leases/${id}`), { signal });
    return true;
  } catch (error) {
    if (codeOf(error) === "not_found") return false;
    throw error;
  }
}

/** Such as `worker (lease 12)`, with the name of the access token that made the lease. */
const clientText = ({ id, owner }: Pick<Lease, "id" | "owner">): string =>
  owner === undefined ? `lease ${id}` : `${owner} (lease ${id})`;

function heldCells(kind: QueueKind, held: Held, leases: readonly Lease[]): Child[] {
  const { name, token, lease: id, waiting } = held;
  const lease = leases.find((each) => each.id === id);
  const holder = h(
    "div.lines",
    kind === "election" && nameCell(textIn(valueIn(held)) ?? "(bytes)"),
    id !== undefined && h("div", clientText(lease ?? { id })),
    lease && h("div.quiet", `ends in ${leftText(lease.remainingMs)} unless renewed`),
  );
  const waiters = leases
    .flatMap((each) => (each.places ?? []).map((place) => ({ ...place, lease: each })))
    .filter((place) => place.kind === kind && place.name === name && place.token > token)
    .sort((a, b) => a.token - b.token)
    .slice(0, Math.min(waiting, waitersShown));
  const others = waiting - waiters.length;
  const queue = h(
    "div.lines",
    ...waiters.map((place) => h("div", clientText(place.lease))),
    others > 0 && `and ${countText(others)} more`,
  );
  return [nameCell(name), holder, String(token), waiters.length === 0 ? countText(waiting) : queue];
}

const placesText = ({ places = [] }: Lease): string =>
  places.map(({ kind, name }) => `${kind} ${keyText(name)}`).join(", ");

function leaseRow(view: OpenView, lease: Lease): LiveRow {
  const { id, remainingMs, keys, accessToken } = lease;
  const revoke = async (): Promise<string | false | null> => {
    const { items } = await list<Lease>("leases", { limit: pageLeases }, view.signal);
    const current = items.find((each) => each.id === id);
    if (current === undefined) return false;
    const parts = [amountText(current.keys, "key"), placesText(current)].filter(Boolean);
    const text = `All its keys, locks and elections end with it: ${parts.join(", ")}.`;
    if (!(await confirmed({ title: `Revoke lease ${id}?`, text, action: "Revoke" }))) return null;
    return (await end(`/v1/leases/${id}`, view.signal)) && `Revoked lease ${id}.`;
  };
  // The view Tokens knows whether a revocation locks out the user.
  const token = h("a", { href: viewAddress("tokens") }, `access token ${accessToken}`);
  return [
    String(id),
    clientText(lease),
    leftText(remainingMs),
    accessToken === undefined ? countText(keys) : token,
    placesText(lease) && h("span.name", placesText(lease)),
    () => accessToken === undefined && view.button("Revoke…", `lease ${id}`, revoke),
  ];
}

/** A browser removes these names from a path, even if they are escaped. */
const isDotName = (name: string): boolean => name === "." || name === "..";

function releaseButton(view: OpenView, kind: QueueKind, { name, token, lease }: Held): HTMLElement {
  const subject = keyText(name);
  const endsLease = lease === token || isDotName(name);
  const release = async (): Promise<string | false | null> => {
    const more = endsLease ? ` Lease ${lease} ends too, with all its keys and other locks.` : "";
    const text = warnings[kind] + more;
    if (!(await confirmed({ title: `Release ${subject}?`, text, action: "Release" }))) return null;
    const path = isDotName(name)
      ? `/v1/leases/${lease}`
      : `/v1/${kind}s/${encodeURIComponent(name)}?token=${token}`;
    return (await end(path, view.signal)) && `Released ${subject}.`;
  };
  return view.button("Release…", subject, release);
}

/** Resolves to false if the lease or place has ended already. */
async function end(path: string, signal: AbortSignal): Promise<boolean> {
  try {
    await change(dataPath(path), { method: "DELETE", signal });
    return true;
  } catch (error) {
    if (["not_found", "conflict"].includes(codeOf(error))) return false;
    throw error;
  }
}
