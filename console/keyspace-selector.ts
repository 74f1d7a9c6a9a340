/** The field in the head of the page that chooses a keyspace. It is hidden if there is nothing to choose. */

import { nameOfDefault } from "../client/keyspaces/keyspace-name.ts";
import type { TokenRights } from "./access.ts";
import { askNode } from "./api.ts";
import { h, refresh } from "./dom.ts";
import { chosenKeyspace, usableKeyspaces } from "./keyspace-choice.ts";
import { poll } from "./view.ts";

const pollMs = 5_000;

/** Returns the field, and the function that updates it. Its `rights` are null in a view without data. */
export function keyspaceSelector(
  choose: (name: string) => void,
): readonly [element: HTMLElement, show: (rights: TokenRights | null) => void] {
  const field = h("select", { "aria-label": "Keyspace", hidden: true });
  let rights: TokenRights | null = null;
  let listed: readonly string[] = [];

  const draw = (): void => {
    const names = new Set([...usableKeyspaces(rights ?? {}, listed), chosenKeyspace()]);
    field.hidden = rights === null || (names.size === 1 && names.has(nameOfDefault));
    refresh(field, ...[...names].map((name) => h("option", name)));
    field.value = chosenKeyspace();
  };
  const list = async (): Promise<void> => {
    if (!rights?.admin && !rights?.backup) return;
    const answer = await askNode<{ keyspaces: { name: string }[] }>("/v1/keyspaces", {});
    listed = answer.keyspaces.map(({ name }) => name);
    draw();
  };
  // After an error the field keeps its names. The view reports the state of the node.
  const update = (): void => void list().catch(() => {});
  field.addEventListener("focus", update);
  // A hidden field gets no focus, and the list is short until the first keyspace exists.
  poll(new AbortController().signal, pollMs, async () => {
    if (field.hidden) await list().catch(() => {});
  });
  field.addEventListener("change", () => choose(field.value));

  const show = (given: TokenRights | null): void => {
    const isNew = given !== rights;
    rights = given;
    draw();
    if (isNew) update();
  };
  return [field, show];
}
