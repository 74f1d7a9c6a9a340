/** Access tokens, for admins: who may do what, and until when. */

import { shortRights, type OwnToken } from "./access.ts";
import { askNode, setToken } from "./api.ts";
import { h, labelled, liveTable, nameCell, replace, textField, type Child } from "./dom.ts";
import { dayText } from "./format.ts";
import { copied } from "./value-panel.ts";
import { confirmed, tellIn, note, type OpenView, type View } from "./view.ts";

const path = "/v1/tokens";

export function tokensView({ signal, fail }: OpenView): View {
  const [tokens, showTokens] = liveTable(
    "Tokens",
    "Name",
    "Rights",
    "Expires",
    "Last used here",
    "",
  );
  const said = h("div");
  const name = textField("Name", { placeholder: "shop", required: true });
  const rights = ["read", "write", "watch", "monitor", "backup", "admin"].map((each) =>
    h("option", each),
  );
  const right = h("select", { "aria-label": "Right" }, ...rights);
  const prefix = textField("Prefix", { placeholder: "all keys, or app/" });
  const keyspace = textField("Keyspace", { placeholder: "default" });
  const ttl = textField("Expires after", { placeholder: "10 years, or 90d" });
  const isWhole = (): boolean => ["monitor", "backup", "admin"].includes(right.value);
  const choose = (): void => {
    prefix.disabled = keyspace.disabled = isWhole();
  };
  right.addEventListener("change", choose);
  let isFirst = false;

  const show = async (): Promise<void> => {
    const answer = await askNode<{ tokens: readonly OwnToken[] }>(path, { signal });
    isFirst = answer.tokens.length === 0;
    tokens.hidden = isFirst;
    right.disabled = isFirst;
    if (isFirst) {
      // Without an admin, a closed cluster would need its shared secret.
      right.value = "admin";
      choose();
      replace(said, note("warn", "This cluster is open. The first token closes it."));
    }
    showTokens(answer.tokens.map((token) => [token.id, ...cellsOf(token)]));
  };
  const revoke = async ({ id, name: what }: OwnToken): Promise<void> => {
    const text = "Programs that use it are refused at once.";
    if (!(await confirmed({ title: `Revoke ${what}?`, text, action: "Revoke" }))) return;
    await askNode(`${path}/${id}`, { method: "DELETE", signal });
    await show();
  };
  const cellsOf = (token: OwnToken): Child[] => {
    const label = `Revoke… ${token.name} ${token.id}`;
    const click = (): void => void revoke(token).catch(fail);
    return [
      nameCell(token.name),
      nameCell(shortRights(token.rights)),
      dayText(token.expiresMs),
      token.usedMs ? dayText(token.usedMs) : "",
      h("button", { "aria-label": label, click }, "Revoke…"),
    ];
  };
  const make = async (): Promise<void> => {
    const granted = { [right.value]: isWhole() || [prefix.value] };
    const isOfDefault = isWhole() || ["", "default"].includes(keyspace.value);
    const body = {
      name: name.value,
      rights: isOfDefault ? granted : { keyspaces: { [keyspace.value]: granted } },
      ttl: ttl.value || undefined,
    };
    const { token } = await askNode<{ token: string }>(path, { method: "POST", body, signal });
    // The first token closes the cluster, for this page too.
    if (isFirst) setToken(token);
    await show();
    replace(
      said,
      note("good", "This token is shown only now: ", h("code", token)),
      h("button", { click: () => replace(said, copied(token)) }, "Copy"),
    );
  };
  const submit = (event: Event): void => {
    event.preventDefault();
    make().catch(tellIn(said));
  };
  show().catch(fail);
  const fields = [name, right, prefix, keyspace, ttl].map(labelled);
  return {
    title: "Tokens",
    body: [
      tokens,
      h("h2", "New token"),
      h("form.tools", { submit }, ...fields, h("button", "Make")),
      said,
    ],
  };
}
