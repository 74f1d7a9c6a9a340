/**
 * Stores the state of each object as a method would receive it, so that indexes see it too. No method runs.
 *
 * Each object gets one transaction, on the condition of the revision that was read. Every change and every deletion of an object
 * changes that revision. So no write is lost, and no deleted object returns.
 */

import { migrateEach } from "../keys/migration.ts";
import type { AnyOperation } from "../keys/transaction.ts";
import type { CallOptions } from "../requests/options.ts";
import type { Entry } from "../values/entry.ts";
import { KvError } from "../values/error.ts";
import { commitPlan, type PlanClient } from "./call-rows.ts";
import { deletedFieldsKey } from "./deleted-fields.ts";
import { valuesToStore, type StateReader } from "./stored-state.ts";

export interface MigrateAllOptions extends CallOptions {
  /** Begin after the object with this id. */
  readonly after?: string | undefined;
}

/** Numbers of objects. */
export interface MigrationCounts {
  readonly stored: number;
  readonly unchanged: number;
  /** These states have a higher version than the code, and stay as they are. */
  readonly newer: number;
}

interface Migration {
  readonly kv: PlanClient & { get(key: string, options: CallOptions): Promise<Entry | undefined> };
  readonly reader: StateReader<unknown>;
  readonly call: CallOptions;
}

const objectsTogetherMax = 16;
/** Maximum tries for one object. Only older code causes repeated conflicts, because current code stores a current state. */
const triesMax = 100;
const contentType = "application/json";

/** `entries` are the keys of the objects after the id `after`, in order. */
export function migrateAll(
  migration: Migration,
  entries: AsyncIterable<Entry>,
  after: string | undefined,
): Promise<MigrationCounts> {
  return migrateEach({
    entries,
    prefix: `${migration.reader.kind.name}/`,
    togetherMax: objectsTogetherMax,
    skipAdvice: "to skip the object, pass its id as `after`",
    after,
    counts: { stored: 0, unchanged: 0, newer: 0 },
    migrateOne: (entry) => migrateOne(migration, entry),
    callAfter: (id) => `migrateAll(${id === undefined ? "" : `{ after: ${JSON.stringify(id)} }`})`,
  });
}

/** Resolves to null if the key has no state, for example because the object was deleted. */
async function migrateOne(
  { kv, reader, call }: Migration,
  listed: Entry,
): Promise<keyof MigrationCounts | null> {
  const { key } = listed;
  const get = (wanted: string) => kv.get(wanted, call);
  for (let tries = 0; tries < triesMax; tries++) {
    const entry = tries === 0 ? listed : await get(key);
    if (entry === undefined) return null;
    const values = await valuesToStore(reader, { key, json: entry.text() }, get);
    if (values === null || typeof values === "string") return values;
    const puts: AnyOperation[] = [
      { op: "put", key, value: values.state, contentType, ttl: "keep" },
    ];
    if (values.record !== null)
      puts.push({ op: "put", key: deletedFieldsKey(key), value: values.record, contentType });
    const plan = { when: [{ key, revision: entry.revision }], do: puts };
    if ((await commitPlan(kv, plan, call)) !== null) return "stored";
  }
  const detail = `older code has changed the object before each of ${triesMax} tries; finish the deployment first`;
  throw new KvError("condition_failed", detail);
}
