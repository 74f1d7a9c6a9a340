/** Locks, elections and leases: who holds what, and how long it lasts. */

import { askNode, change, withQuery } from "./api.ts";
import { h, liveTable, nameCell, replace, setText, type Child } from "./dom.ts";
import { leftText } from "./format.ts";
import { dataPath } from "./keyspace-choice.ts";
import { textIn, valueIn } from "./value.ts";
import { confirmed, tellIn, note, poll, type OpenView, type View } from "./view.ts";

/** An entry of `/v1/locks`, `/v1/elections` or `/v1/leases`. */
interface Session {
  readonly name?: string;
  readonly id?: number;
  readonly token?: number;
  readonly lease?: number;
  readonly waiting?: number;
  readonly value?: string;
  readonly valueBase64?: string;
  readonly remainingMs?: number;
  readonly keys?: number;
  /** A lease that belongs to a token of the cluster. */
  readonly accessToken?: string;
}

const kinds = [
  {
    title: "Locks",
    columns: ["Name", "Token", "Lease", "Waiting"],
    action: "Release",
    warning: "Its holder may still work, so two clients may do the same thing at once.",
    cells: ({ name = "", token, lease, waiting = 0 }: Session) => [
      nameCell(name),
      token,
      lease,
      waiting,
    ],
  },
  {
    title: "Elections",
    columns: ["Name", "Leader", "Token", "Waiting"],
    action: "Release",
    warning: "The next client in the queue becomes the leader.",
    cells: (session: Session) => {
      const leader = textIn(valueIn(session)) ?? "(bytes)";
      return [nameCell(session.name), nameCell(leader), session.token, session.waiting ?? 0];
    },
  },
  {
    title: "Leases",
    columns: ["Lease", "Ends in", "Keys"],
    action: "Revoke",
    warning: "All keys, locks and elections that belong to this lease end with it.",
    cells: ({ id, remainingMs = 0, keys, accessToken }: Session) => [
      id,
      leftText(remainingMs),
      accessToken === undefined ? keys : `access token ${accessToken}`,
    ],
  },
] as const;

const pollMs = 2_000;
const shownMax = 200;

export function locksView(view: OpenView): View {
  const said = h("div");
  return {
    title: "Locks",
    body: [said, ...kinds.flatMap((kind) => sessionTable(view, kind, said))],
  };
}

function sessionTable(
  { query, signal }: OpenView,
  { title, columns, action, warning, cells }: (typeof kinds)[number],
  said: Element,
): Child[] {
  /** The last part of the route, and the field of its answer. */
  const kind = title.toLowerCase();
  const [frame, show] = liveTable(title, ...columns, "");
  const status = h("p.quiet", "Reading…");
  const end = async ({ name, id, token, accessToken }: Session): Promise<void> => {
    const what = name ?? `lease ${id}`;
    const text = accessToken ? `The access token ${accessToken} ends with it.` : warning;
    if (!(await confirmed({ title: `${action} ${what}?`, text, action }))) return;
    const path = dataPath(`/v1/${kind}/${encodeURIComponent(name ?? String(id))}`);
    await change(withQuery(path, { token: token?.toString() }), { method: "DELETE", signal });
    replace(said, note("good", `${action}d ${what}.`));
  };
  const button = (session: Session): HTMLElement =>
    h(
      "button",
      {
        "aria-label": `${action}… ${session.name ?? session.id}`,
        click: () => void end(session).catch(tellIn(said)),
      },
      `${action}…`,
    );
  frame.hidden = true;
  const read = async (visible: AbortSignal): Promise<void> => {
    // Leases have no names.
    const prefix = title === "Leases" ? null : query.get("prefix");
    const path = withQuery(dataPath(`/v1/${kind}`), { limit: String(shownMax), prefix });
    const answer = await askNode<Record<string, readonly Session[]>>(path, { signal: visible });
    const sessions = answer[kind] ?? [];
    show(
      sessions.map((session) => [
        `${session.name ?? session.id} ${session.token}`,
        ...cells(session).map((cell) => (cell instanceof Node ? cell : String(cell ?? ""))),
        button(session),
      ]),
    );
    frame.hidden = sessions.length === 0;
    const more = answer["cursor"] === undefined ? "" : `The first ${shownMax} are shown.`;
    setText(status, sessions.length === 0 ? `There are no ${kind} now.` : more);
  };
  poll(signal, pollMs, (visible) => read(visible).catch(tellIn(status)));
  return [title !== "Locks" && h("h2", title), frame, status];
}
