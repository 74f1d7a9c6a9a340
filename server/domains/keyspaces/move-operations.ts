/** `rebalance`, `member drain` and `move`. A request only writes the plan. The command then shows the moves until they have ended. */

import * as v from "valibot";
import { plainKind } from "../../api/operations/answer-kinds.ts";
import { operation, ownCommand, type Declaration } from "../../api/operations/command.ts";
import { booleanField } from "../../api/operations/common-fields.ts";
import { sendOperation } from "../../api/operations/sending.ts";
import { shardsMax } from "../../state/catalog/catalog.ts";
import type { CommandStore } from "../../store/command-store.ts";
import { badRequest, type Failure } from "../../store/failure.ts";
import {
  countField,
  needsWord,
  nodeIdField,
  optionalField,
  withTraits,
} from "../../store/field.ts";
import { counted } from "../../store/format/counted.ts";
import { nothing, reply, type ReplyForms } from "../../store/format/reply-forms.ts";
import { renderLine } from "../../store/format/terminal-text.ts";
import { movePlanJson, type MovePlan } from "../../store/keyspaces.ts";
import { moveLine, shardLabel } from "./placement/move-text.ts";
import { nameField } from "./name-field.ts";
import { nodesPhrase } from "./placement/phrases.ts";
import { listMoves, movesContinue, untilMoved, type MoveWatch } from "./progress.ts";

/** The properties of all operations that change the catalog. */
export const changingCatalog = {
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
    fields: {
      dryRun: optionalField(booleanField, "Only answer with the plan."),
      votes: optionalField(
        booleanField,
        "Also move votes in `default`, if that ends the majority of a zone or host.",
      ),
    },
    isOptional: true,
  },
  answer: planKind,
  run: ({ keyspaces }, { dryRun = false, votes }) => keyspaces.rebalance(dryRun, votes),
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
  fields: { dryRun: v.optional(booleanField), votes: v.optional(booleanField) },
  flags: {
    dryRun: "Print the plan, and change nothing",
    votes: "Also spread the votes in default over zones and hosts",
  },
  onlyShows: ({ dryRun }) => dryRun === true,
  async run(store, { dryRun, votes }, signal, tell) {
    const sent = await sendOperation(store, rebalance, { dryRun, votes }, { signal });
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

export const nodeWord = withTraits(nodeIdField, {
  badWord: needsWord("the id of a node, such as 3", "actions"),
});

/** The actions of a family share the help of a flag. */
export const undoFlag = { undo: "End the drain or the maintenance" };

const drainCommand = ownCommand({
  ...watched,
  name: "member drain",
  help: "Move the replicas of keyspaces away from a node",
  fields: {
    id: nodeWord,
    undo: v.optional(booleanField),
  },
  words: ["id"],
  flags: undoFlag,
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

const listCommand = ownCommand({
  name: "move list",
  help: "List the moves of replicas that have not ended",
  fields: {},
  isWrite: false,
  async run(store, _, signal) {
    const sent = await sendOperation(store, listMoves, {}, { signal });
    if (!sent.ok) return sent;
    const lines = sent.answer.moves.map(({ obstacle, ...move }) => {
      const waits = obstacle === null ? "" : renderLine(`; waits, because ${obstacle}`);
      return moveLine({ ...move, leader: null }) + waits;
    });
    const text = lines.join("\n") || null;
    return reply(text, sent.answer, { remark: text === null ? "no replica is moving" : null });
  },
});

const cancelMoves = operation({
  ...changingCatalog,
  id: "cancelMoves",
  summary: "Cancels moves whose new replicas do not vote yet",
  route: "DELETE /v1/moves",
  query: {
    keyspace: optionalField(nameField, "Cancel the moves of this keyspace."),
    shard: withTraits(
      optionalField(countField(0, shardsMax - 1), "With `keyspace`: only of this shard."),
      { label: "N" },
    ),
    all: optionalField(booleanField, "In place of `keyspace`: cancel the moves of all keyspaces."),
  },
  answer: planKind,
  errors: { 404: "There is no such keyspace." },
  async run({ keyspaces }, { all = false, ...selection }) {
    if (all === (selection.keyspace !== undefined))
      return badRequest("send either `keyspace` or `all`", "keyspace");
    if (all && selection.shard !== undefined)
      return badRequest("`shard` needs `keyspace`", "shard");
    return keyspaces.cancelMoves(selection);
  },
  command: {
    name: "move cancel",
    help: "Keep replicas on their old nodes",
    example: "move cancel mail --shard 2",
    words: ["keyspace"],
    flags: { shard: "Only this shard of the keyspace", all: "In place of a name: all keyspaces" },
    check({ keyspace, shard, all = false }) {
      if (all === (keyspace !== undefined))
        return { problem: ["move cancel needs one keyspace, or --all", "see move list"] };
      if (!all || shard === undefined) return null;
      return {
        at: "shard",
        problem: ["--shard cannot be combined with --all", "name the keyspace"],
      };
    },
    reply(plan) {
      const lines = plan.moves.map(
        (move) => `${shardLabel(move)}: stays on ${nodesPhrase(move.to)}`,
      );
      if (lines.length > 0) return planReply(lines.map(renderLine).join("\n"), plan);
      return nothing(["no move can be cancelled", ...plan.notes].map(renderLine).join("\n"), plan);
    },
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
  {
    family: "move",
    help: "List or cancel the moves of replicas",
    example: "move list",
    inShell: { usage: "move [action] [keyspace]", help: "List or cancel moves of replicas" },
    subject: "cluster",
    checkWith: "move list",
    defaultAction: "list",
  },
  listMoves,
  listCommand,
  cancelMoves,
  drainMember,
  undrainMember,
  drainCommand,
];
