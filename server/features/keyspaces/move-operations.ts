/** `rebalance` and `member drain`. A request only writes the plan. The command then shows the moves until they have ended. */

import * as v from "valibot";
import { plainKind } from "../../api/operations/answer-kinds.ts";
import { operation, ownCommand, type Declaration } from "../../api/operations/command.ts";
import { booleanField } from "../../api/operations/common-fields.ts";
import { sendOperation } from "../../api/operations/sending.ts";
import type { CommandStore } from "../../store/command-store.ts";
import type { Failure } from "../../store/failure.ts";
import { needsWord, nodeIdField, optionalField, withTraits } from "../../store/field.ts";
import { counted } from "../../store/format/counted.ts";
import { reply, type ReplyForms } from "../../store/format/reply-forms.ts";
import { renderLine } from "../../store/format/terminal-text.ts";
import { movePlanJson, type MovePlan } from "../../store/keyspaces.ts";
import { moveLine } from "./keyspace-text.ts";
import { listMoves, movesContinue, untilMoved, type MoveWatch } from "./progress.ts";

/** The properties of all operations that read the catalog. */
export const readingCatalog = {
  ifUnknownPath: "the asked node runs a version without keyspaces; update all nodes first",
};

/** The properties of all operations that change the catalog. */
export const changingCatalog = {
  ...readingCatalog,
  refusesKey:
    "this request takes no `Idempotency-Key`; remove it, because a repeated request has no further effect",
  isExclusive: true,
};

const planKind = plainKind("The plan. `GET /v1/moves` shows how far it is done.", movePlanJson);

const rebalance = operation({
  ...changingCatalog,
  id: "rebalance",
  summary: "Spreads the replicas and leaders of the keyspaces evenly over the nodes",
  route: "POST /v1/rebalance",
  body: {
    component: "Rebalance",
    fields: { dryRun: optionalField(booleanField, "Only answer with the plan.") },
    isOptional: true,
  },
  answer: planKind,
  run: ({ keyspaces }, { dryRun = false }) => keyspaces.rebalance(dryRun),
});

const ofDrain = { ...changingCatalog, path: { id: nodeIdField }, answer: planKind };

const drainMember = operation({
  ...ofDrain,
  id: "drainMember",
  summary: "Moves all replicas of keyspaces away from a node, and puts no new ones there",
  route: "PUT /v1/members/{id}/drain",
  errors: { 409: "The node is no member, or a keyspace would have too few nodes." },
  run: ({ keyspaces }, { id }) => keyspaces.drain(id, true),
});

const undrainMember = operation({
  ...ofDrain,
  id: "undrainMember",
  summary: "Lets a drained node get replicas again",
  route: "DELETE /v1/members/{id}/drain",
  errors: { 409: "The node is no member." },
  run: ({ keyspaces }, { id }) => keyspaces.drain(id, false),
});

const planReply = (text: string, plan: MovePlan): ReplyForms =>
  reply(text, plan, { remark: plan.notes.map(renderLine).join("\n") || null });

/** Shows the plan and its progress. `done` is the last line. */
async function followed(
  store: CommandStore,
  plan: MovePlan,
  watch: MoveWatch & { readonly done: string },
): Promise<ReplyForms | Failure> {
  for (const move of plan.moves) watch.tell?.(moveLine(move));
  return (await untilMoved(store, watch)) ?? planReply(watch.done, plan);
}

const watched = { isWrite: true, hasProgress: true, ifInterrupted: movesContinue };

const rebalanceCommand = ownCommand({
  ...watched,
  name: "rebalance",
  fields: { dryRun: v.optional(booleanField) },
  flags: { dryRun: "Print the plan, and change nothing" },
  onlyShows: ({ dryRun }) => dryRun === true,
  async run(store, { dryRun }, signal, tell) {
    const sent = await sendOperation(store, rebalance, { dryRun }, { signal });
    if (!sent.ok) return sent;
    const plan = sent.answer;
    const copies = counted(plan.moves.flatMap(({ to }) => to).length, "replica", "replicas");
    const leaders = plan.moves.filter(({ leader }) => leader !== null).length;
    const moved = leaders === 0 ? copies : `${copies} and ${counted(leaders, "leader", "leaders")}`;
    const summary = (verb: string) => (plan.moves[0] ? `${verb} ${moved}` : "nothing to move");
    if (dryRun)
      return planReply([...plan.moves.map(moveLine), summary("would move")].join("\n"), plan);
    const watch = { selects: () => true, awaitsLeaders: leaders > 0, signal, tell };
    return followed(store, plan, { ...watch, done: summary("moved") });
  },
});

const drainCommand = ownCommand({
  ...watched,
  name: "member drain",
  help: "Move the replicas of keyspaces away from a node",
  fields: {
    id: withTraits(nodeIdField, { badWord: needsWord("the id of a node, such as 3", "actions") }),
    undo: v.optional(booleanField),
  },
  words: ["id"],
  flags: { undo: "Let the node get replicas again" },
  async run(store, { id, undo }, signal, tell) {
    const sent = await sendOperation(store, undo ? undrainMember : drainMember, { id }, { signal });
    if (!sent.ok) return sent;
    if (undo)
      return planReply(`node ${id} can get replicas; kv rebalance moves some there`, sent.answer);
    const selects: MoveWatch["selects"] = ({ from }) => from.includes(id);
    return followed(store, sent.answer, {
      selects,
      signal,
      tell,
      done: `node ${id} has no replicas`,
    });
  },
});

export const moveDeclarations: readonly Declaration[] = [
  {
    family: "rebalance",
    help: "Spread the keyspaces evenly over the nodes",
    example: "rebalance --dry-run",
    subject: "cluster",
    checkWith: "keyspace list",
  },
  rebalance,
  rebalanceCommand,
  listMoves,
  drainMember,
  undrainMember,
  drainCommand,
];
