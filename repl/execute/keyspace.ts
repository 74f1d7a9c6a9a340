/** The keyspace of a prompt, which `use` changes. Commands about the cluster do not depend on it. */

import * as v from "valibot";
import type { CommandStore } from "../../server/store/command-store.ts";
import type { Failure, Result } from "../../server/store/failure.ts";
import type { DeclaredQuestion } from "../parse/declared-words.ts";
import { parseJson } from "../../server/store/format/json-fields.ts";

export interface NamedStore {
  /** The name of the keyspace. */
  readonly name: string;
  readonly store: CommandStore;
}

export interface PromptKeyspaces {
  /** The keyspace with which the prompt begins. Default: `default`. */
  readonly first?: NamedStore;
  /** Fails if the name is invalid, or if there is no such keyspace. Aborting `signal` ends the wait. */
  readonly open: (name: string, signal?: AbortSignal) => Promise<Result<NamedStore>>;
}

const namesJson = v.object({ keyspaces: v.array(v.object({ name: v.string() })) });

export class UsedKeyspace {
  readonly #default: NamedStore;
  readonly #keyspaces: PromptKeyspaces | undefined;
  #current: NamedStore;

  /** `store` is that of the keyspace `default`. Without `keyspaces`, there is no other one. */
  constructor(store: CommandStore, keyspaces?: PromptKeyspaces) {
    this.#default = { name: "default", store };
    this.#keyspaces = keyspaces;
    this.#current = keyspaces?.first ?? this.#default;
  }

  get name(): string {
    return this.#current.name;
  }

  get store(): CommandStore {
    return this.#current.store;
  }

  /** The names that `use` takes. If no node tells them, there is only `default`. */
  async names(signal: AbortSignal): Promise<string[]> {
    const { name, store } = this.#default;
    const sent = await store.send({ method: "GET", path: "/v1/keyspaces" }, { signal });
    const json = sent.ok ? parseJson(sent.bytes) : sent;
    const listed = v.safeParse(namesJson, json.ok ? json.value : null);
    return [name, ...(listed.success ? listed.output.keyspaces.map((each) => each.name) : [])];
  }

  /** Adds the name to a prompt, as in `kv mail> `. The prompt does not show `default`. */
  shownIn(prompt: string): string {
    const { name } = this.#current;
    return name === this.#default.name ? prompt : prompt.replace(/> $/, ` ${name}> `);
  }

  /** Resolves to the keyspace that is used afterwards. Null changes nothing, and neither does a failure. */
  async use(name: string | null, signal?: AbortSignal): Promise<Result<NamedStore>> {
    if (name === null) return { ok: true, ...this.#current };
    const opened = await this.#open(name, signal);
    if (opened.ok) this.#current = opened;
    return opened;
  }

  async #open(name: string, signal?: AbortSignal): Promise<Result<NamedStore>> {
    if (name === this.#default.name) return { ok: true, ...this.#default };
    if (this.#keyspaces !== undefined) return this.#keyspaces.open(name, signal);
    return { ok: false, code: "no_keyspace", detail: "this store has only the keyspace default" };
  }
}

const keyRights = ["write", "read", "watch", "writeAll", "readAll", "watchAll"];

/** Rejects a new token whose keys would be in `default`, although the user works in the keyspace `selected()`. */
export function unnamedKeyspace(
  { command, values }: DeclaredQuestion,
  selected: () => string,
): Failure | null {
  if (command.name !== "token create" || values["keyspace"] !== undefined) return null;
  const name = keyRights.some((right) => values[right]) ? selected() : "default";
  if (name === "default") return null;
  const advice = `add --keyspace ${name} or --keyspace default`;
  const detail = `the keyspace ${name} is selected, but a token must name it; ${advice}`;
  return { ok: false, code: "bad_request", detail };
}
