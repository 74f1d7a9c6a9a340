/** `GET /v1/indexes/older-states`: the states of objects that the client has to migrate (`../store/older-states.ts`). */

import * as v from "valibot";
import { operation } from "../../../api/operations/command.ts";
import { pageFields } from "../../../api/operations/listing-fields.ts";
import {
  readOptionsIn,
  recencyFields,
  recentAnswer,
  recentKind,
  revisionField,
} from "../../../api/operations/read-fields.ts";
import { rowSchema } from "../../../api/operations/row-listing.ts";
import { cursorIf } from "../../../api/query.ts";
import { badRequest } from "../../../store/failure.ts";
import { countField, documented, natural, optionalField } from "../../../store/field.ts";
import { rowJson } from "../../../store/format/json-row.ts";
import { indexPrefixField } from "./fields.ts";

const pageSchema = v.object({
  rows: v.array(rowSchema),
  revision: documented(natural, "The `since` of the next listing, if this page is the first."),
  scannedAt: optionalField(
    natural,
    "The node has scanned the stored states, so the rows may lack a state that was replaced up to this revision.",
  ),
  cursor: optionalField(v.string(), "The scan continues here."),
});

export const listOlderStates = operation({
  id: "olderStates",
  summary: "Lists objects below a version",
  description:
    "The client uses it to check that an index has the migrated states. `min_revision` selects the shard.",
  route: "GET /v1/indexes/older-states",
  query: {
    prefix: documented(indexPrefixField, "The name of the kind, and a slash."),
    version: documented(
      countField(2, Number.MAX_SAFE_INTEGER, "a whole number from 2 on"),
      "Only states of a lower version.",
    ),
    since: documented(revisionField, "Only states that were written after this revision."),
    cursor: pageFields.cursor,
    ...recencyFields,
  },
  answer: recentKind("The states.", pageSchema),
  isData: true,
  shardBy: ({ prefix, min_revision: revision }) =>
    revision === undefined ? { selection: { prefix } } : { revision },
  async run({ indexes }, asked) {
    const { prefix, version, since, cursor } = asked;
    if (!prefix.endsWith("/"))
      return badRequest("`prefix` must end with a slash, as in order/", "prefix");
    if (cursor?.startsWith(prefix) === false)
      return badRequest("the `cursor` belongs to another `prefix`", "cursor");
    const options = readOptionsIn(asked);
    const page = await indexes.olderStates({ prefix, version, since, cursor }, options);
    if (!page.ok) return page;
    const { rows, revision, scannedAt, next } = page;
    const body = { rows: rows.map(rowJson), revision, scannedAt, ...cursorIf(next) };
    return recentAnswer(body, page, options);
  },
});
