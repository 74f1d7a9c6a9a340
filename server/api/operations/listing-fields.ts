/** The parameters that select a page of a listing. */

import { Buffer } from "node:buffer";
import * as v from "valibot";
import { defaultLimits } from "../../limits.ts";
import { badRequest, type Result } from "../../store/failure.ts";
import {
  documented,
  frozenList,
  natural,
  optionalField,
  refusedIf,
  withTraits,
} from "../../store/field.ts";
import { textIfUtf8 } from "../../store/format/json-row.ts";
import type { ListedPart } from "../../store/options.ts";
import { cursorAfter } from "../query.ts";
import { lengthField } from "./common-fields.ts";
import type { RequestHead } from "../http/answer.ts";

const { listRowsMax, listRowsDefault } = defaultLimits;

export const limitField = withTraits(lengthField(listRowsMax), { label: "COUNT" });

/** The last key, prefix or name of the page before. Empty if the cursor is invalid. */
export function lastOfCursor(cursor: string): string {
  const last = textIfUtf8(Buffer.from(cursor, "base64url")) ?? "";
  return cursorAfter(last) === cursor ? last : "";
}

/** The value is the text after which the listing continues. */
const cursorField = withTraits(
  v.pipe(
    v.string(),
    v.transform(lastOfCursor),
    refusedIf(
      (last) => last === "",
      (field) => badRequest("the `cursor` is invalid; use the `cursor` of the page before", field),
    ),
  ),
  { toWire: cursorAfter },
);

export const pageFields = {
  limit: documented(v.optional(limitField, listRowsDefault), "Maximum length of the list."),
  cursor: optionalField(cursorField, "The `cursor` of the page before: continues after it."),
};

/** An answer has one of these fields. */
export const revisedFields = {
  revision: v.optional(natural),
  revisions: optionalField(
    frozenList(natural),
    "In place of `revision`, if the answer is merged from all shards: the revision of each.",
  ),
};

/** A page of the names with a prefix. */
export const namePageFields = {
  prefix: optionalField(v.string(), "Only names that begin with this text."),
  ...pageFields,
};

/** Checks that the cursor belongs to the prefix. */
export function listedPartOf(page: {
  readonly prefix?: string | undefined;
  readonly cursor: string | undefined;
  readonly limit: number;
}): Result<ListedPart> {
  const { prefix = "", cursor: after = null, limit } = page;
  if (after === null || after.startsWith(prefix)) return { ok: true, prefix, after, limit };
  return badRequest(
    "the `cursor` belongs to another `prefix`; use both from one listing",
    "cursor",
  );
}

/** Tells a shard how many bytes its page may have. Only nodes send it. */
export const pageBytesHeader = "x-kv-page-bytes";

export function pageBytesIn({ headers }: RequestHead): number | undefined {
  const bytes = Number(headers.get(pageBytesHeader));
  return bytes > 0 ? bytes : undefined;
}
