/** Access tokens, for admins: who may do what, and until when. */

import { expectToken, ownToken, shortRights, useToken, type OwnToken } from "./access.ts";
import { askNode, codeOf, RequestError } from "./api.ts";
import { h, labelled, liveTable, refresh, stacked, textField, type LiveRow } from "./dom.ts";
import { momentText, visibleText } from "./format.ts";
import { tell, type OpenView } from "./open-view.ts";
import { newToken } from "./token-text.ts";
import { copied } from "./value-panel.ts";
import { confirmed, note, type View } from "./view.ts";

const path = "/v1/tokens";
const wholeRights = ["monitor", "backup", "admin"];

/** The texts of the tokens that this tab has asked for, by id, until the user hides them. A text is shown while its token exists. */
const madeTexts = new Map<string, string>();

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
    () => view.button("Revoke…", `${token.name} ${token.id}`, () => revoke(token, view.signal)),
  ];
  view.follow({
    read: async (signal) => ({ tokens: await listTokens(signal), own: await ownToken() }),
    show: ({ tokens, own }) => {
      const isFirst = tokens.length === 0 && own === null;
      setFirst(isFirst);
      showRows(tokens.map(rowOf));
      stacked(table);
      const open = isFirst && note("warn", "This cluster is open. The first token closes it.");
      refresh(notes, open, ...tokens.map(madeNote));
      making.hidden = false;
    },
  });
  return { title: "Tokens", body: [table, making] };
}

async function revoke({ id, name }: OwnToken, signal: AbortSignal): Promise<string | false | null> {
  const [tokens, own] = [await listTokens(signal), await ownToken()];
  const admins = tokens.filter(({ rights }) => rights.admin);
  const isLastAdmin = admins.length === 1 && admins[0]?.id === id;
  const text = [
    "Programs that use it are refused at once.",
    own?.id === id && "This tab uses it, and is logged out.",
    isLastAdmin &&
      "It is the last token with the right admin. Without it, a new token needs the secret of the nodes, or the files or the prompt of a node.",
  ];
  const question = {
    title: `Revoke ${name}?`,
    text: text.filter(Boolean).join(" "),
    action: "Revoke",
    ...((isLastAdmin || own?.id === id) && { word: name }),
  };
  if (!(await confirmed(question))) return null;
  try {
    await askNode(`${path}/${id}`, { method: "DELETE", signal });
  } catch (error) {
    if (codeOf(error) === "not_found") return false;
    throw error;
  }
  madeTexts.delete(id);
  return `Revoked ${name}.`;
}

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
    const granted = { [right.value]: isWhole() || allKeys.checked || [prefix.value] };
    const isOfDefault = isWhole() || ["", "default"].includes(keyspace.value);
    const { id, text, sha256 } = newToken();
    const body = {
      name: name.value,
      rights: isOfDefault ? granted : { keyspaces: { [keyspace.value]: granted } },
      ttl: ttl.value || undefined,
      id,
      sha256,
    };
    // The first token closes the cluster, for this page too.
    const isFirst = right.disabled;
    if (isFirst) expectToken(text);
    madeTexts.set(id, text);
    try {
      // The request outlives the view, which is opened again when the cluster closes.
      await askNode(path, { method: "POST", body });
    } catch (error) {
      if (!(error instanceof RequestError && error.isUnsure)) madeTexts.delete(id);
      throw error;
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
