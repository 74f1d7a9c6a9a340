/**
 * The token of this tab. It stays in the tab (`sessionStorage`), and goes with each request in a header. So no other page can
 * use it, and a cluster without tokens never asks for one.
 */

import { askNode, setToken } from "./api.ts";
import { h, replace, textField } from "./dom.ts";
import { dayText } from "./format.ts";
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
  readonly expiresMs: number;
  readonly usedMs?: number;
}

const rightTexts = (rights: PlainRights, place = ""): string[] =>
  Object.entries(rights).flatMap(([right, prefixes]) =>
    prefixes === true
      ? right
      : prefixes.map((prefix) => `${right} ${prefix || "all keys"}${place}`),
  );

/** The rights in a short form, such as `write app/, monitor, read cart/ in shop`. */
export const shortRights = ({ keyspaces = {}, ...plain }: TokenRights): string =>
  [
    ...rightTexts(plain),
    ...Object.entries(keyspaces).flatMap(([name, own]) => rightTexts(own, ` in ${name}`)),
  ].join(", ");

/** The rights that the node has told last. */
let knownRights: TokenRights | undefined;

/** Without tokens, everything is allowed. */
export const rightsOfOwn = (token: OwnToken | null): TokenRights =>
  token?.rights ?? { admin: true };

/** Null if the cluster is open. Rejects if it asks for another token. */
export async function ownToken(): Promise<OwnToken | null> {
  const { token } = await askNode<{ token: OwnToken | null }>("/v1/tokens/self", {});
  knownRights = rightsOfOwn(token);
  return token;
}

const ownRights = async (): Promise<TokenRights> => knownRights ?? rightsOfOwn(await ownToken());

/** The prefixes that cover all keys that begin with `begin` and that this tab may read, in the chosen keyspace. */
export const readableBelow = async (begin: string): Promise<string[]> =>
  readablePrefixes(grantedIn(await ownRights(), chosenKeyspace()).readable, begin);

/** Whether this tab may read all keys that begin with `prefix`, in the chosen keyspace. */
export const tabMayRead = async (prefix: string): Promise<boolean> =>
  (await readableBelow(prefix)).includes(prefix);

/** Whether this tab may write all keys that begin with `prefix`, in the chosen keyspace. */
export const tabMayWrite = async (prefix: string): Promise<boolean> =>
  grantedIn(await ownRights(), chosenKeyspace()).writable.some((own) => prefix.startsWith(own));

/** Asks for a token until one is valid. The view below, and what was typed there, stay. */
export function logIn(): Promise<OwnToken | null> {
  const field = textField("Token", { type: "password", autocomplete: "current-password" });
  const said = h("div");
  return new Promise((resolve) => {
    const submit = async (event: Event): Promise<void> => {
      event.preventDefault();
      setToken(field.value);
      try {
        const token = await ownToken();
        dialog.close();
        resolve(token);
      } catch (error) {
        replace(said, errorNote(error));
      }
    };
    const form = h("form.editor", { submit }, field, said, h("button.primary", "Log in"));
    const dialog = openDialog("This cluster asks for a token", form);
    // Esc would leave a page that can do nothing.
    dialog.addEventListener("cancel", (event) => event.preventDefault());
  });
}

/** Shows what the token may do, and forgets it if the person wants that. */
export function showToken({ name, rights, expiresMs }: OwnToken): void {
  const leave = (): void => {
    setToken("");
    location.reload();
  };
  openDialog(
    name,
    h("p", `${shortRights(rights)}, until ${dayText(expiresMs)}`),
    h(
      "form.actions",
      { method: "dialog" },
      h("button", "Close"),
      h("button", { click: leave }, "Log out"),
    ),
  );
}
