/** `repair` and `member maintenance`. `self-repair.ts` acts on what they set. */

import * as v from "valibot";
import { plainKind } from "../../api/operations/answer-kinds.ts";
import { operation, ownCommand, type Declaration } from "../../api/operations/command.ts";
import { booleanField, timeField } from "../../api/operations/common-fields.ts";
import { sendOperation } from "../../api/operations/sending.ts";
import { documented, nodeIdField, optionalField, withTraits } from "../../store/field.ts";
import { parseDuration, stepText } from "../../store/format/duration.ts";
import { reply, type ReplyForms } from "../../store/format/reply-forms.ts";
import { renderLine } from "../../store/format/terminal-text.ts";
import { repairJson, type RepairState } from "../../store/keyspaces.ts";
import { changingCatalog, nodeWord, undoFlag } from "./move-operations.ts";
import { nodesAre, nodesPhrase } from "./placement/phrases.ts";
import { decisionLine } from "./repair/repair-findings.ts";

/** A shorter time could take an election or a reconnection for the loss of a node. */
const afterMsMin = 5_000;
const afterForm = "a time from 5s to 3650d, such as 30s or 10m";

const afterField = withTraits(
  timeField((text) => {
    const ms = parseDuration(text) ?? 0;
    return ms < afterMsMin ? null : ms;
  }, afterForm),
  { wordForm: afterForm },
);

const answer = plainKind("The state of self-repair.", repairJson);
const changing = { ...changingCatalog, answer };

const showRepair = operation({
  id: "repair",
  summary: "Shows the setting of self-repair, its reasons to wait and its last decisions",
  route: "GET /v1/repair",
  answer,
  run: ({ keyspaces }) => keyspaces.repair(),
});

const needsAllMembers = "The cluster has never had a keyspace, and a member is down.";

const setRepair = operation({
  ...changing,
  id: "setRepair",
  summary: "Lets the cluster replace the replicas and the vote of a node that stays down",
  route: "PUT /v1/repair",
  body: {
    component: "RepairSetting",
    fields: { after: documented(afterField, "How long a node must be down. At least 5s.") },
  },
  errors: { 409: needsAllMembers },
  run: ({ keyspaces }, { after }) => keyspaces.setRepair(after),
});

const endRepair = operation({
  ...changing,
  id: "endRepair",
  summary: "Turns self-repair off; moves that have begun continue",
  route: "DELETE /v1/repair",
  errors: { 409: needsAllMembers },
  run: ({ keyspaces }) => keyspaces.setRepair(null),
});

const ofMaintenance = {
  ...changing,
  path: { id: nodeIdField },
  errors: { 409: "The node is no member." },
};

const beginMaintenance = operation({
  ...ofMaintenance,
  id: "beginMaintenance",
  summary: "Keeps self-repair from replacing a node, and from giving it replicas",
  route: "PUT /v1/members/{id}/maintenance",
  errors: { 409: "The node is no member." },
  query: {
    evictLeaders: optionalField(
      booleanField,
      "Also keep all leaders off the node, unless no other node can lead.",
    ),
  },
  run: ({ keyspaces }, { id, evictLeaders }) => keyspaces.setMaintenance(id, true, evictLeaders),
});

const endMaintenance = operation({
  ...ofMaintenance,
  id: "endMaintenance",
  summary: "Ends the maintenance of a node",
  route: "DELETE /v1/members/{id}/maintenance",
  run: ({ keyspaces }, { id }) => keyspaces.setMaintenance(id, false),
});

function repairReply(state: RepairState): ReplyForms {
  const { afterMs, maintenance, evicted, waits, decisions } = state;
  const lines = [
    afterMs === null
      ? "self-repair is off"
      : `self-repair replaces the copies of a node that is down for ${stepText(afterMs)}`,
    ...(maintenance.length === 0 ? [] : [nodesAre(maintenance, "under maintenance")]),
    ...(evicted === undefined ? [] : [`leaders are kept off ${nodesPhrase(evicted)}`]),
    ...decisions.map(decisionLine),
    ...waits,
  ];
  return reply(lines.map(renderLine).join("\n"), state);
}

const repairCommand = ownCommand({
  name: "repair",
  fields: { after: v.optional(afterField), off: v.optional(booleanField) },
  flags: {
    after: "Replace the replicas and the vote of a node that is down this long, such as 10m",
    off: "Replace nothing without a command (default)",
  },
  check: ({ after, off }) =>
    off && after !== undefined
      ? { at: "off", problem: ["--off cannot be combined with --after", "use one"] }
      : null,
  isWrite: true,
  onlyShows: ({ after, off }) => after === undefined && off !== true,
  async run(store, { after, off }, signal) {
    const sent =
      after === undefined
        ? await sendOperation(store, off ? endRepair : showRepair, {}, { signal })
        : await sendOperation(store, setRepair, { after }, { signal });
    return sent.ok ? repairReply(sent.answer) : sent;
  },
});

const maintenanceCommand = ownCommand({
  name: "member maintenance",
  help: "Keep self-repair away from a node that will be down for a while",
  example: "member maintenance 3",
  fields: { id: nodeWord, undo: v.optional(booleanField), evictLeaders: v.optional(booleanField) },
  words: ["id"],
  flags: { ...undoFlag, evictLeaders: "Also keep all leaders off the node" },
  check: ({ undo, evictLeaders }) =>
    undo && evictLeaders
      ? {
          at: "undo",
          problem: [
            "--undo cannot be combined with --evict-leaders",
            "--undo alone lets leaders return",
          ],
        }
      : null,
  isWrite: true,
  async run(store, { id, undo, evictLeaders }, signal) {
    const sent = undo
      ? await sendOperation(store, endMaintenance, { id }, { signal })
      : await sendOperation(store, beginMaintenance, { id, evictLeaders }, { signal });
    if (!sent.ok) return sent;
    if (sent.answer.evicted?.includes(id))
      return reply(
        `node ${id} is under maintenance, and leads only if no other node can`,
        sent.answer,
      );
    const remark =
      sent.answer.afterMs === null ? "self-repair is off, so nothing follows from it" : null;
    return reply(`node ${id} is ${undo ? "not " : ""}under maintenance`, sent.answer, { remark });
  },
});

export const repairDeclarations: readonly Declaration[] = [
  {
    family: "repair",
    help: "Let the cluster replace lost copies by itself",
    example: "repair --after 10m",
    inShell: {
      details: "Without a flag, it shows the setting, the last decisions and the reasons to wait.",
    },
    subject: "cluster",
    checkWith: "repair",
  },
  showRepair,
  setRepair,
  endRepair,
  repairCommand,
  beginMaintenance,
  endMaintenance,
  maintenanceCommand,
];
