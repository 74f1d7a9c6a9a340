/** The unsaved changes of this tab. A draft outlives its view, and is kept whole or dropped whole. */

import type { JsonEntry } from "../client/values/entry.ts";
import { chosenKeyspace } from "./keyspace-choice.ts";
import { formsOf } from "./value.ts";

export interface Draft {
  readonly key: string;
  readonly text: string;
  /** Replaces `text` as the value. */
  readonly file: { readonly name: string; readonly bytes: Uint8Array } | null;
  /** As typed: a duration, `never`, or nothing. */
  readonly ttl: string;
  /** As typed. Null until the user changes the field. */
  readonly contentType: string | null;
  /** The entry that the user began to edit. Null if the key did not exist. */
  readonly base: JsonEntry | null;
  /** The entry that the last save has found in place of `base`. */
  readonly conflict: { readonly theirs: JsonEntry | null } | null;
}

const drafts = new Map<string, Draft>();

/** The place of a draft in the chosen keyspace. `key` is null for the view "New key" of `folder`. */
export const draftPlace = (key: string | null, folder = ""): string =>
  JSON.stringify([chosenKeyspace(), key, folder]);

export const draftAt = (place: string): Draft | undefined => drafts.get(place);

export const keepDraft = (place: string, draft: Draft): void => void drafts.set(place, draft);

export const dropDraft = (place: string): void => void drafts.delete(place);

export const hasDrafts = (): boolean => drafts.size > 0;

/** The entry that a save replaces. */
export const replacedBy = ({ base, conflict }: Draft): JsonEntry | null =>
  conflict === null ? base : conflict.theirs;

/** The content type that the form shows and writes. Unless the user types one, a key keeps its type, and new JSON gets one. */
export function contentTypeOf(draft: Draft): string {
  if (draft.contentType !== null) return draft.contentType;
  const stored = replacedBy(draft) ?? draft.base;
  if (stored !== null) return stored.contentType ?? "";
  return draft.file === null && formsOf(draft.text)[0] === "JSON" ? "application/json" : "";
}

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
