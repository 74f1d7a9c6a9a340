/** `GET /v1/history?key=KEY` and `history KEY`: the versions of one key that the history has. */

import * as v from "valibot";
import { operation } from "../../api/operations/command.ts";
import { keyWord } from "../../api/operations/common-fields.ts";
import { limitField } from "../../api/operations/listing-fields.ts";
import {
  readOptionsIn,
  recencyFields,
  recencyFlags,
  recentAnswer,
  recentKind,
  revisionField,
} from "../../api/operations/read-fields.ts";
import { sendOperation } from "../../api/operations/sending.ts";
import { byKey } from "../../api/operations/shard-concern.ts";
import { defaultLimits } from "../../limits.ts";
import type { KeyVersion } from "../../state/port/changes.ts";
import {
  documented,
  namedObject,
  natural,
  optionalField,
  type ValueOf,
} from "../../store/field.ts";
import { counted } from "../../store/format/counted.ts";
import { rowJson, valueOfJson } from "../../store/format/json-row.ts";
import { reply, type ReplyForms } from "../../store/format/reply-forms.ts";
import { renderKey, renderListedValue } from "../../store/format/terminal-text.ts";
import { beyondHistory, definedIn, keyParameter } from "./fields.ts";
import { keyCommand } from "./words.ts";
import { rowSchema } from "../../api/operations/row-listing.ts";

const versionSchema = namedObject("Version", {
  type: documented(v.picklist(["put", "delete", "expire"]), "Only a `put` has a value."),
  ...rowSchema.entries,
});

const historySchema = namedObject("History", {
  versions: v.array(versionSchema),
  more: documented(
    v.boolean(),
    "There are older versions. To continue, ask for the `revision` before that of the last version.",
  ),
  oldestRevision: documented(natural, "The node has every change after this revision."),
  revision: natural,
});

const historyQuery = {
  key: keyParameter("The key."),
  revision: optionalField(revisionField, "Begins with the version at this revision."),
  limit: optionalField(
    limitField,
    `Maximum number of versions. Default: ${defaultLimits.listRowsDefault}.`,
  ),
  ...recencyFields,
};

export const keyHistory = operation({
  id: "history",
  summary: "Lists the versions of a key, the newest first",
  description:
    "The list ends with the version that the key had at `oldestRevision`, if it existed.",
  route: "GET /v1/history",
  query: historyQuery,
  answer: recentKind("The versions. There are none if the history has no such key.", historySchema),
  errors: beyondHistory,
  readsHistory: true,
  isData: true,
  shardBy: byKey,
  async run({ store }, { key, limit, ...values }) {
    const options = { ...readOptionsIn(values), ...definedIn({ limit }) };
    const answer = await store.history(key, options);
    if (!answer.ok) return answer;
    const { more, oldestRevision, revision } = answer;
    const versions = answer.versions.map((version) => versionJson(key, version));
    return recentAnswer({ versions, more, oldestRevision, revision }, answer, options);
  },
});

const versionJson = (key: string, { type, revision, row }: KeyVersion): object =>
  row === null ? { type, key, revision } : { type, ...rowJson(row) };

export const historyCommand = keyCommand({
  name: "history",
  help: "Show the versions of a key, the newest first",
  example: "history greeting --limit 10",
  fields: { ...historyQuery, key: keyWord },
  words: ["key"],
  flags: {
    revision: "Begin with the version at this revision",
    limit: "Maximum number of versions",
    ...recencyFlags,
  },
  isWrite: false,
  async run(store, values, signal) {
    const sent = await sendOperation(store, keyHistory, values, { signal });
    return sent.ok ? historyReply(sent.answer) : sent;
  },
});

/** The lines are those of `watch`. */
function historyReply(answer: ValueOf<typeof historySchema>): ReplyForms {
  const { versions, more, oldestRevision } = answer;
  const valueIn = (version: ValueOf<typeof versionSchema>): string[] =>
    version.type === "put" ? [renderListedValue(valueOfJson(version))] : [];
  const lines = versions.map((each) =>
    [`${each.revision} ${each.type} ${renderKey(each.key)}`, ...valueIn(each)].join(" = "),
  );
  const last = versions.at(-1);
  const end =
    more && last !== undefined
      ? `continue with --revision ${last.revision - 1}`
      : `the history begins at revision ${oldestRevision}`;
  return reply(lines.join("\n") || null, answer, {
    table: () => ({
      header: ["revision", "change", "value"],
      rows: versions.map((each) => [String(each.revision), each.type, ...valueIn(each)]),
    }),
    remark: `(${counted(versions.length, "version", "versions")}; ${end})`,
    isNo: last === undefined,
  });
}
