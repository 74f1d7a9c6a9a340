/**
 * The token of this tab. It stays in the tab (`sessionStorage`), and goes with each request in a header. So no other page can
 * use it, and a cluster without tokens never asks for one.
 */

import { askNode, setToken, tabToken } from "./api.ts";
import { h, replace, textField } from "./dom.ts";
import { keyText, momentText } from "./format.ts";
import { chosenKeyspace, grantedIn, readablePrefixes } from "./keyspace-choice.ts";
import { errorNote, openDialog } from "./view.ts";

/** Key prefixes for each action, or `true`. */
export type PlainRights = Readonly<{
  [right in "write" | "read" | "watch"]?: readonly string[];
}> & { readonly [right in "monitor" | "backup" | "admin"]?: true };

export type TokenRights = PlainRights & {
  readonly keyspaces?: Readonly<Record<string, PlainRights>>;
};

export interface OwnToken {
  readonly id: string;
  readonly name: string;
  readonly rights: TokenRights;
  readonly deletedKeyspaces?: readonly string[];
  readonly expiresMs: number;
  readonly usedMs?: number;
}

const rightTexts = (rights: PlainRights, place = ""): string[] =>
  Object.entries(rights).flatMap(([right, prefixes]) =>
    prefixes === true
      ? right
      : prefixes.map(
          (prefix) => `${right} ${prefix === "" ? "all keys" : keyText(prefix)}${place}`,
        ),
  );

/** The rights in a short form, such as `write app/, monitor, read cart/ in shop`. */
export const shortRights = ({
  rights: { keyspaces = {}, ...plain },
  deletedKeyspaces = [],
}: OwnToken): string =>
  [
    ...rightTexts(plain),
    ...Object.entries(keyspaces).flatMap(([name, own]) =>
      rightTexts(own, ` in ${name}${deletedKeyspaces.includes(name) ? " (deleted)" : ""}`),
    ),
  ].join(", ");

/** The rights that the node has told last. */
let knownRights: TokenRights | undefined;

/** Without tokens, everything is allowed. */
export const rightsOfOwn = (token: OwnToken | null): TokenRights =>
  token?.rights ?? { admin: true };

let tokenListener: (token: OwnToken | null) => void = () => {};
/** The last answer of the node, as JSON. */
let knownToken = "";

/** `listener` is called when the node has told the token of this tab first, and when the token changes. */
export function listenToToken(listener: typeof tokenListener): void {
  tokenListener = listener;
}

function learn(token: OwnToken | null): OwnToken | null {
  const text = JSON.stringify([token?.id, token?.expiresMs]);
  knownRights = rightsOfOwn(token);
  if (text !== knownToken) tokenListener(token);
  knownToken = text;
  return token;
}

const selfPath = "/v1/tokens/self";

/** Null if the cluster is open. Rejects if it asks for another token. */
export async function ownToken(): Promise<OwnToken | null> {
  const asked = tabToken();
  const { token } = await askNode<{ token: OwnToken | null }>(selfPath, {});
  return asked === tabToken() ? learn(token) : ownToken();
}

/** Makes `text` the token of this tab, if the node accepts it. An open cluster accepts the empty text. */
export async function useToken(text: string): Promise<void> {
  // A browser cannot send other characters in a header.
  if (/[^!-~]/.test(text))
    throw new Error(
      "this is not a token: a token has only letters, digits, - and _, without quotes",
    );
  const { token } = await askNode<{ token: OwnToken | null }>(selfPath, { token: text });
  setToken(text);
  learn(token);
}

/** First tokens that this tab has asked for. If one was made, it has closed the cluster. */
const expectedTokens: string[] = [];

export const expectToken = (text: string): void => void expectedTokens.push(text);

const ownRights = async (): Promise<TokenRights> => knownRights ?? rightsOfOwn(await ownToken());

export const tabIsAdmin = async (): Promise<boolean> => (await ownRights()).admin === true;

/** The prefixes that cover all keys that begin with `begin` and that this tab may read, in the chosen keyspace. */
export const readableBelow = async (begin: string): Promise<string[]> =>
  readablePrefixes(grantedIn(await ownRights(), chosenKeyspace()).readable, begin);

/** The prefixes that cover all keys that begin with `begin` and that this tab may watch, in the chosen keyspace. */
export const watchableBelow = async (begin: string): Promise<string[]> =>
  readablePrefixes(grantedIn(await ownRights(), chosenKeyspace()).watchable, begin);

/** Whether this tab may read all keys that begin with `prefix`, in the chosen keyspace. */
export const tabMayRead = async (prefix: string): Promise<boolean> =>
  (await readableBelow(prefix)).includes(prefix);

/** Whether this tab may write some key that begins with `prefix`, in the chosen keyspace. */
export const tabMayWriteBelow = async (prefix: string): Promise<boolean> =>
  readablePrefixes(grantedIn(await ownRights(), chosenKeyspace()).writable, prefix).length > 0;

/** Whether this tab may write all keys that begin with `prefix`, in the chosen keyspace. */
export const tabMayWrite = async (prefix: string): Promise<boolean> =>
  grantedIn(await ownRights(), chosenKeyspace()).writable.some((own) => prefix.startsWith(own));

/** Replaces a token that the node has rejected. Resolves when the tab has a valid one, or needs none. */
export async function logIn(): Promise<void> {
  // The node may run with `--open` now.
  const candidates = [...expectedTokens.splice(0), ...(tabToken() === "" ? [] : [""])];
  setToken("");
  knownToken = "";
  for (const text of candidates) {
    const isValid = await useToken(text).then(
      () => true,
      () => false,
    );
    if (isValid) return;
  }
  // A browser lets Esc close every dialog, which would leave a page that can do nothing.
  while (!(await askForToken()));
}

/** Resolves to false if the dialog was closed without a valid token. */
function askForToken(): Promise<boolean> {
  const field = textField("Token", { type: "password", autocomplete: "current-password" });
  const said = h("div");
  const submit = (event: Event): void => {
    event.preventDefault();
    useToken(field.value.trim()).then(
      () => dialog.close("valid"),
      (error: unknown) => replace(said, errorNote(error)),
    );
  };
  const form = h("form.editor", { submit }, field, said, h("button.primary", "Log in"));
  const dialog = openDialog("This cluster asks for a token", form);
  dialog.addEventListener("cancel", (event) => event.preventDefault());
  return new Promise((resolve) => {
    dialog.addEventListener("close", () => resolve(dialog.returnValue === "valid"));
  });
}

/** Shows what the token may do, and offers to log out. */
export function showToken(token: OwnToken, logOut: () => Promise<void>): void {
  const { name, expiresMs } = token;
  openDialog(
    name,
    h("p", `${shortRights(token)}, until ${momentText(expiresMs)}`),
    h(
      "form.actions",
      { method: "dialog" },
      h("button", "Close"),
      h("button", { click: () => void logOut() }, "Log out"),
    ),
  );
}
