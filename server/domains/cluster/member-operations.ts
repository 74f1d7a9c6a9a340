/**
 * `/v1/members` and `member`. The list of members is one resource with one ETag. A change must name the ETag that it is
 * based on. If the members have changed since, the request fails, because its sender decided by an outdated list.
 */

import * as v from "valibot";
import { invalidTags, matchOf, readCondition, revisionMismatch } from "../../api/headers.ts";
import type { HttpAnswer } from "../../api/http/answer.ts";
import { etagHeaders, plainJson, plainKind } from "../../api/operations/answer-kinds.ts";
import { operation, ownCommand, type Declaration } from "../../api/operations/command.ts";
import { booleanField } from "../../api/operations/common-fields.ts";
import type { CheckedCall, HttpOperation } from "../../api/operations/operation.ts";
import { sendOperation } from "../../api/operations/sending.ts";
import { isNodeId, nodeId, type NodeId } from "../../raft/entry.ts";
import { isAddressText, machineOf } from "../../socket/address.ts";
import { membersJson, type MemberChange, type MemberList } from "../../store/cluster.ts";
import { notApplied, type Failure } from "../../store/failure.ts";
import {
  documented,
  needsWord,
  nodeIdField,
  optionalField,
  parsedBy,
  refusedIf,
  withTraits,
  type Field,
} from "../../store/field.ts";
import { counted } from "../../store/format/counted.ts";
import { reply, type ReplyForms } from "../../store/format/reply-forms.ts";
import { renderLine } from "../../store/format/terminal-text.ts";
import { shortBody } from "./fields.ts";
import { memberWords } from "./status-text.ts";

/** Returns null if `text` is not the id of a node in decimal digits. */
function parseMemberId(text: string): NodeId | null {
  const id = /^[1-9]\d{0,9}$/.test(text) ? Number(text) : 0;
  return isNodeId(id) ? nodeId(id) : null;
}

/** Reads `ID=RAFT_ADDRESS/HTTP_ADDRESS`, such as `4=127.0.0.1:63004/127.0.0.1:8004`. Returns null for any other text. */
function parseMemberText(
  text: string,
): { readonly id: NodeId; readonly raft: string; readonly http: string } | null {
  const [, digits = "", raft = "", http = ""] = /^(\d+)=([^/]+)\/([^/]+)$/.exec(text) ?? [];
  const id = parseMemberId(digits);
  return id !== null && isAddressText(raft) && isAddressText(http) ? { id, raft, http } : null;
}

const membersKind = (status: number) => ({
  ...plainKind("The current members.", membersJson, status),
  headers: etagHeaders,
  make({ members, revision, drained, warning }: MemberList): HttpAnswer {
    const answer = plainJson({ members, revision, drained, warning }, status);
    return { ...answer, headers: { ...answer.headers, ETag: `"${revision}"` } };
  },
});

function membersReply({ members, revision, drained = [], warning }: MemberList): ReplyForms {
  const drainOf = (id: NodeId): string[] => (drained.includes(id) ? ["drained"] : []);
  const lines = members.map((member) => {
    const start = member.incarnation === null ? ["not started yet"] : [];
    return [...memberWords(member), ...start, ...drainOf(member.id)].join(", ");
  });
  const rows = members.map(({ id, role, raft, http }) =>
    [`${id}`, [role, ...drainOf(id)].join(", "), raft, http].map(renderLine),
  );
  const table = () => ({ header: ["id", "role", "raft", "http"], rows });
  const count = `(${counted(members.length, "member", "members")}, revision ${revision})`;
  const remark = warning === undefined ? count : `${count}\n${renderLine(`warning: ${warning}`)}`;
  const json = {
    members,
    revision,
    ...(drained.length > 0 && { drained }),
    ...(warning && { warning }),
  };
  return reply(lines.join("\n"), json, { table, remark });
}

const listMembers = operation({
  id: "members",
  summary: "Lists the members",
  route: "GET /v1/members",
  query: { drained: optionalField(booleanField, "Add the drained nodes, and never answer 304.") },
  ignoresParameters: "ofKeys",
  headers: {
    "If-Match": documented(v.string(), "412 if none of these ETags is the current one."),
    "If-None-Match": documented(v.string(), "304 if one of these ETags is the current one."),
  },
  answer: membersKind(200),
  ownAnswers: { 304: { description: "The members have not changed.", headers: etagHeaders } },
  async run({ store }, { drained }, { head }) {
    const found = await store.members();
    if (!found.ok) return found;
    const condition = readCondition(head, found.revision);
    // A drain does not change the ETag.
    if (condition === null) return drained ? found : { ...found, drained: undefined };
    if (condition !== "unchanged") return condition;
    if (drained) return found;
    const headers = { ETag: `"${found.revision}"`, "Cache-Control": "no-store" };
    return { status: 304, headers, body: null };
  },
});

const listCommand = ownCommand({
  name: "member list",
  help: "List the members",
  fields: {},
  isWrite: false,
  async run(store, _, signal) {
    const sent = await sendOperation(store, listMembers, { drained: true }, { signal });
    return sent.ok ? membersReply(sent.answer) : sent;
  },
});

// ------------------------------------------------------------------ changes

const noSuchPath: Failure = {
  ok: false,
  code: "not_found",
  detail: "no such path; use /v1/members/ID or /v1/members/ID/promote, where ID is a number",
  outcome: "not_applied",
};

const conditionRequired: Failure = {
  ok: false,
  code: "condition_required",
  detail: "`If-Match` is missing; read GET /v1/members, and send its `ETag` as `If-Match`",
  field: "if-match",
};

/** Idempotency keys are remembered with the data, and a change of members is no change of data. */
const needlessKey =
  "a change of members takes no `Idempotency-Key`; remove it, because `If-Match` keeps it from happening twice";

const ofMember = {
  id: withTraits(
    v.pipe(
      documented(v.string(), "The id of a member."),
      refusedIf(
        (text) => parseMemberId(text) === null,
        () => noSuchPath,
      ),
      v.transform(Number),
      nodeIdField,
    ),
    { isCheckedFirst: true, jsonSchema: { type: "integer", minimum: 1 } },
  ),
};

const address = v.message(
  v.pipe(v.string(), v.check(isAddressText)),
  "HOST:PORT, such as 10.0.0.4:63001",
);
const place = shortBody("Place", { raft: address, http: address });

/** The properties that all operations that change the members have in common. */
const changing = {
  headers: {
    "If-Match": withTraits(
      documented(v.string(), "The ETag of the members that the change is based on, or `*`."),
      { isRequired: true },
    ),
  },
  refusesKey: needlessKey,
  isExclusive: true,
  answer: membersKind(200),
  errors: {
    400: "A field is wrong, or there is an `Idempotency-Key`, which is not needed with `If-Match`.",
    409: "The change is impossible for the current members.",
    412: "The members have changed since.",
    415: "The body is not `application/json`.",
    428: "`If-Match` is missing.",
  },
};

async function change({ head, port: { store } }: CheckedCall, what: MemberChange) {
  const condition = head.headers.get("if-match");
  if (condition === null) return conditionRequired;
  const match = matchOf(condition, "strong");
  if (match === null) return invalidTags("if-match");
  if (typeof match !== "object")
    return store.changeMembers(what, match === "*" ? undefined : match);
  const now = await store.members();
  if (!now.ok) return notApplied(now);
  const { revision } = now;
  return match.includes(revision)
    ? store.changeMembers(what, revision)
    : revisionMismatch(revision);
}

const addMember = operation({
  ...changing,
  id: "addMember",
  summary: "Adds a learner",
  route: "POST /v1/members",
  body: shortBody("NewMember", { id: nodeIdField, ...place.fields }),
  answer: membersKind(201),
  run: (_, member, call) => change(call, { kind: "add", ...member }),
});

const replaceMember = operation({
  ...changing,
  id: "replaceMember",
  summary: "Replaces a member: a removal, an addition and a promotion",
  route: "PUT /v1/members/{id}",
  path: ofMember,
  body: place,
  run: (_, member, call) => change(call, { kind: "replace", ...member }),
});

const updateMember = operation({
  ...changing,
  id: "updateMember",
  summary: "Changes the addresses of a member that has moved with its data directory",
  route: "PATCH /v1/members/{id}",
  path: ofMember,
  body: place,
  run: (_, member, call) => change(call, { kind: "update", ...member }),
});

const removeMember = operation({
  ...changing,
  id: "removeMember",
  summary: "Removes a member permanently",
  route: "DELETE /v1/members/{id}",
  path: ofMember,
  query: { force: optionalField(booleanField, "Also if the member has replicas of keyspaces.") },
  ignoresUnrelatedJson: true,
  run: (_, { id, force }, call) =>
    change(call, { kind: "remove", id, ...(force && { isForced: true }) }),
});

const promoteMember = operation({
  ...changing,
  id: "promoteMember",
  summary: "Gives a learner a vote",
  route: "POST /v1/members/{id}/promote",
  path: ofMember,
  metricLabel: "/v1/members/{id}",
  ignoresUnrelatedJson: true,
  run: (_, { id }, call) => change(call, { kind: "promote", id }),
});

// ------------------------------------------------------------------ commands

/** The one word of a command, which has the fields of its request. */
const memberWord = (label: string, parse: (text: string) => object | null, form: string) =>
  withTraits(parsedBy(v.string(), parse, form), { label, badWord: needsWord(form, "actions") });

const byId = memberWord(
  "ID",
  (text) => (parseMemberId(text) === null ? null : { id: text }),
  "the id of a node, such as 3",
);
const byPlace = memberWord(
  "ID=RAFT/HTTP",
  parseMemberText,
  "ID=RAFT/HTTP, such as 4=10.0.0.4:63001/10.0.0.4:8001",
);

/** A command changes the members as they are at that moment. */
const onPresentMembers = { headers: { "If-Match": "*" }, idempotencyKey: false } as const;

const withAdvice = (shown: ReplyForms, advice: string): ReplyForms => ({
  ...shown,
  remark: `${shown.remark}\n${advice}`,
});

interface ChangeWords {
  readonly word: Field<object>;
  readonly help: string;
  /** Returns the next step for the operator after the change. */
  readonly advice?: (id: NodeId) => string;
}

const changeCommand = (action: string, sent: HttpOperation, { word, help, advice }: ChangeWords) =>
  ownCommand({
    name: `member ${action}`,
    help,
    fields: { member: word },
    words: ["member"],
    isWrite: true,
    async run(store, { member }) {
      const done = await sendOperation(store, sent, { ...member }, onPresentMembers);
      if (!done.ok) return done;
      const shown = membersReply(done.answer as MemberList);
      return advice ? withAdvice(shown, advice((member as { readonly id: NodeId }).id)) : shown;
    },
  });

const removeCommand = ownCommand({
  name: "member remove",
  help: "Remove a member for good",
  fields: { member: byId, force: v.optional(booleanField) },
  words: ["member"],
  flags: { force: "Abandon the node's replicas of keyspaces, and make others" },
  isWrite: true,
  async run(store, { member, force }) {
    const values = { ...(member as { readonly id: NodeId }), force };
    const done = await sendOperation(store, removeMember, values, onPresentMembers);
    if (!done.ok) return done;
    const shown = membersReply(done.answer);
    const voters = done.answer.members.filter(({ role }) => role === "voter");
    const votesBeside = (raft: string): number =>
      voters.filter((voter) => machineOf(voter.raft) === machineOf(raft)).length;
    const [learner] = done.answer.members
      .filter((each) => each.role !== "voter" && each.incarnation)
      .sort((a, b) => votesBeside(a.raft) - votesBeside(b.raft));
    if (voters.length % 2 === 1 || learner === undefined) return shown;
    const advice = `${voters.length} voters are left; for one more, run kv member promote ${learner.id}`;
    return withAdvice(shown, advice);
  },
});

export const memberDeclarations: readonly Declaration[] = [
  {
    family: "member",
    help: "List or change the members of the cluster",
    example: "member remove 3",
    inShell: {
      usage: "member [action] [what]",
      help: "Change the members",
      example: "kv member add 4=10.0.0.4:63001/10.0.0.4:8001",
    },
    subject: "cluster",
    checkWith: "member list",
    defaultAction: "list",
    wrongAction: (action) => `member has no action "${action}"`,
  },
  listMembers,
  addMember,
  replaceMember,
  updateMember,
  removeMember,
  promoteMember,
  listCommand,
  changeCommand("add", addMember, {
    word: byPlace,
    help: "Add a node as a learner, which has no vote",
  }),
  changeCommand("promote", promoteMember, {
    word: byId,
    help: "Give a vote to a learner that has caught up",
  }),
  removeCommand,
  changeCommand("replace", replaceMember, {
    word: byPlace,
    help: "Replace a lost member by a new machine",
    // The response has the members after the removal, and the leader adds the new one next.
    advice: (id) =>
      `now start node ${id} with an empty data directory; the cluster adds it, and gives it the role of the old one; put a new address into the --endpoints of an archiver, the --follow of a standby, and the servers of a proxy`,
  }),
  changeCommand("update", updateMember, {
    word: byPlace,
    help: "Change the addresses of a member",
  }),
  { below: "/v1/members/", metricLabel: "/v1/members/{id}", failure: noSuchPath },
];
