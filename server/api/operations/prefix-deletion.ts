/** The common parts of the routes that delete all names with a prefix, in several requests, and of their commands. */

import * as v from "valibot";
import type { CommandStore } from "../../store/command-store.ts";
import { badRequest, notApplied, partlyApplied, type Failure } from "../../store/failure.ts";
import type { Result } from "../../store/failure.ts";
import { documented, namedObject, natural, optionalField } from "../../store/field.ts";
import { refusedIf, withTraits, type ValueOf } from "../../store/field.ts";
import { counted } from "../../store/format/counted.ts";
import { reply } from "../../store/format/reply-forms.ts";
import { shardByShard } from "../../store/shard-by-shard.ts";
import type { Store } from "../../store/store.ts";
import { writtenKind } from "./answer-kinds.ts";
import { isKeyText } from "./common-fields.ts";

/** No value stands for all names, because an empty prefix is usually a variable that is not set. */
export const deletedPrefix = withTraits(
  v.pipe(
    v.string(),
    refusedIf(
      (prefix) => !isKeyText(prefix),
      (field) => badRequest(`\`${field}\` is empty, too long, or has a NUL; set it`, field),
    ),
    refusedIf(
      (prefix) => /[\p{L}\p{M}\p{N}]$/u.test(prefix),
      (field) =>
        badRequest(
          `\`${field}\` ends with a letter or digit, and t/acme would delete t/acme2 too; end it with a separator such as /, or delete each listed name`,
          field,
        ),
    ),
  ),
  { label: "PREFIX" },
);

const deletedPart = namedObject("DeletedNames", {
  deleted: documented(natural, "The number of names that this request has deleted."),
  cursor: optionalField(v.string(), "The deletion is complete only if this field is missing."),
});

export type DeletedPart = ValueOf<typeof deletedPart>;

export const prefixDeletion = {
  description:
    "Repeat the request with the `cursor` of its response, until a response has none. With shards, a prefix without a whole shard key needs that on each shard.",
  query: {
    prefix: documented(
      deletedPrefix,
      "The beginning of the names. It must end with a separator, such as `/`.",
    ),
    cursor: optionalField(v.string(), "From the last response."),
  },
  answer: writtenKind("A part is deleted.", deletedPart),
  shardBy: ({ prefix }: { readonly prefix: string }) => ({ selection: { prefix } }),
};

export const foreignCursor: Failure = notApplied(
  badRequest("the `cursor` is invalid; use the `cursor` of the last response", "cursor"),
);

/** Null if the token may write all names with the prefix. So a token for a part of them deletes nothing. */
export async function rightProblem(store: Store, prefix: string): Promise<Failure | null> {
  // The operation never runs. The gate checks it before the shard does, which may not have this key.
  const otherwise = [{ op: "delete", key: prefix }] as const;
  const done = await store.transact({ op: "transaction", conditions: [], then: [], otherwise });
  return done.ok || done.code === "cross_shard" ? null : notApplied(done);
}

type SendPart = (
  store: CommandStore,
  cursor: string | undefined,
) => Promise<Result<{ readonly answer: DeletedPart }>>;

/** Runs a command that sends all parts to all shards. */
export async function deleteAllParts(store: CommandStore, noun: string, send: SendPart) {
  let deleted = 0;
  const onShard = async (shard: CommandStore): Promise<Result<object>> => {
    for (let cursor: string | undefined; ;) {
      const done = await send(shard, cursor);
      if (!done.ok)
        return cursor === undefined ? done : partlyApplied(done, "the command can be repeated");
      deleted += done.answer.deleted;
      if ((cursor = done.answer.cursor) === undefined) return { ok: true };
    }
  };
  const done = await shardByShard(store, onShard, { isWrite: true });
  return done.ok ? reply(`deleted ${counted(deleted, noun, `${noun}s`)}`, { deleted }) : done;
}
