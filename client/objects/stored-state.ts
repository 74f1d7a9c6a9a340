/**
 * The stored state of an object, as code of another version has left it.
 *
 * A state of version 1 is a JSON object. A later version is stored as `["kv:version", N, state]`. Releases that know no versions
 * reject every value that is not an object, so no old code overwrites a newer state.
 */

import { parseJson, stringifyJson } from "../wire/users-json.ts";
import { isError } from "../wire/realms.ts";
import type { Entry } from "../values/entry.ts";
import { KvError, errorWith } from "../values/error.ts";
import { isAlike } from "../values/parts.ts";
import { isRecord } from "./argument-copy.ts";
import { dropIfPromise } from "./async-code.ts";
import { currentContext } from "../values/call-context.ts";
import { callError, DeferredRun } from "./call-error.ts";
import {
  DeletedFields,
  deletedFieldsKey,
  deletedPaths,
  includesPath,
  type FieldPath,
} from "./deleted-fields.ts";
import type { Kind } from "./kind.ts";
import type { ObjectGuard } from "./object-host.ts";
import { checkedValue, notAState, parsedValue } from "./object-values.ts";

type StateKind = Pick<
  Kind,
  "name" | "initial" | "version" | "migrate" | "restoreDefaults" | "finalFields"
>;
type Fields = Record<string, unknown>;
type IsDeleted = (path: FieldPath) => boolean;

interface StoredState {
  readonly version: number;
  readonly state: Fields;
}

interface Migrated<State = Fields> {
  readonly state: State;
  /** The nested fields of `initial` that `migrate` has deleted. They are not in the stored record yet. */
  readonly deleted: readonly FieldPath[];
}

const versionPrefix = "kv:version";

/** The value of the key of an object. `json` is its state. */
export const stateValue = ({ version = 1 }: StateKind, json: string): string =>
  version === 1 ? json : `["${versionPrefix}",${version},${json}]`;

/** Whether a value begins like a state. */
export const looksLikeState = (json: string): boolean =>
  json.startsWith("{") || json.startsWith(`["${versionPrefix}",`);

function storedStateOf(value: unknown): StoredState | null {
  if (isRecord(value)) return { version: 1, state: value };
  if (!Array.isArray(value) || value.length !== 3) return null;
  const [first, version, state] = value as unknown[];
  const isVersion = first === versionPrefix && Number.isSafeInteger(version) && Number(version) > 1;
  return isVersion && isRecord(state) ? { version: Number(version), state } : null;
}

/** The JSON of the state that a method gets. `json` is the value of `key`, or null for a new object. */
export function currentState(
  kind: StateKind,
  { key, json }: { readonly key: string; readonly json: string | null },
  isDeleted: IsDeleted,
): Migrated<string> {
  if (json === null) return { state: stringifyJson(kind.initial), deleted: [] };
  const value = parsedValue(key, json);
  const stored = storedStateOf(value);
  if (stored === null) throw notAState(key, value);
  const { version = 1 } = kind;
  if (stored.version <= version) {
    const current = migrated(kind, key, stored);
    return { state: stringifyJson(completed(kind, current, isDeleted)), deleted: current.deleted };
  }
  const detail = `${key} has a state of version ${stored.version}, and this code of ${kind.name} has version ${version}`;
  throw errorWith(callError("not_found", `${detail}; run the newer code`), { field: "version" });
}

/** Whether a call has not run, because the state is too new for the code of this process. */
export const isNewerState = (error: unknown): error is KvError =>
  KvError.is(error, "not_found") && error.field === "version";

export interface StateReader<S> {
  readonly kind: StateKind & { readonly initial: S };
  /** Without a guard, `migrate` may take any time. */
  readonly guard?: ObjectGuard | undefined;
}

/**
 * The state in the value of an object's key, for a reader. A newer state is as it was stored. Null if the value is no state.
 * The result is a promise only if `migrate` runs under a guard, or if `get` has to read the record of deleted fields.
 */
export function stateIn<S>(
  reader: StateReader<S>,
  { key, json }: { readonly key: string; readonly json: string },
  get: (key: string) => Promise<Entry | undefined>,
): S | null | Promise<S> {
  const stored = storedStateIn(json);
  if (stored === null) return null;
  if (stored.version > (reader.kind.version ?? 1)) return stored.state as S;
  const kind = { ...reader.kind, initial: structuredClone(reader.kind.initial) };
  const complete = (state: Migrated): S | Promise<S> => {
    let lacksNestedField = false;
    const whole = completed(kind, state, () => (lacksNestedField = true));
    if (!lacksNestedField) return whole as S;
    return get(deletedFieldsKey(key)).then((record) => {
      const deleted = new DeletedFields(record?.text());
      return completed(kind, state, (path) => deleted.has(path)) as S;
    });
  };
  const state = migrationOf(reader, key, stored);
  return state instanceof Promise ? state.then(complete) : complete(state);
}

interface NewValues {
  readonly state: string;
  /** The record of deleted fields. Null if the stored record stays. */
  readonly record: string | null;
}

/** The values that store the result of `currentState`, or the reason to store nothing. Null if `json` is no state. */
export async function valuesToStore(
  reader: StateReader<unknown>,
  { key, json }: { readonly key: string; readonly json: string },
  get: (key: string) => Promise<Entry | undefined>,
): Promise<NewValues | "unchanged" | "newer" | null> {
  const { kind } = reader;
  const { version = 1, restoreDefaults = false } = kind;
  const stored = storedStateIn(json);
  if (stored === null) return null;
  if (stored.version > version) return "newer";
  const current = await migrationOf(reader, key, stored);
  const paths = restoreDefaults ? [] : current.deleted;
  let needsRecord = paths.length > 0;
  completed(kind, current, () => (needsRecord = true));
  const record = needsRecord ? await get(deletedFieldsKey(key)) : undefined;
  const deleted = new DeletedFields(record?.text());
  const state = stringifyJson(completed(kind, current, (path) => deleted.has(path)));
  // `completed` changes the order of the fields.
  if (stored.version === version && isAlike(stored.state, parseJson(state))) return "unchanged";
  return { state: stateValue(kind, state), record: deleted.jsonWith(paths) };
}

function migrationOf(
  { kind, guard }: StateReader<unknown>,
  key: string,
  stored: StoredState,
): Migrated | Promise<Migrated> {
  const { version = 1, migrate } = kind;
  if (guard === undefined || migrate === undefined || stored.version === version) {
    return migratedForReader(kind, key, stored);
  }
  const begun = { call: {}, kind, key, method: "migrate", context: currentContext() };
  return whenAdmitted(() => guard.run(begun, () => migratedForReader(kind, key, stored)));
}

export function storedStateIn(json: string): StoredState | null {
  try {
    return storedStateOf(parseJson(json));
  } catch {
    return null;
  }
}

async function whenAdmitted<S>(run: () => S): Promise<S> {
  for (;;) {
    try {
      return run();
    } catch (error) {
      if (!(error instanceof DeferredRun)) throw error;
      await error.until;
    }
  }
}

function migratedForReader(kind: StateKind, key: string, stored: StoredState): Migrated {
  try {
    return migrated(kind, key, stored);
  } catch (error) {
    throw error instanceof FailedMigration
      ? callError("internal", error.message, error.cause)
      : error;
  }
}

/** Names the object, and keeps the blame from the method. It is no `KvError`, because a client over HTTP must not see its text. */
class FailedMigration extends Error {
  constructor(key: string, cause: unknown) {
    const reason = isError(cause) ? cause.message : String(cause);
    super(
      `\`migrate\` has failed for ${key}: ${reason}; the stored state is unchanged, so correct \`migrate\``,
      {
        cause,
      },
    );
    if (isError(cause)) this.stack = `${this.message}\n${cause.stack}`;
  }
}

function migrated(kind: StateKind, key: string, stored: StoredState): Migrated {
  const { version = 1, migrate } = kind;
  if (migrate === undefined || stored.version === version)
    return { state: stored.state, deleted: [] };
  // `migrate` may change its argument.
  const before = stringifyJson(stored.state);
  let returned: unknown;
  try {
    returned = migrate(stored.state, stored.version);
  } catch (error) {
    throw KvError.is(error) ? error : new FailedMigration(key, error);
  }
  const what = `the result of \`migrate\` for ${key}`;
  if (dropIfPromise(returned) || !isRecord(returned)) {
    throw callError("internal", `${what} is not a state; return the new state at once`);
  }
  const after = checkedValue(returned, what);
  return {
    state: parseJson(after) as Fields,
    deleted: deletedPaths(kind.initial as Fields, before, after),
  };
}

/** Adds the new fields of `initial`, and shares them with it. Only a kind with a version gets nested fields here. */
function completed(
  { initial, version, restoreDefaults = false }: StateKind,
  { state, deleted }: Migrated,
  isDeleted: IsDeleted,
): Fields {
  if (version === undefined) return { ...(initial as Fields), ...state };
  return withFields(
    state,
    initial as Fields,
    (path) =>
      restoreDefaults || path.length === 1 || !(includesPath(deleted, path) || isDeleted(path)),
  );
}

/**
 * Adds the new nested fields that are empty in `initial`, such as 0 or `[]`. Other fields may be entries of a map that an
 * earlier release has deleted without a record, and must not return.
 */
export function withEmptyFields(kind: StateKind, json: string, isDeleted: IsDeleted): string {
  const isAdded: IsAdded = (path, value) =>
    isEmpty(value) && (kind.restoreDefaults === true || !isDeleted(path));
  return stringifyJson(withFields(parseJson(json) as Fields, kind.initial as Fields, isAdded));
}

const isEmpty = (value: unknown): boolean =>
  typeof value === "object" && value !== null ? Object.values(value).every(isEmpty) : !value;

type IsAdded = (path: FieldPath, value: unknown) => boolean;

function withFields(state: Fields, initial: Fields, isAdded: IsAdded): Fields {
  const fields = new Map(Object.entries(state));
  for (const [name, first] of Object.entries(initial)) {
    const stored = fields.get(name);
    // JSON never has a field that is undefined, so the record need not be read for it.
    if (stored === undefined && (first === undefined || isAdded([name], first)))
      fields.set(name, first);
    if (!isRecord(stored) || !isRecord(first)) continue;
    fields.set(
      name,
      withFields(stored, first, (path, value) => isAdded([name, ...path], value)),
    );
  }
  return Object.fromEntries(fields);
}
