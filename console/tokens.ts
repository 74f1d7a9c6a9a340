/** Access tokens, for admins: who may do what, and until when. */

import { expectToken, ownToken, shortRights, useToken, type OwnToken } from "./access.ts";
import { askNode, codeOf, nodeTimeMs, RequestError } from "./api.ts";
import { h, labelled, liveTable, refresh, stacked, textField, type LiveRow } from "./dom.ts";
import { durationText, expiryMs, momentText, visibleText } from "./format.ts";
import { tell, type OpenView } from "./open-view.ts";
import { newToken } from "./token-text.ts";
import { copied } from "./value-panel.ts";
import { confirmed, errorNote, note, type View } from "./view.ts";

const path = "/v1/tokens";
const wholeRights = ["monitor", "backup", "admin"];
const withoutAdmin =
  "Without it, a new token needs the secret of the nodes, or the files or the prompt of a node.";

/** The texts of the tokens that this tab has asked for, by id, until the user hides them. A text is shown while its token exists. */
const madeTexts = new Map<string, string>();

/** The token that this tab has asked for last, until the list has it. `doubt` says that the response was lost. */
let awaited: { readonly id: string; doubt?: HTMLElement } | null = null;

export const hasUnsavedTokens = (): boolean => madeTexts.size > 0;

const listTokens = async (signal: AbortSignal): Promise<readonly OwnToken[]> =>
  (await askNode<{ tokens: OwnToken[] }>(path, { signal })).tokens;

export function tokensView(view: OpenView): View {
  const columns = ["Name", "Id", "Rights", "Expires", "Last used here", ""];
  const [table, showRows] = liveTable("Tokens", ...columns);
  const notes = h("div");
  const [form, setFirst] = tokenForm(view);
  const making = h("div", { hidden: true }, h("h2", "New token"), form, notes);

  const madeNote = ({ id, name }: OwnToken): HTMLElement | false => {
    const text = madeTexts.get(id);
    if (text === undefined) return false;
    const hide = (): void => {
      madeTexts.delete(id);
      shown.remove();
    };
    const shown = note(
      "good",
      h("p", `Copy the token ${name}. It cannot be shown after a reload: `, h("code", text)),
      h("button", { click: () => tell(copied(text)) }, "Copy"),
      " ",
      h("button", { click: hide }, "Hide"),
    );
    return shown;
  };
  const rowOf = (token: OwnToken): LiveRow => [
    token.id,
    h("span.name.short", token.name),
    h("code", token.id),
    h("span.name", visibleText(shortRights(token))),
    momentText(token.expiresMs),
    token.usedMs ? momentText(token.usedMs) : "",
    () => view.button("Revoke…", `${token.name} ${token.id}`, () => revoke(token, view)),
  ];
  view.follow({
    read: (signal) => Promise.all([listTokens(signal), ownToken()]),
    show: ([tokens, own]) => {
      const isFirst = tokens.length === 0 && own === null;
      setFirst(isFirst);
      showRows(tokens.map(rowOf));
      stacked(table);
      const open = isFirst && note("warn", "This cluster is open. The first token closes it.");
      refresh(notes, open, ...tokens.map(madeNote));
      making.hidden = false;
      if (!tokens.some(({ id }) => id === awaited?.id)) return;
      awaited?.doubt?.remove();
      awaited = null;
      notes.scrollIntoView({ block: "nearest" });
    },
  });
  return { title: "Tokens", body: [table, making] };
}

async function revoke(token: OwnToken, view: OpenView): Promise<string | false | null> {
  const [{ id, name }, { signal }] = [token, view];
  const [tokens, own] = [await listTokens(signal), await ownToken()];
  const admins = tokens.filter(({ rights }) => rights.admin);
  const isLastAdmin = admins.length === 1 && admins[0]?.id === id;
  const othersEndMs = Math.max(...admins.flatMap((each) => (each.id === id ? [] : each.expiresMs)));
  const outlastsOthers = token.rights.admin && !isLastAdmin && othersEndMs < token.expiresMs;
  const text = [
    "Programs that use it are refused at once.",
    own?.id === id && "This tab uses it, and is logged out.",
    isLastAdmin && `It is the last token with the right admin. ${withoutAdmin}`,
    outlastsOthers &&
      `The last other token with the right admin expires on ${momentText(othersEndMs)}.`,
  ];
  const question = {
    title: `Revoke ${name}?`,
    text: text.filter(Boolean).join(" "),
    action: "Revoke",
    ...((isLastAdmin || own?.id === id) && { word: name }),
  };
  if (!(await confirmed(question))) return null;
  let waitingFor: readonly number[];
  try {
    const request = { method: "DELETE", signal } as const;
    ({ waitingFor } = await askNode<{ waitingFor: number[] }>(`${path}/${id}`, request));
  } catch (error) {
    if (codeOf(error) === "not_found") return false;
    throw error;
  }
  madeTexts.delete(id);
  if (waitingFor.length === 0) return `Revoked ${name}.`;
  await view.lookAgain();
  const nodes = waitingFor.map((node) => `node ${node}`).join(", ");
  tell(note("warn", `Revoked ${name}. This is not confirmed by ${nodes}.`));
  return null;
}

/** The end of the first token locks its owner out, unless another admin is made in time. */
const confirmedEnd = (ms: number): Promise<boolean> =>
  confirmed({
    title: `Make a token that expires in ${durationText(ms)}?`,
    text: `It is the only token with the right admin, and expires on ${momentText(nodeTimeMs() + ms)}. ${withoutAdmin}`,
    action: "Make it",
  });

/** Returns the form, and a function that says whether it makes the first token of an open cluster. */
function tokenForm(view: OpenView): readonly [HTMLElement, (isFirst: boolean) => void] {
  const name = textField("Name", { placeholder: "shop", required: true });
  const rights = ["read", "write", "watch", ...wholeRights].map((each) => h("option", each));
  const right = h("select", { "aria-label": "Right" }, ...rights);
  const prefix = textField("Prefix", { placeholder: "app/", required: true });
  const allKeys = h("input", { type: "checkbox", "aria-label": "All keys" });
  const keyspace = textField("Keyspace", { placeholder: "default" });
  const ttl = textField("Expires after", { placeholder: "3650d, or 90d, 1h" });
  const button = h("button", "Make");
  const isWhole = (): boolean => wholeRights.includes(right.value);
  const choose = (): void => {
    allKeys.disabled = keyspace.disabled = isWhole();
    prefix.disabled = isWhole() || allKeys.checked;
  };
  for (const field of [right, allKeys]) field.addEventListener("change", choose);
  const setFirst = (isFirst: boolean): void => {
    if (right.disabled === isFirst) return;
    right.disabled = isFirst;
    // Without an admin, a closed cluster would need its shared secret.
    right.value = isFirst ? "admin" : "read";
    choose();
  };

  const make = async (): Promise<null> => {
    const [isFirst, typedTtl] = [right.disabled, ttl.value.trim()];
    const ttlMs = typedTtl === "" ? null : expiryMs(typedTtl);
    if (isFirst && ttlMs !== null && !(await confirmedEnd(ttlMs))) return null;
    const granted = { [right.value]: isWhole() || allKeys.checked || [prefix.value] };
    const isOfDefault = isWhole() || ["", "default"].includes(keyspace.value);
    const { id, text, sha256 } = newToken();
    const body = {
      name: name.value,
      rights: isOfDefault ? granted : { keyspaces: { [keyspace.value]: granted } },
      ttl: typedTtl || undefined,
      id,
      sha256,
    };
    // The first token closes the cluster, for this page too.
    if (isFirst) expectToken(text);
    madeTexts.set(id, text);
    awaited = { id };
    try {
      // The request outlives the view, which is opened again when the cluster closes.
      await askNode(path, { method: "POST", body });
    } catch (error) {
      if (!(error instanceof RequestError && error.isUnsure)) {
        madeTexts.delete(id);
        throw error;
      }
      // The list may have shown the token before the request failed.
      if (awaited?.id !== id) return null;
      awaited.doubt = errorNote(error);
      tell(awaited.doubt);
      return null;
    }
    // A token needs a name, so a second click makes none.
    name.value = "";
    tell(null);
    if (isFirst) await useToken(text);
    await view.lookAgain();
    return null;
  };
  const submit = (event: Event): void => {
    event.preventDefault();
    void view.act(button, "the token", make);
  };
  const fields = [name, right, prefix, allKeys, keyspace, ttl].map(labelled);
  return [h("form.tools", { submit }, ...fields, button), setFirst];
}
