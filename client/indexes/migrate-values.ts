/** `migrateAll` of a typed store. Each repair is an `update`, so it keeps other writes, the deadline and the lease of its key. */

import { migrateEach } from "../keys/migration.ts";
import { withOnlyKeys } from "../keys/only-keys.ts";
import type { ChangeOf } from "../keys/update.ts";
import { checkOptions } from "../requests/option-checks.ts";
import { optionsAtCall, type CallOptions } from "../requests/options.ts";
import type { Codec } from "../values/codec.ts";
import type { Entry } from "../values/entry.ts";
import { indexPortOf } from "./field-index.ts";
import { indexDefinition, type IndexOptions } from "./index-parameters.ts";
import { coveredEntries } from "./stored-fields.ts";
import { TypedFields } from "./typed-fields.ts";

export interface MigrateValuesOptions extends Pick<IndexOptions, "flat">, CallOptions {
  /** Begin after this key, which is without the prefix of the store. */
  readonly after?: string | undefined;
}

/** Numbers of keys. */
export interface MigratedValues {
  readonly stored: number;
  readonly unchanged: number;
  /** The store cannot read these values, so they stay as they are. */
  readonly undecodable: number;
}

interface Store<T> {
  readonly client: {
    update(
      key: string,
      change: ChangeOf<Entry | undefined, Uint8Array>,
      options: CallOptions,
    ): Promise<unknown>;
  };
  readonly codec: Codec<T>;
  readonly prefix: string;
}

const keysTogetherMax = 64;

export function migrateValues<T>(
  { client, codec, prefix }: Store<T>,
  fields: unknown,
  options: MigrateValuesOptions,
): Promise<MigratedValues> {
  const { flat, signal, ...given } = optionsAtCall(checkOptions("migrateAll", options));
  const after = given.after ?? undefined;
  const definition = indexDefinition(prefix, fields, { flat });
  const typed = new TypedFields(codec, definition);
  const call = { signal };
  const { keys } = indexPortOf(client);

  async function migrateOne(listed: Entry): Promise<keyof MigratedValues | null> {
    let value: ReturnType<typeof typed.valueToStore> | null = typed.valueToStore(listed);
    if (typeof value === "string") return value;
    const change = (entry: Entry | undefined): Uint8Array | undefined => {
      value = entry === undefined ? null : typed.valueToStore(entry);
      return value === null || typeof value === "string" ? undefined : value;
    };
    await client.update(listed.key, change, call);
    return value === null || typeof value === "string" ? value : "stored";
  }

  const listed = { ...call, ...(after !== undefined && { after: prefix + after }) };
  return migrateEach({
    entries: coveredEntries((page) => keys.list(withOnlyKeys(page)), definition, listed),
    prefix,
    togetherMax: keysTogetherMax,
    skipAdvice: "to skip the key, pass it without the prefix as `after`",
    after,
    counts: { stored: 0, unchanged: 0, undecodable: 0 },
    migrateOne,
    callAfter: (key) => typed.callAfter(key),
  });
}
