/**
 * A unique index compares stored values, and new code may read an older key with another value: "ada" for the stored "Ada". That
 * key is an *older holder* of "ada". The nodes cannot run the code, so the client protects such a value:
 *
 *   1. `create` of an existing unique index asks whether a key stores a field otherwise than it is read. Usually no key does.
 *   2. Otherwise, or if the nodes cannot tell, it reads all keys once, and remembers the older holders.
 *   3. Before this client puts a remembered value, it reads the holder again. If that still shows the value, the put rejects.
 *
 * A *claim* is one combination of values without a null, as in `server/domains/indexes/state/strict-indexes.ts`.
 */

import { textOfKey } from "../keys/call-order.ts";
import type { WriteCheck } from "../keys/key-calls.ts";
import { pagesOf } from "../keys/listing.ts";
import { withOnlyKeys } from "../keys/only-keys.ts";
import { onBehalfOf, writesOf } from "../keys/own-writes.ts";
import { sendQuery } from "../keys/send-query.ts";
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
  /** The schema, the codec or the kind. */
  readonly code: object;
  /** The call that stores the fields as they are read. */
  readonly repair: string;
  /** What the nodes must know to find a key that stores a field otherwise than it is read. Rejects if they cannot. */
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

type Read = Parameters<NonNullable<ReturnType<WriteCheck>>>[0];

/** The characters of the remembered claims and keys of one index, and the memory of one holder beside them. */
const [charactersMax, holderOverhead] = [16 << 20, 100];

/** The indexes whose keys a client has read, by code. A program may call `create` for each request. */
const scanned = new WeakMap<object, WeakMap<IndexPort, Set<string>>>();

export async function protectOlderHolders(index: UniqueIndex, call: CallOptions): Promise<void> {
  const { port, definition, forms } = index;
  const name = JSON.stringify([definition.prefix, definition.fields, definition.flat]);
  if (scanned.get(forms.code)?.get(port)?.has(name) === true) return;
  if (await isStoredAsRead(index, call)) return;
  const holders = await OlderHolders.of(index, call, () => port.keys.checks.delete(name));
  if (!holders.isEmpty) port.keys.checks.set(name, holders.check);
  const byPort = scanned.get(forms.code) ?? new WeakMap<IndexPort, Set<string>>();
  scanned.set(forms.code, byPort.set(port, new Set(byPort.get(port)).add(name)));
}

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
  readonly #end: () => void;
  /** The keys, by the JSON of their claims. */
  readonly #holders = new Map<string, string[]>();

  private constructor(index: UniqueIndex, end: () => void) {
    this.#index = index;
    this.#end = end;
  }

  /** `end` is called if the index turns out to be dropped. */
  static async of(index: UniqueIndex, call: CallOptions, end: () => void): Promise<OlderHolders> {
    const [found, { port, definition, forms }] = [new OlderHolders(index, end), index];
    const entries = coveredEntries(
      (page) => pagesOf(port.read, withOnlyKeys(page)),
      definition,
      call,
    );
    let characters = 0;
    for await (const entry of entries) {
      const stored = found.#storedClaims(entry.value);
      for (const claim of await found.#shownClaims(entry, call)) {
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
    const claimed = (operations as (JsonEntry & { op: string })[]).flatMap((put) => {
      const key = textOfKey(put.key);
      if (put.op !== "put" || !key.startsWith(prefix)) return [];
      if (flat && key.includes("/", prefix.length)) return [];
      // A key may keep the value that it shows.
      return [...this.#storedClaims(bytesOfJson(put))]
        .filter((claim) => this.#holders.get(claim)?.includes(key) === false)
        .map((claim) => ({ key, claim }));
    });
    if (claimed.length === 0) return undefined;
    const written = writesOf({ if: [], then: operations, else: [] });
    const isKept = (holder: string): boolean =>
      !written.some(({ keys }) =>
        typeof keys === "string" ? keys === holder : isSelected(holder, keys),
      );
    return (read, call) =>
      // These reads decide nothing in a transaction whose function makes the write.
      onBehalfOf(undefined, async () => {
        for (const { key, claim } of claimed) {
          const holders = this.#holders.get(claim)?.filter(isKept) ?? [];
          await this.#verify({ key, claim, holders }, read, call);
        }
      });
  };

  async #verify(
    put: { key: string; claim: string; holders: string[] },
    read: Read,
    call: CallOptions,
  ) {
    const { key, claim, holders } = put;
    const own = await read(key);
    if (own && this.#storedClaims(own.value).has(claim)) return;
    for (const holder of holders) {
      const entry = await read(holder);
      if (!entry || !(await this.#shownClaims(entry, call)).has(claim)) continue;
      if (!(await this.#index.exists(call))) return this.#end();
      const { prefix, fields } = this.#index.definition;
      const detail = `${JSON.stringify(key)} would have the value that an older key shows in the unique index ${prefix} ${fields.join()}; change one of the two keys`;
      const duplicate = { prefix, fields: [...fields], key, values: JSON.parse(claim), holder };
      throw new KvError("duplicate", detail, { field: "value", duplicate });
    }
  }

  #storedClaims(value: Uint8Array): Set<string> {
    const json = indexedJsonIn(value);
    return this.#claims(() => json);
  }

  async #shownClaims(entry: Entry, call: CallOptions): Promise<Set<string>> {
    return this.#claims((await this.#index.forms.shown(entry, call)) ?? (() => null));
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
