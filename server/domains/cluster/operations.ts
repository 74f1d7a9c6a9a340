/** The operation of the cluster: the transfer of leadership, compaction and backups, and the list of all its declarations. */

import * as v from "valibot";
import { booleanField } from "../../api/operations/common-fields.ts";
import { shardOfRevision } from "../../../client/wire/shard-key.ts";
import { problemAnswer } from "../../api/http/problem.ts";
import { plainKind } from "../../api/operations/answer-kinds.ts";
import { answerBytesTypes } from "../../api/operations/byte-types.ts";
import { sendOperation } from "../../api/operations/sending.ts";
import type { CommandStore } from "../../store/command-store.ts";
import { shardByShard } from "../../store/shard-by-shard.ts";
import { operation, ownCommand, type Declaration } from "../../api/operations/command.ts";
import { keyspaceNameForm } from "../../state/catalog/catalog.ts";
import { compactedJson } from "../../store/cluster.ts";
import { invalidValue } from "../../store/failure.ts";
import {
  namedObject,
  needsWord,
  nodeIdField,
  optionalField,
  withTraits,
} from "../../store/field.ts";
import { queryOf } from "../../store/format/key-path.ts";
import { reply } from "../../store/format/reply-forms.ts";
import { renderLine } from "../../store/format/terminal-text.ts";
import { shortBody, writeRevisionField } from "./fields.ts";
import { memberDeclarations } from "./member-operations.ts";
import { statusDeclarations } from "./status-operations.ts";
import { traceDeclarations } from "./trace-operations.ts";

const repeatable = {
  refusesKey:
    "this request takes no `Idempotency-Key`; remove it, because a repeated request has no further effect",
  errors: { 400: "A field is wrong, or there is an `Idempotency-Key`, which has no effect here." },
};

const newLeader = withTraits(nodeIdField, { badWord: needsWord("the id of the new leader") });

const transfer = operation({
  ...repeatable,
  id: "transfer",
  summary: "Transfers leadership, and answers when the node is the leader",
  route: "POST /v1/transfer",
  body: shortBody("Transfer", { to: newLeader }),
  isExclusive: true,
  answer: plainKind(
    "The node is the leader.",
    namedObject("Transferred", {
      leader: nodeIdField,
      warning: optionalField(
        v.string(),
        "The node is sick or full, so it does not stay the leader.",
      ),
    }),
  ),
  run: ({ store }, { to }) => store.transferLeadership(to),
  command: {
    name: "transfer",
    words: ["to"],
    reply: ({ leader, warning }) =>
      reply(
        `node ${leader} leads`,
        { leader, ...(warning && { warning }) },
        { remark: warning === undefined ? null : renderLine(`warning: ${warning}`) },
      ),
  },
});

const lastRevision = withTraits(writeRevisionField, {
  badWord: ({ example }) => ["the revision is not a number from 1", `for example: ${example}`],
});

const compact = operation({
  ...repeatable,
  id: "compact",
  summary: "Deletes the log and the change history of this node, as far as they are not needed",
  route: "POST /v1/compact",
  rightKind: "admin",
  scope: "keyspace",
  shardBy: () => "all",
  body: { ...shortBody("Compact", { revision: v.optional(lastRevision) }), isOptional: true },
  answer: plainKind("The revisions and entries that the node has kept.", compactedJson),
  run: ({ store }, { revision }) => store.compact(revision),
});

const compactCommand = ownCommand({
  name: "compact",
  fields: { revision: v.optional(lastRevision) },
  words: ["revision"],
  isWrite: true,
  async run(store, values, signal) {
    const only = values.revision && shardOfRevision(values.revision);
    const send = (part: CommandStore) => sendOperation(part, compact, values, { signal });
    const sent = await shardByShard(store, send, { only });
    if (!sent.ok) return sent;
    const all = sent.parts.map(({ answer }) => answer);
    const lines = all.map((kept, shard) => {
      const log = `node ${kept.nodeId}${all.length > 1 ? `, shard ${shard}` : ""}: the log begins at ${kept.firstLogIndex}`;
      return `${log}, watches can start after revision ${kept.oldestRevision}`;
    });
    return reply(lines.join("\n"), all.length > 1 ? { shards: all } : sent.parts[0].answer);
  },
});

const sqliteType = "application/vnd.sqlite3";
const tarType = "application/x-tar";

const backup = operation({
  id: "backup",
  summary: "Makes a backup: an SQLite file, or with keyspaces a tar file of one for each shard",
  route: "GET /v1/backup",
  scope: "shard",
  query: {
    keyspace: optionalField(v.string(), "Only these keyspaces, such as `default,mail`."),
    level: optionalField(
      v.string(),
      "`local`: a standby backs up the data that it has, without its source. A member ignores it.",
    ),
    displace_history: optionalField(
      booleanField,
      "Use all free space. The node then deletes history for room, and may reject writes.",
    ),
  },
  ignoresParameters: "unrelated",
  mayStream: true,
  // A HEAD would have to make the whole backup.
  lacksHead: true,
  ownAnswers: {
    200: {
      description: "The backup.",
      types: { ...answerBytesTypes(sqliteType), ...answerBytesTypes(tarType) },
    },
  },
  async handle({ port, target, keyspace }) {
    const query = new URLSearchParams(queryOf(target));
    const given = query.getAll("keyspace");
    const names = keyspace ? [keyspace.name] : given.flatMap((text) => text.split(","));
    const wrong = names.find((name) => !keyspaceNameForm.test(name));
    if (wrong !== undefined)
      return problemAnswer(invalidValue("keyspace", wrong, "names such as default,mail"));
    const displaces = query.get("displace_history") ?? "false";
    if (displaces !== "true" && displaces !== "false")
      return problemAnswer(invalidValue("displace_history", displaces, "true or false"));
    const made = await port.operations.backup(names, {
      isLocal: query.get("level") === "local",
      displacesHistory: displaces === "true",
    });
    if (!made.ok) return problemAnswer(made);
    const headers = {
      "Content-Type": made.isTar ? tarType : sqliteType,
      "Content-Length": String(made.bytes),
      "Cache-Control": "no-store",
    };
    return new Response(made.body, { headers });
  },
});

export const clusterDeclarations: readonly Declaration[] = [
  ...statusDeclarations,
  ...memberDeclarations,
  {
    family: "transfer",
    help: "Transfer the leadership to a node",
    example: "transfer 2",
    subject: "cluster",
    checkWith: "status",
  },
  {
    family: "compact",
    help: "Discard the history of this node up to a revision",
    example: "compact 1200",
    inShell: {
      help: "Discard the history up to a revision, on every node of --endpoints",
      example: "kv compact 1200 --endpoints 127.0.0.1:8001,127.0.0.1:8002",
    },
    subject: "cluster",
    isOfKeyspace: true,
    checkWith: "status",
  },
  transfer,
  compact,
  compactCommand,
  backup,
  ...traceDeclarations,
];
