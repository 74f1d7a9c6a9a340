/**
 * Rights are key prefixes for each action. A request *needs* a right, and `allows` compares the two. There are no rules
 * that forbid, so the order of rights has no meaning.
 *
 *     right       allows
 *     watch P     to watch keys that begin with P
 *     read P      that, and to read them
 *     write P     that, and to change them
 *     monitor     to see metrics and members
 *     backup      that, to read and copy all keyspaces, and to report the lag of an archive
 *     admin       everything
 *
 * The name of a lock or an election counts as a key. Prefixes concern the keyspace `default`, unless they are in `keyspaces`.
 */

import { Buffer } from "node:buffer";
import {
  defaultKeyspace,
  keyspaceNameForm,
  keyspaceNameRule,
} from "../../state/catalog/catalog.ts";
import { afterPrefix, compareKeys, type KeyRange } from "../../state/commands/key-range.ts";
import { keyBytesMax } from "../../state/commands/row.ts";
import type { Fields } from "../../store/format/json-fields.ts";
import { unreachable } from "../../base/assert.ts";
import { shownName } from "../../store/failure.ts";
import type { KeyRights, Rights } from "../../store/tokens.ts";

export type KeyAction = "watch" | "read" | "write";

export type Need =
  | {
      readonly kind: "key";
      readonly action: KeyAction;
      readonly key: string;
      /** The key is the name of an election in which an archiver reports its lag. */
      readonly isReport?: boolean;
    }
  /** The whole range must have one granted prefix. So nothing is left out of an answer silently. */
  | { readonly kind: "range"; readonly action: KeyAction; readonly range: KeyRange }
  /** The right to write some key, whichever it is. Leases need it, because keys are attached later. */
  | { readonly kind: "anyWrite" | "monitor" | "backup" | "admin" }
  /** Every valid token may do it. */
  | { readonly kind: "nothing" };

/** Maximum number of prefixes of one token. */
export const prefixesMax = 64;

/** The rights in one keyspace. */
export type KeyspaceRights = Rights & { readonly mayReport?: true };

export function allows(rights: KeyspaceRights, need: Need): boolean {
  if (rights.admin === true) return true;
  switch (need.kind) {
    case "key":
      if (need.isReport === true && rights.mayReport === true) return true;
      return isGranted(rights, need.action, (prefix) => need.key.startsWith(prefix));
    case "range":
      return isGranted(rights, need.action, (prefix) => isWithin(need.range, prefix));
    case "anyWrite":
      return (rights.write?.length ?? 0) > 0;
    case "monitor":
      return rights.monitor === true;
    case "backup":
      return rights.backup === true;
    case "admin":
      return false;
    case "nothing":
      return true;
    default:
      return unreachable(need);
  }
}

/** A right without its keys: `read` and `write` mean that action on any key. */
export type RightKind = "read" | "write" | "admin";

/** False if the rights allow no request that needs a right of this kind, whichever keys it names. */
export const hasKind = (rights: KeyspaceRights, kind: RightKind): boolean =>
  rights.admin === true ||
  (kind !== "admin" && (rights.mayReport === true || isGranted(rights, kind, () => true)));

/** Whether a prefix that is granted for `action`, or for one that includes it, passes the test. */
function isGranted(
  { watch = [], read = [], write = [], backup = false }: Rights,
  action: KeyAction,
  test: (prefix: string) => boolean,
): boolean {
  if (write.some(test)) return true;
  if (action !== "write" && (backup || read.some(test))) return true;
  return action === "watch" && watch.some(test);
}

const isWithin = ({ start, end }: KeyRange, prefix: string): boolean =>
  compareKeys(start, prefix) >= 0 && compareKeys(end, afterPrefix(prefix)) <= 0;

/** What a token may do in one keyspace, in the form in which it has the rights for `default`. */
export function rightsFor(rights: Rights, keyspace: string): KeyspaceRights {
  const { keyspaces = {}, ...ofDefault } = rights;
  const { monitor, backup, admin } = rights;
  if (keyspace === defaultKeyspace) return { ...ofDefault, ...(backup && { mayReport: true }) };
  const own = Object.hasOwn(keyspaces, keyspace) ? keyspaces[keyspace] : {};
  return {
    ...own,
    ...(monitor && { monitor }),
    ...(backup && { backup }),
    ...(admin && { admin }),
  };
}

/** Whether the token has a right that may concern a keyspace other than `default`. */
export const concerns = ({ admin, monitor, keyspaces = {} }: Rights, keyspace: string): boolean =>
  admin === true || monitor === true || Object.hasOwn(keyspaces, keyspace);

/** Whether the token can do nothing but watch. */
export const isWatchOnly = ({ keyspaces = {}, ...ofDefault }: Rights): boolean =>
  [ofDefault, ...Object.values(keyspaces)].every((each) =>
    Object.keys(each).every((right) => right === "watch"),
  );

const noRight = 'is empty; give a right, such as {"read": ["app/"]}';

type RightsSource = "request" | "stored";

/**
 * Reads rights from the fields `watch`, `read`, `write`, `keyspaces`, `monitor`, `backup` and `admin`. There must be at least one right.
 * For all keys, a stored token has the empty prefix, and a request has `true` in place of the list.
 */
export function rightsIn(fields: Fields, source: RightsSource): Rights {
  const ofDefault = keyRightsIn(fields, source);
  const keyspaces = keyspaceRightsIn(fields, source);
  const count = [ofDefault, ...Object.values(keyspaces)].flatMap((each) =>
    Object.values(each).flat(),
  ).length;
  if (count > prefixesMax) fields.fail("", `has ${count} prefixes; use at most ${prefixesMax}`);
  const rights: Rights = {
    ...ofDefault,
    ...(Object.keys(keyspaces).length > 0 && { keyspaces }),
    ...(fields.boolean("monitor", false) && { monitor: true }),
    // The right for backups includes the right to monitor.
    ...(fields.boolean("backup", false) && { monitor: true, backup: true }),
    ...(fields.boolean("admin", false) && { admin: true }),
  };
  return Object.keys(rights).length > 0 ? rights : fields.fail("", noRight);
}

function keyRightsIn(fields: Fields, source: RightsSource): KeyRights {
  const rights: { -readonly [Name in keyof KeyRights]: KeyRights[Name] } = {};
  for (const action of ["watch", "read", "write"] as const) {
    if (fields.get(action) === true) {
      rights[action] = [""];
      continue;
    }
    const prefixes = fields
      .list(action, prefixesMax)
      .map((prefix, at) =>
        isPrefix(prefix) ? prefix : fields.fail(`${action}[${at}]`, `is not ${prefixForm}`),
      );
    if (source === "request" && prefixes.includes("")) {
      const advice = `set it, or use \`"${action}": true\` to allow all keys`;
      fields.fail(`${action}[${prefixes.indexOf("")}]`, `is empty; ${advice}`);
    }
    if (prefixes.length > 0) rights[action] = prefixes;
  }
  return rights;
}

function keyspaceRightsIn(fields: Fields, source: RightsSource): Record<string, KeyRights> {
  const given = fields.get("keyspaces") ?? null;
  if (given === null) return {};
  const byName = fields.object("keyspaces");
  const entries = Object.keys(given).map((name): [string, KeyRights] => {
    if (!keyspaceNameForm.test(name))
      byName.fail(shownName(name), `is not the name of a keyspace; use ${keyspaceNameRule}`);
    if (name === defaultKeyspace)
      byName.fail(name, "cannot be here; give the rights for default beside `keyspaces`");
    const own = byName.object(name);
    const rights = keyRightsIn(own, source);
    own.end();
    return Object.keys(rights).length > 0 ? [name, rights] : own.fail("", noRight);
  });
  return Object.fromEntries(entries);
}

const prefixForm = `the beginning of a key: text of at most ${keyBytesMax} bytes without NUL`;

const isPrefix = (value: unknown): value is string =>
  typeof value === "string" &&
  value.isWellFormed() &&
  !value.includes("\0") &&
  Buffer.byteLength(value) <= keyBytesMax;

/** Whether a call with these needs may change something. */
export const mayChange = (needs: Need | readonly Need[]): boolean =>
  "kind" in needs ? isOfChange(needs) : needs.some(isOfChange);

const isOfChange = (need: Need): boolean =>
  "action" in need ? need.action === "write" : need.kind === "anyWrite" || need.kind === "admin";
