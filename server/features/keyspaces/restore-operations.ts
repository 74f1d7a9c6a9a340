/** The operations that restore one keyspace into a running cluster, and the command `keyspace restore`. */

import * as v from "valibot";
import { plainKind } from "../../api/operations/answer-kinds.ts";
import { anyBytesTypes } from "../../api/operations/byte-types.ts";
import { operation, ownCommand, type Declaration } from "../../api/operations/command.ts";
import { sendOperation } from "../../api/operations/sending.ts";
import { restoredShardJson, type RestoredShard } from "../../store/backup.ts";
import type { CommandStore } from "../../store/command-store.ts";
import { badRequest } from "../../store/failure.ts";
import {
  countField,
  documented,
  natural,
  nodeIdField,
  optionalField,
  withTraits,
  type ValuesOf,
} from "../../store/field.ts";
import { reply, type ReplyForms } from "../../store/format/reply-forms.ts";
import { defaultReplicas } from "./decisions.ts";
import { nameField, settingFields } from "./operations.ts";
import { nodesPhrase } from "./phrases.ts";

export const uploadPieceBytesMax = 1 << 20;
/** A node answers when it has copied all data. */
const restoreMsMax = 6 * 3_600_000;

const uploadField = v.message(
  v.pipe(v.string(), v.regex(/^[\w-]{1,64}$/)),
  "1 to 64 letters, digits, - and _",
);

const ofRestores = {
  path: { name: nameField },
  refusesKey: "this request takes no `Idempotency-Key`; remove it, because a repeat does no harm",
  isExclusive: true,
};

export const uploadBackup = operation({
  ...ofRestores,
  id: "uploadBackup",
  summary: "Stores a piece of the backup of a shard on this node, for a restore",
  route: "PUT /v1/keyspaces/{name}/backup",
  query: {
    upload: documented(uploadField, "A name that the client chooses for all pieces of one file."),
    offset: documented(natural, "The size of the earlier pieces."),
  },
  ownBody: { types: anyBytesTypes, isRequired: true },
  bodyBytesMax: uploadPieceBytesMax,
  answer: plainKind("The size of the upload so far.", v.object({ bytes: natural })),
  errors: { 409: "This node lacks earlier pieces of the upload." },
  run: ({ operations }, { upload, offset }, { body }) =>
    operations.uploadBackup({ upload, offset, bytes: body }),
});

const shardField = withTraits(countField(0, 63), { label: "N" });

const restoreKeyspace = operation({
  ...ofRestores,
  id: "restoreKeyspace",
  summary: "Fills a deleted, missing or lost keyspace from an upload or from a replica",
  route: "POST /v1/keyspaces/{name}/restore",
  body: {
    component: "RestoreKeyspace",
    fields: {
      shard: optionalField(shardField, "Default: 0."),
      upload: optionalField(uploadField, "The upload on this node that has the data."),
      fromNode: optionalField(nodeIdField, "The node whose replica has the data."),
      force: optionalField(v.boolean(), "Replace a shard that has lost most of its replicas."),
      dryRun: optionalField(v.boolean(), "Only check whether this node could restore it."),
      ...settingFields,
    },
  },
  answer: plainKind("The restored shard.", restoredShardJson),
  errors: { 409: "The keyspace must not be replaced, or the source has no data." },
  async run({ operations }, asked) {
    const { name, shard = 0, upload = null, fromNode = null, force, dryRun } = asked;
    const { replicas = defaultReplicas, maxBytes = null, zones = null } = asked;
    if ((upload === null) === (fromNode === null))
      return badRequest("a restore needs one source; send either `upload` or `fromNode`", "body");
    return operations.restoreKeyspace({
      ...{ name, shard, upload, fromNode, settings: { replicas, maxBytes, zones } },
      ...{ isForced: force === true, isDryRun: dryRun === true },
    });
  },
});

const commandFields = {
  name: nameField,
  shard: v.optional(shardField),
  fromNode: v.optional(nodeIdField),
  force: v.optional(v.boolean()),
};

export type RestoreValues = ValuesOf<typeof commandFields>;

export function sendRestore(
  store: Pick<CommandStore, "send">,
  values: RestoreValues & { readonly upload?: string; readonly dryRun?: boolean },
  signal?: AbortSignal,
) {
  const waitMs = values.dryRun === true ? 0 : restoreMsMax;
  return sendOperation(store, restoreKeyspace, values, { signal, waitMs });
}

export function restoredReply(answer: RestoredShard): ReplyForms {
  const { name, revision, replicas, wanted, voters } = answer;
  const waiting = wanted.filter((id) => !voters.includes(id));
  const parts = [`keyspace ${name} is restored as of entry ${revision}, on ${nodesPhrase(voters)}`];
  if (waiting.length > 0) parts.push(`it is being copied to ${nodesPhrase(waiting)}`);
  if (wanted.length < replicas)
    parts.push(
      `only ${wanted.length} of its ${replicas} replicas: add nodes, then run kv rebalance`,
    );
  return reply(parts.join("; "), answer);
}

const restoreCommand = ownCommand({
  name: "keyspace restore",
  help: "Fill a deleted, missing or lost keyspace from a backup or from a replica",
  example: "keyspace restore mail --from-node 2",
  fields: commandFields,
  words: ["name"],
  flags: {
    shard: "The shard to restore (default: 0)",
    fromNode: "Take the data from the replica on this node",
    force: "Replace a shard that has lost most of its replicas",
  },
  isWrite: true,
  async run(store, values, signal) {
    if (values.fromNode === undefined)
      return badRequest(
        "a restore needs a source; add --from-node ID, or in a shell --file BACKUP",
      );
    const sent = await sendRestore(store, values, signal);
    return sent.ok ? restoredReply(sent.answer) : sent;
  },
});

export const restoreDeclarations: readonly Declaration[] = [
  ...[uploadBackup, restoreKeyspace],
  restoreCommand,
];
