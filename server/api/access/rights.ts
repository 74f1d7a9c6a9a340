/**
 * Rights are key prefixes for each action. A request *needs* a right, and `allows` compares the two. There are no rules
 * that forbid, so the order of rights has no meaning.
 *
 *     right       allows
 *     watch P     to watch keys that begin with P
 *     read P      that, and to read them
 *     write P     that, and to change them
 *     monitor     to see metrics and members
 *     admin       everything
 *
 * The name of a lock or an election counts as a key.
 */

import { Buffer } from "node:buffer";
import { afterPrefix, compareKeys, type KeyRange } from "../../state/commands/key-range.ts";
import { keyBytesMax } from "../../state/commands/row.ts";
import type { Fields } from "../../store/format/json-fields.ts";
import { unreachable } from "../../raft/assert.ts";
import type { Rights } from "../../store/tokens.ts";

export type KeyAction = "watch" | "read" | "write";

export type Need =
  | { readonly kind: "key"; readonly action: KeyAction; readonly key: string }
  /** The whole range must have one granted prefix. So nothing is left out of an answer silently. */
  | { readonly kind: "range"; readonly action: KeyAction; readonly range: KeyRange }
  /** The right to write some key, whichever it is. Leases need it, because keys are attached later. */
  | { readonly kind: "anyWrite" | "monitor" | "admin" }
  /** Every valid token may do it. */
  | { readonly kind: "nothing" };

/** Maximum number of prefixes of one token. */
export const prefixesMax = 64;

export function allows(rights: Rights, need: Need): boolean {
  if (rights.admin === true) return true;
  switch (need.kind) {
    case "key":
      return isGranted(rights, need.action, (prefix) => need.key.startsWith(prefix));
    case "range":
      return isGranted(rights, need.action, (prefix) => isWithin(need.range, prefix));
    case "anyWrite":
      return (rights.write?.length ?? 0) > 0;
    case "monitor":
      return rights.monitor === true;
    case "admin":
      return false;
    case "nothing":
      return true;
    default:
      return unreachable(need);
  }
}

/** Whether a prefix that is granted for `action`, or for one that includes it, passes the test. */
function isGranted(
  { watch = [], read = [], write = [] }: Rights,
  action: KeyAction,
  test: (prefix: string) => boolean,
): boolean {
  if (write.some(test)) return true;
  if (action !== "write" && read.some(test)) return true;
  return action === "watch" && watch.some(test);
}

const isWithin = ({ start, end }: KeyRange, prefix: string): boolean =>
  compareKeys(start, prefix) >= 0 && compareKeys(end, afterPrefix(prefix)) <= 0;

/** Reads rights from the fields `watch`, `read`, `write`, `monitor` and `admin`. There must be at least one right. */
export function rightsIn(fields: Fields): Rights {
  const rights: { -readonly [Name in keyof Rights]: Rights[Name] } = {};
  let count = 0;
  for (const action of ["watch", "read", "write"] as const) {
    const prefixes = fields
      .list(action, prefixesMax)
      .map((prefix, at) =>
        isPrefix(prefix) ? prefix : fields.fail(`${action}[${at}]`, `is not ${prefixForm}`),
      );
    count += prefixes.length;
    if (prefixes.length > 0) rights[action] = prefixes;
  }
  if (count > prefixesMax) fields.fail("", `has ${count} prefixes; use at most ${prefixesMax}`);
  if (fields.boolean("monitor", false)) rights.monitor = true;
  if (fields.boolean("admin", false)) rights.admin = true;
  if (Object.keys(rights).length > 0) return rights;
  return fields.fail("", 'is empty; give a right, such as {"read": ["app/"]}');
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
