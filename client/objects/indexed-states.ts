/**
 * An index has the stored states of a kind, and a read shows them with `initial` and `migrate`. This file gives an index the
 * checks that notice a difference in its fields: of defaults (`state-defaults.ts`), of migrations (`migrated-fields.ts`), and of
 * unique values (`indexes/older-holders.ts`).
 */

import { HiddenDefaults } from "../indexes/hidden-defaults.ts";
import type { IndexDefinition } from "../indexes/index-parameters.ts";
import type { OlderForms } from "../indexes/older-holders.ts";
import { indexedAt, indexedJsonIn, isFinal, type FieldCheck } from "../indexes/stored-fields.ts";
import type { CallOptions } from "../requests/options.ts";
import { textOf } from "../values/bytes.ts";
import type { Entry } from "../values/entry.ts";
import { KvError } from "../values/error.ts";
import { watchingClock } from "./clock-reads.ts";
import { migrationCheck } from "./migrated-fields.ts";
import { stateDefaults } from "./state-defaults.ts";
import { stateIn, type StateReader } from "./stored-state.ts";

interface Keys {
  get(key: string, options: CallOptions): Promise<Entry | undefined>;
}

const repair = "objects(kind).migrateAll()";
const remedy = `when all processes have the new code, call ${repair}`;
const problem = `so the index would miss it; ${remedy}`;

export class IndexedStates<S> {
  readonly #reader: StateReader<S>;
  readonly #definition: IndexDefinition;
  readonly #kv: Keys;

  constructor(reader: StateReader<S>, definition: IndexDefinition, kv: Keys) {
    this.#reader = reader;
    this.#definition = definition;
    this.#kv = kv;
  }

  /** The parts of the definition of a `FieldIndex`. */
  get checks() {
    const [{ kind }, definition] = [this.#reader, this.#definition];
    const check: FieldCheck = async (entry, options) => {
      const field = this.#differingField(entry, await this.#read(entry, options));
      return field === undefined ? null : { field, remedy };
    };
    const reader = { code: kind, read: this.#read.bind(this), problemOf: () => problem };
    const isMigrated = kind.migrate && !definition.fields.every((field) => isFinal(kind, field));
    const compare = (entry: Entry) => this.#compare(entry);
    return {
      isOfObjects: true,
      check,
      forms: this.#forms(),
      hidden: new HiddenDefaults(reader, definition, () => stateDefaults(kind)),
      migration: isMigrated ? migrationCheck({ kind, definition, compare }) : undefined,
    };
  }

  /** The state of an entry that the index has listed. Null if the value is no state. */
  async listed(entry: Entry, options: CallOptions): Promise<S | null> {
    const state = await this.#read(entry, options);
    // `finalFields` may be wrong, and `migrate` may have another result than in the comparison.
    if (this.#reader.kind.migrate) this.#checkShown(entry, state);
    return state;
  }

  #read({ key, value }: Pick<Entry, "key" | "value">, options: CallOptions, reader = this.#reader) {
    return stateIn(reader, { key, json: textOf(value) }, (other) => this.#kv.get(other, options));
  }

  #differingField({ value }: Entry, state: unknown): string | undefined {
    const stored = indexedJsonIn(value);
    const differs = (field: string) => indexedAt(state, field) !== indexedAt(stored, field);
    return state === null ? undefined : this.#definition.fields.find(differs);
  }

  #checkShown(entry: Entry, state: unknown): void {
    const [{ key }, field] = [entry, this.#differingField(entry, state)];
    if (field === undefined) return;
    const detail = `${key} stores \`${field}\` otherwise than it is read, ${problem}`;
    throw new KvError("conflict", detail, { field: "fields", key });
  }

  /** Resolves to whether `migrate` has read the clock. */
  async #compare(entry: Entry): Promise<boolean> {
    const { kind } = this.#reader;
    let hasRead = false;
    const onRead = () => (hasRead = true);
    const migrate = (stored: unknown, from: number): unknown =>
      watchingClock(() => kind.migrate?.(stored, from), onRead);
    const watched = { ...this.#reader, kind: { ...kind, migrate } };
    this.#checkShown(entry, await this.#read(entry, {}, watched));
    return hasRead;
  }

  #forms(): OlderForms {
    const [{ kind }, { fields }] = [this.#reader, this.#definition];
    return {
      repair,
      known: async () => {
        const source = stateDefaults(kind);
        return source.of(fields, { hidden: fields.filter((field) => source.hidingOf(field)) });
      },
      shown: async (entry, call) => {
        try {
          const state = await this.#read(entry, call);
          return () => state;
        } catch (error) {
          // No method gets a state whose `migrate` fails.
          if (KvError.is(error, "internal")) return null;
          throw error;
        }
      },
    };
  }
}
