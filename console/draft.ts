/** The unsaved changes of this tab. A draft outlives its view, and is kept whole or dropped whole. */

import type { JsonEntry } from "../client/values/entry.ts";
import { chosenKeyspace } from "./keyspace-choice.ts";

export interface Draft {
  readonly key: string;
  readonly text: string;
  /** Replaces `text` as the value. */
  readonly file: { readonly name: string; readonly bytes: Uint8Array } | null;
  /** As typed: a duration, `never`, or nothing. */
  readonly ttl: string;
  readonly contentType: string;
  /** The entry that the user began to edit. Null if the key did not exist. */
  readonly base: JsonEntry | null;
  /** The entry that the last save has found in place of `base`. */
  readonly conflict: { readonly theirs: JsonEntry | null } | null;
}

const drafts = new Map<string, Draft>();

/** The place of a draft in the chosen keyspace. `key` is null for the view "New key". */
export const draftPlace = (key: string | null): string => JSON.stringify([chosenKeyspace(), key]);

export const draftAt = (place: string): Draft | undefined => drafts.get(place);

export const keepDraft = (place: string, draft: Draft): void => void drafts.set(place, draft);

export const dropDraft = (place: string): void => void drafts.delete(place);

export const hasDrafts = (): boolean => drafts.size > 0;

/** The entry that a save replaces. */
export const replacedBy = ({ base, conflict }: Draft): JsonEntry | null =>
  conflict === null ? base : conflict.theirs;

const expires = (entry: JsonEntry | null): boolean => (entry?.ttlMs ?? entry?.lease) !== undefined;

/** The other write has ended the deadline or lease of the key, so the node cannot keep it. The user has to choose one. */
export const needsDeadline = (draft: Draft): boolean =>
  expires(draft.base) && !expires(replacedBy(draft));

/** The `ttl` of the write. */
export function ttlOf(draft: Draft): string | undefined {
  const typed = draft.ttl.trim();
  if (typed !== "") return typed === "never" ? undefined : typed;
  return draft.base !== null && replacedBy(draft) !== null ? "keep" : undefined;
}
