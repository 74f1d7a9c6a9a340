/** Parses the arguments of `member`, `transfer` and `compact`. */

import type { MemberChange } from "../../server/store/cluster.ts";
import { parseMemberId, parseMemberText } from "../../server/store/format/member-text.ts";
import type { NodeId } from "../../server/raft/entry.ts";
import { actionForms } from "./usage.ts";

/** An invalid word at `position` (from 0, without the command), with the error and the correction. */
export interface WrongWord {
  readonly ok: false;
  readonly position: number;
  readonly detail: string;
  readonly advice: string;
}

/** `change` is null if the members are only listed. `count`: the number of words that were read. */
export type MemberWords =
  | { readonly ok: true; readonly change: MemberChange | null; readonly count: number }
  | WrongWord;

const memberForm = "ID=RAFT/HTTP, such as 4=10.0.0.4:63001/10.0.0.4:8001";

/** Reads the words from the beginning. The caller reports words after the first `count`. */
export function readMemberWords(words: readonly string[]): MemberWords {
  const [action = "list", what = ""] = words;
  switch (action) {
    case "list":
      return { ok: true, change: null, count: 1 };
    case "add":
    case "replace":
    case "update": {
      const place = parseMemberText(what);
      if (!place) return wrong(1, `member ${action} needs ${memberForm}`);
      return { ok: true, change: { kind: action, ...place }, count: 2 };
    }
    case "promote":
    case "remove": {
      const id = parseMemberId(what);
      if (id === null) return wrong(1, `member ${action} needs the id of a node, such as 3`);
      return { ok: true, change: { kind: action, id }, count: 2 };
    }
    default:
      return wrong(0, `member has no action "${action}"`);
  }
}

export function readTransferWords(
  words: readonly string[],
): { readonly ok: true; readonly to: NodeId } | WrongWord {
  const to = parseMemberId(words[0] ?? "");
  if (to !== null) return { ok: true, to };
  return {
    ...wrong(0, "transfer needs the id of the new leader"),
    advice: "for example: transfer 2",
  };
}

/** `revision` is undefined if no word follows: the node then compacts everything it has applied. */
export function readCompactWords(
  words: readonly string[],
): { readonly ok: true; readonly revision: number | undefined } | WrongWord {
  const [word] = words;
  if (word === undefined) return { ok: true, revision: undefined };
  const revision = readRevision(word);
  if (revision !== null) return { ok: true, revision };
  return {
    ...wrong(0, "the revision is not a number from 1"),
    advice: "for example: compact 1200",
  };
}

/** Returns null if the word is not a number from 1. */
export function readRevision(word: string): number | null {
  const revision = /^[1-9]\d{0,15}$/.test(word) ? Number(word) : NaN;
  return Number.isSafeInteger(revision) ? revision : null;
}

const wrong = (position: number, detail: string): WrongWord => ({
  ok: false,
  position,
  detail,
  advice: `the actions are: ${actionForms("member")}`,
});
