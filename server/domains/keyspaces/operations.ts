/** `/v1/keyspaces` and `keyspace`. The data of a keyspace is below `/keyspaces/NAME`, with the operations of other features. */

import * as v from "valibot";
import { plainKind, type AnswerKind } from "../../api/operations/answer-kinds.ts";
import { operation, ownCommand, type Declaration } from "../../api/operations/command.ts";
import { booleanField } from "../../api/operations/common-fields.ts";
import { sendOperation } from "../../api/operations/sending.ts";
import { zoneNamed } from "../../protocol/peer-identity.ts";
import { shardDepthMax, shardsMax } from "../../state/catalog/catalog.ts";
import { badRequest } from "../../store/failure.ts";
import { countField, optionalField, parsedBy, withTraits } from "../../store/field.ts";
import { parseBytes } from "../../store/format/byte-size.ts";
import {
  keyspaceDetailsJson,
  keyspaceHealthJson,
  keyspaceJson,
  keyspaceListJson,
  type KeyspaceInfo,
} from "../../store/keyspaces.ts";
import { quotaBytesMin } from "./placement/decisions.ts";
import { detailsReply, keyspaceReply, keyspacesReply } from "./keyspace-text.ts";
import { changingCatalog, moveDeclarations } from "./move-operations.ts";
import { nameField } from "./name-field.ts";
import { movesContinue, untilMoved, type MoveWatch } from "./progress.ts";
import { repairDeclarations } from "./repair-operations.ts";
import { crowdedShardKey } from "./health/skew.ts";

// ------------------------------------------------------------------ fields

const quotaField = withTraits(
  parsedBy(
    v.union([v.string(), v.number()]),
    (given) => {
      const bytes = typeof given === "number" ? given : (parseBytes(given) ?? 0);
      return Number.isSafeInteger(bytes) && bytes >= quotaBytesMin ? bytes : null;
    },
    "a size of at least 1MB, such as 500MB or 10GB",
  ),
  { jsonSchema: { oneOf: [{ type: "integer" }, { type: "string", examples: ["10GB"] }] } },
);

const zonesMax = 64;

const zonesField = withTraits(
  parsedBy(
    v.array(v.string()),
    (names) => {
      const zones = names.map(zoneNamed);
      const isValid =
        zones.length > 0 && zones.length <= zonesMax && zones.every((zone) => zone !== null);
      return isValid ? [...new Set(zones)].sort() : null;
    },
    "a list of zones, such as a and b",
  ),
  { jsonSchema: { type: "array", items: { type: "string" }, minItems: 1, maxItems: zonesMax } },
);

export const settingFields = {
  replicas: withTraits(
    optionalField(v.picklist([1, 3, 5], "1, 3 or 5"), "The number of copies. Default: 3."),
    { label: "N", fromText: Number },
  ),
  maxBytes: withTraits(optionalField(v.nullable(quotaField), "The quota. Null for none."), {
    label: "SIZE",
    fromText: (text) => (text === "none" ? null : text),
    wordForm: "a size of at least 1MB, such as 500MB or 10GB, or none",
  }),
  zones: withTraits(optionalField(v.nullable(zonesField), "Null for all zones."), {
    label: "A,B",
    fromText: (text) => text.split(","),
    wordForm: "zones with commas between them, such as a,b",
  }),
};

export const shardFields = {
  shards: withTraits(optionalField(countField(1, shardsMax), "The number of shards. Default: 1."), {
    label: "N",
  }),
  shardDepth: withTraits(
    optionalField(
      countField(1, shardDepthMax),
      "With several shards: the number of segments in a shard key. Default: 2.",
    ),
    { label: "N" },
  ),
};

export const shardFlags = {
  shards: "Spread the keys over N Raft groups, about one per node (default of create: 1)",
  shardDepth: "Keys whose first N segments are equal are on one shard (default: 2)",
};

export const depthWithoutShards = "a shard depth needs several shards";

const settingFlags = {
  replicas: "The number of copies: 1, 3 (default) or 5",
  maxBytes: "Reject writes above this size, such as 10GB (default: none)",
  zones: "Put replicas only into these zones",
};

/** The status is 202 if the nodes are not done yet. */
function outcomeOf(description: string, status: number, unfinished: KeyspaceInfo["state"]) {
  const [done, accepted] = [status, 202].map((each) => plainKind(description, keyspaceJson, each));
  const answer = {
    ...done,
    make: (result: KeyspaceInfo) => (result.state === unfinished ? accepted : done)?.make(result),
  } as AnswerKind<typeof keyspaceJson>;
  const types = { "application/json": keyspaceJson };
  return { answer, ownAnswers: { 202: { description: `It is still ${unfinished}.`, types } } };
}

const notFound = { 404: "There is no such keyspace." };

// ------------------------------------------------------------------ operations

const createKeyspace = operation({
  ...changingCatalog,
  ...outcomeOf("The keyspace serves.", 201, "forming"),
  id: "createKeyspace",
  summary: "Creates a keyspace, and answers when each shard has a leader",
  route: "POST /v1/keyspaces",
  body: {
    component: "NewKeyspace",
    fields: { name: nameField, ...settingFields, ...shardFields },
  },
  errors: {
    409: "The name is in use, too few nodes can have a replica, or a member is down when the first keyspace is created.",
  },
  run: async ({ keyspaces }, { name, shards = 1, ...settings }) =>
    shards > 1 || settings.shardDepth === undefined
      ? keyspaces.create(name, { ...settings, shards })
      : badRequest(`${depthWithoutShards}; set \`shards\` to 2 or more`, "shardDepth"),
  command: {
    name: "keyspace create",
    help: "Create a keyspace",
    words: ["name"],
    flags: {
      ...settingFlags,
      ...shardFlags,
    },
    check: ({ shards = 1, shardDepth }) =>
      shards > 1 || shardDepth === undefined
        ? null
        : { at: "shardDepth", problem: [depthWithoutShards, "add --shards N, with N from 2"] },
    reply: keyspaceReply,
  },
});

export const listKeyspaces = operation({
  id: "keyspaces",
  summary: "Lists the keyspaces that the token has rights for, without `default`",
  route: "GET /v1/keyspaces",
  query: {
    details: optionalField(
      booleanField,
      "Adds replicas, nodes, moves and findings, as this node sees them. Needs the right `monitor`.",
    ),
  },
  answer: plainKind("The keyspaces.", keyspaceListJson),
  run: ({ keyspaces }, { details }) => (details ? keyspaces.overview() : keyspaces.list()),
  command: {
    name: "keyspace list",
    help: "List the keyspaces",
    reply: ({ keyspaces }) => keyspacesReply(keyspaces),
  },
});

const showKeyspace = operation({
  id: "keyspace",
  summary: "Shows a keyspace with the role, lag and size of each replica",
  route: "GET /v1/keyspaces/{name}",
  path: { name: nameField },
  answer: plainKind("The keyspace.", keyspaceDetailsJson),
  errors: notFound,
  run: ({ keyspaces }, { name }) => keyspaces.show(name),
});

const showCommand = ownCommand({
  name: "keyspace show",
  help: "Show the replicas of a keyspace",
  example: "keyspace show mail",
  fields: { name: nameField },
  words: ["name"],
  isWrite: false,
  async run(store, values, signal) {
    const sent = await sendOperation(store, showKeyspace, values, { signal });
    if (!sent.ok) return sent;
    return detailsReply(sent.answer, await crowdedShardKey(store, sent.answer, signal));
  },
});

const setKeyspace = operation({
  ...changingCatalog,
  id: "setKeyspace",
  summary: "Changes the quota, the number of replicas or the zones of a keyspace",
  route: "PATCH /v1/keyspaces/{name}",
  path: { name: nameField },
  body: { component: "KeyspaceSettings", fields: settingFields },
  answer: plainKind("The keyspace. Its replicas may still be moving.", keyspaceJson),
  errors: { ...notFound, 409: "Too few nodes can have a replica." },
  run: async ({ keyspaces }, { name, ...settings }) =>
    Object.values(settings).some((value) => value !== undefined)
      ? keyspaces.set(name, settings)
      : badRequest("the body has no setting; send replicas, maxBytes or zones", "body"),
});

const setCommand = ownCommand({
  name: "keyspace set",
  help: "Change the quota, the number of replicas or the zones",
  example: "keyspace set mail --replicas 5",
  fields: { name: nameField, ...settingFields, allZones: v.optional(booleanField) },
  words: ["name"],
  flags: { ...settingFlags, allZones: "Allow all zones again" },
  check({ replicas, maxBytes, zones, allZones }) {
    if (allZones && zones !== undefined)
      return { at: "zones", problem: ["--zones cannot be combined with --all-zones", "use one"] };
    if ([replicas, maxBytes, zones, allZones].some((value) => value !== undefined)) return null;
    const advice = "give --replicas, --max-bytes, --zones or --all-zones";
    return { problem: ["keyspace set needs a setting", advice] };
  },
  isWrite: true,
  hasProgress: true,
  ifInterrupted: movesContinue,
  async run(store, { allZones, ...asked }, signal, tell) {
    const zones = allZones ? null : asked.zones;
    const sent = await sendOperation(store, setKeyspace, { ...asked, zones }, { signal });
    if (!sent.ok) return sent;
    const isOfPlaces = asked.replicas !== undefined || zones !== undefined;
    if (sent.answer.state !== "moving" || !isOfPlaces) return keyspaceReply(sent.answer);
    const selects: MoveWatch["selects"] = ({ keyspace }) => keyspace === asked.name;
    const failure = await untilMoved(store, { selects, signal, tell });
    return failure ?? keyspaceReply({ ...sent.answer, state: "ready" });
  },
});

const unconfirmed = (name: string): string => `this deletes all data of ${name} for good`;

const deleteKeyspace = operation({
  ...changingCatalog,
  ...outcomeOf("The keyspace takes no more writes, and its name is free.", 200, "deleting"),
  id: "deleteKeyspace",
  summary: "Deletes a keyspace with all its data",
  route: "DELETE /v1/keyspaces/{name}",
  path: { name: nameField },
  query: {
    confirm: withTraits(
      optionalField(v.string(), "The name again. Without it, the answer is 400."),
      {
        label: "NAME",
      },
    ),
  },
  errors: notFound,
  run: async ({ keyspaces }, { name, confirm }) =>
    confirm === name
      ? keyspaces.remove(name)
      : badRequest(`${unconfirmed(name)}; to do so, add ?confirm=${name}`, "confirm"),
  command: {
    name: "keyspace delete",
    help: "Delete a keyspace with all its data",
    example: "keyspace delete mail --confirm mail",
    flags: { confirm: "The name again, because the data is deleted for good" },
    check: ({ name, confirm }) =>
      confirm === name ? null : { problem: [unconfirmed(name), `to do so, add --confirm ${name}`] },
    reply: keyspaceReply,
  },
});

export const showKeyspaceHealth = operation({
  id: "keyspaceHealth",
  summary: "Says what is wrong with the keyspaces, as this node sees it",
  route: "GET /v1/health",
  answer: plainKind("The findings.", keyspaceHealthJson),
  run: ({ keyspaces }) => keyspaces.health(),
});

export const keyspaceDeclarations: readonly Declaration[] = [
  {
    family: "keyspace",
    help: "Manage keyspaces, each with its own replicas and quota",
    example: "keyspace create mail --replicas 3 --max-bytes 10GB",
    inShell: { usage: "keyspace [action] [name]", help: "Manage keyspaces" },
    subject: "cluster",
    checkWith: "keyspace list",
    defaultAction: "list",
  },
  createKeyspace,
  listKeyspaces,
  showKeyspace,
  showCommand,
  setKeyspace,
  setCommand,
  deleteKeyspace,
  showKeyspaceHealth,
  ...moveDeclarations,
  ...repairDeclarations,
];
