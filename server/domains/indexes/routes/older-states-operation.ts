/** `GET /v1/indexes/older-states`: the states of objects that the client has to migrate (`../store/older-states.ts`). */

import * as v from "valibot";
import { jsonBody } from "../../../api/http/pieces.ts";
import { operation } from "../../../api/operations/command.ts";
import { pageFields } from "../../../api/operations/listing-fields.ts";
import {
  readOptionsIn,
  recencyFields,
  recentKind,
  revisionField,
} from "../../../api/operations/read-fields.ts";
import { listingHeaders, rowSchema } from "../../../api/operations/row-listing.ts";
import { cursorIf } from "../../../api/query.ts";
import { badRequest } from "../../../store/failure.ts";
import { countField, documented, natural, optionalField } from "../../../store/field.ts";
import { rowJson } from "../../../store/format/json-row.ts";
import { indexPrefixField } from "./fields.ts";

const pageSchema = v.object({
  writes: optionalField(
    v.array(rowSchema),
    "The writes after `since`. Missing if the node has not kept them, and begins a scan.",
  ),
  revision: documented(natural, "The `since` of the next request."),
  rows: documented(v.array(rowSchema), "The stored states in this page of the scan."),
  scannedAt: optionalField(
    natural,
    "The rows may lack a state that was replaced up to this revision.",
  ),
  cursor: optionalField(v.string(), "The scan continues here."),
  trackedSinceMs: documented(
    v.number(),
    "With a new value, earlier responses may concern other data.",
  ),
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
    since: documented(revisionField, "The `revision` of the response before, or 0."),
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
    const { writes, revision, rows, scannedAt, next, trackedSinceMs } = page;
    const states = { writes: writes?.map(rowJson), revision, rows: rows.map(rowJson) };
    const body = jsonBody({ ...states, scannedAt, ...cursorIf(next), trackedSinceMs });
    return { status: 200, headers: listingHeaders(page, options), body };
  },
});
