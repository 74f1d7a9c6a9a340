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
  readonly hasMore: boolean;
}

const shownMax = 200;
/** The leases name the holders and waiting clients, so more are read than shown. */
const leasesMax = 1_000;
const waitersShown = 5;

const warnings = {
  lock: "Its holder may still work, so two clients may do the same thing at once.",
  election: "The next client in the queue becomes the leader.",
};

export function locksView(view: OpenView): View {
  const prefix = view.query.get("prefix") ?? "";
  const [locks, showLocks] = section("Locks", ["Name", "Holder", "Token", "Waiting"]);
  const [elections, showElections] = section("Elections", ["Name", "Leader", "Token", "Waiting"]);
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
    const hasMore = all.length > shownMax || pages.some((page) => page.hasMore);
    return { kind, items, releasable, hasMore, isPartial: !readable.includes(prefix) };
  };

  view.follow({
    read: async (signal) => {
      const isAdmin = await tabIsAdmin();
      return Promise.all([
        readQueues("lock", signal),
        readQueues("election", signal),
        isAdmin ? list<Lease>("leases", { limit: leasesMax }, signal) : null,
      ]);
    },
    show: ([heldLocks, heldElections, listed]) => {
      const known = listed?.items ?? [];
      for (const { kind, items, releasable, ...extent } of [heldLocks, heldElections]) {
        const rows = items.map((held, at): LiveRow => [
          `${held.name} ${held.token}`,
          ...heldCells(kind, held, known),
          () => releasable[at] && releaseButton(view, kind, held),
        ]);
        (kind === "lock" ? showLocks : showElections)(rows, extent);
      }
      if (listed === null) return;
      const rows = known.slice(0, shownMax).map((lease) => leaseRow(view, lease));
      showLeases(rows, { hasMore: listed.hasMore || known.length > shownMax, isPartial: false });
    },
  });
  const filter = (text: string): void => go("locks", { prefix: text });
  const tools = h("div.tools", searchField("Only names that begin with", prefix, filter));
  return { title: "Locks", body: [tools, locks, elections, leases] };
}

interface Extent {
  readonly hasMore: boolean;
  /** The token may read only some of the names. */
  readonly isPartial: boolean;
}

/** A table that is hidden until it is shown first. */
function section(title: string, columns: readonly string[]) {
  const [frame, showRows] = liveTable(title, ...columns, "");
  const status = h("p.quiet");
  const element = h("div", { hidden: true }, title !== "Locks" && h("h2", title), frame, status);
  const show = (rows: readonly LiveRow[], { hasMore, isPartial }: Extent): void => {
    showRows(rows);
    stacked(frame);
    const more = hasMore ? `The first ${shownMax} are shown.` : "";
    const none = `There are no ${title.toLowerCase()} now${isPartial ? " that this token may read" : ""}.`;
    setText(status, rows.length === 0 ? none : more);
    element.hidden = false;
  };
  return [element, show] as const;
}

/** `plural` is the last part of the route, and the field of its response. */
async function list<Item>(
  plural: string,
  { prefix, limit }: { readonly prefix?: string; readonly limit: number },
  signal: AbortSignal,
): Promise<Listed<Item>> {
  const path = withQuery(dataPath(`/v1/${plural}`), { limit: String(limit), prefix });
  const answer = await askNode<Record<string, readonly Item[]>>(path, { signal });
  return { items: answer[plural] ?? [], hasMore: answer["cursor"] !== undefined };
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
    const { items } = await list<Lease>("leases", { limit: leasesMax }, view.signal);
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
