/**
 * A unique index compares stored values, and new code may read an older key with another value: "ada" for the stored "Ada". That
 * key is an *older holder* of "ada". The nodes cannot run the code, so the client protects such a value:
 *
 *   1. `create` of an existing unique index asks whether a key stores a field otherwise than it is read. Usually no key does.
 *   2. Otherwise, or if the nodes cannot tell, it reads all keys, and remembers the older holders.
 *   3. Before this client puts a remembered value, it reads the holder again. If that still shows the value, the put rejects.
 *
 * Code without the new rule can write a duplicate at any time. A value that it stores after `create` is unknown until the next `create`.
 *
 * A *claim* is one combination of values without a null, as in `server/domains/indexes/state/strict-indexes.ts`.
 */

import { textOfKey } from "../keys/call-order.ts";
import { pagesOf } from "../keys/listing.ts";
import { withOnlyKeys } from "../keys/only-keys.ts";
import { writesOf } from "../keys/own-writes.ts";
import { sendQuery } from "../keys/send-query.ts";
import type { ReadNow, WriteCheck } from "../keys/write-checks.ts";
import type { CallOptions } from "../requests/options.ts";
import { bytesOfJson, type Entry, type JsonEntry } from "../values/entry.ts";
import { KvError } from "../values/error.ts";
import { isSelected } from "../values/selection.ts";
import type { Defaults } from "../wire/query.ts";
import type { IndexPort, PageCheck } from "./field-index.ts";
import type { FieldValue } from "./field-types.ts";
import type { IndexDefinition } from "./index-parameters.ts";
import { coveredEntries, indexedJsonIn, indexedValuesAt } from "./stored-fields.ts";

/** Returns the JSON that has a field. */
export type JsonOfField = (field: string) => unknown;

/** Tells how the program reads the keys of an index. */
export interface OlderForms {
  /** The call that stores the fields as they are read. */
  readonly repair: string;
  /** The defaults, types and foldings of the fields, for an audit. Rejects if the nodes cannot follow a read. */
  known(call: CallOptions): Promise<Defaults>;
  /** The fields as a write of the read value would store them. Null if the program cannot read or store the value. */
  shown(entry: Entry, call: CallOptions): Promise<JsonOfField | null> | JsonOfField | null;
}

interface UniqueIndex {
  readonly port: IndexPort;
  readonly definition: IndexDefinition & { readonly migration?: PageCheck | undefined };
  readonly forms: OlderForms;
  exists(call: CallOptions): Promise<boolean>;
}

/** A put of a value that older keys have shown. */
interface Claimed {
  readonly key: string;
  readonly claim: string;
  readonly holders: readonly string[];
}

/** The characters of the remembered claims and keys of one index, and the memory of one holder beside them. */
const [charactersMax, holderOverhead] = [16 << 20, 100];

export async function protectOlderHolders(index: UniqueIndex, call: CallOptions): Promise<void> {
  if (await isStoredAsRead(index, call)) return;
  const holders = await OlderHolders.of(index, call);
  if (!holders.isEmpty) index.port.keys.checks.set(nameOf(index), holders.check);
}

const nameOf = ({ definition: { prefix, fields, flat } }: UniqueIndex): string =>
  JSON.stringify([prefix, fields, flat]);

/** False also if the nodes cannot tell, or not in time. */
async function isStoredAsRead({ port, definition, forms }: UniqueIndex, call: CallOptions) {
  const { prefix, fields, flat, migration } = definition;
  try {
    const known = await forms.known(call);
    const audit = Object.keys(known).length > 0 ? fields : undefined;
    const query = { ...known, audit, flat, limit: 1, mayEndEarly: true };
    if (audit ?? migration)
      await sendQuery(migration?.(port, port.read) ?? port.read, { prefix, query }, call);
    return true;
  } catch (error) {
    if (KvError.is(error)) return false;
    throw error;
  }
}

class OlderHolders {
  readonly #index: UniqueIndex;
  /** The keys, by the JSON of their claims. */
  readonly #holders = new Map<string, string[]>();

  private constructor(index: UniqueIndex) {
    this.#index = index;
  }

  static async of(index: UniqueIndex, call: CallOptions): Promise<OlderHolders> {
    const [found, { port, definition, forms }] = [new OlderHolders(index), index];
    const entries = coveredEntries(
      (page) => pagesOf(port.read, withOnlyKeys(page)),
      definition,
      call,
    );
    let characters = 0;
    for await (const entry of entries) {
      const stored = found.#storedClaims(entry.value);
      for (const claim of (await found.#shownClaims(entry, call)) ?? []) {
        if (stored.has(claim)) continue;
        const keys = found.#holders.get(claim) ?? [];
        found.#holders.set(claim, keys);
        keys.push(entry.key);
        characters += claim.length + entry.key.length + holderOverhead;
      }
      if (characters <= charactersMax) continue;
      const detail = `too many keys of ${definition.prefix} store \`${definition.fields.join()}\` otherwise than it is read, so the index could admit a duplicate; call ${forms.repair} before \`create\``;
      throw new KvError("conflict", detail, { field: "fields", key: entry.key });
    }
    return found;
  }

  get isEmpty(): boolean {
    return this.#holders.size === 0;
  }

  readonly check: WriteCheck = (operations) => {
    const { prefix, flat } = this.#index.definition;
    const isWrittenFrom = (start: number, key: string): boolean =>
      writesOf({ if: [], then: operations.slice(start), else: [] }).some(({ keys }) =>
        typeof keys === "string" ? keys === key : isSelected(key, keys),
      );
    const claimed = (operations as (JsonEntry & { op: string })[]).flatMap((put, at) => {
      const key = textOfKey(put.key);
      if (put.op !== "put" || !key.startsWith(prefix)) return [];
      if (flat && key.includes("/", prefix.length)) return [];
      return [...this.#storedClaims(bytesOfJson(put))].flatMap((claim): Claimed[] => {
        const holders = this.#holders.get(claim);
        // A key may keep the value that it shows, and only the state after the transaction counts.
        if (holders === undefined || holders.includes(key) || isWrittenFrom(at + 1, key)) return [];
        return [{ key, claim, holders: holders.filter((holder) => !isWrittenFrom(0, holder)) }];
      });
    });
    if (claimed.length === 0) return undefined;
    return async (read, call) => {
      for (const each of claimed) {
        const holder = await this.#holderOf(each, read, call);
        if (holder === undefined) continue;
        if (await this.#index.exists(call))
          return duplicateOf(each, holder, this.#index.definition);
        this.#index.port.keys.checks.delete(nameOf(this.#index));
        break;
      }
      return undefined;
    };
  };

  /** Undefined also if the written key stores the value already. */
  async #holderOf({ key, claim, holders }: Claimed, read: ReadNow, call: CallOptions) {
    const own = await read(key, call);
    if (own && this.#storedClaims(own.value).has(claim)) return undefined;
    for (const holder of holders) {
      const entry = await read(holder, call);
      if (!entry) continue;
      // A read that fails, as at a timeout, does not free the value.
      if ((await this.#shownClaims(entry, call))?.has(claim) !== false) return holder;
    }
    return undefined;
  }

  #storedClaims(value: Uint8Array): Set<string> {
    const json = indexedJsonIn(value);
    return this.#claims(() => json);
  }

  async #shownClaims(entry: Entry, call: CallOptions): Promise<Set<string> | null> {
    const shown = await this.#index.forms.shown(entry, call);
    return shown && this.#claims(shown);
  }

  #claims(jsonOf: JsonOfField): Set<string> {
    let claims: FieldValue[][] = [[]];
    for (const field of this.#index.definition.fields) {
      const values = indexedValuesAt(jsonOf(field), field);
      claims = claims.flatMap((claim) => values.map((value) => claim.concat(value)));
    }
    return new Set(claims.map((claim) => JSON.stringify(claim)));
  }
}

/** Messages end up in logs, so the message has neither the holder nor the values. */
function duplicateOf({ key, claim }: Claimed, holder: string, { prefix, fields }: IndexDefinition) {
  const detail = `${JSON.stringify(key)} would have the value that an older key shows in the unique index ${JSON.stringify(prefix)} ${fields.join()}; change one of the two keys`;
  const duplicate = { prefix, fields: [...fields], key, values: JSON.parse(claim), holder };
  return new KvError("duplicate", detail, { field: "value", outcome: "not_applied", duplicate });
}
