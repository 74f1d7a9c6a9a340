/** The operation that ends the hold of a restore with `--hold-dates`, and the lines of a restore about deadlines. */

import * as v from "valibot";
import { writtenKind } from "../../api/operations/answer-kinds.ts";
import { operation, ownCommand, type Declaration } from "../../api/operations/command.ts";
import { sendOperation } from "../../api/operations/sending.ts";
import { defaultKeyspace } from "../../state/catalog/catalog.ts";
import { transactionOf } from "../../state/commands/transaction.ts";
import type { RestoredShard } from "../../store/backup.ts";
import { namedObject, natural } from "../../store/field.ts";
import { counted } from "../../store/format/counted.ts";
import { reply } from "../../store/format/reply-forms.ts";
import { revisionsOfParts, shardByShard } from "../../store/shard-by-shard.ts";

const resumeDates = operation({
  id: "resumeDates",
  summary: "Ends the hold of a restore, so that keys past their date are deleted",
  route: "POST /v1/dates/resume",
  scope: "keyspace",
  shardBy: () => "all",
  answer: writtenKind(
    "`resumed` is false if the dates were not held.",
    namedObject("ResumedDates", { resumed: v.boolean(), revision: natural }),
  ),
  async run({ store }, _, { once }) {
    const done = await store.transact(transactionOf([], { op: "resumeDates" }), once);
    if (!done.ok) return done;
    const resumed = done.results.some((each) => each.op === "delete" && each.deleted === 1);
    return { ...done, resumed };
  },
});

const resumeCommand = ownCommand({
  name: "dates resume",
  help: "End --hold-dates: keys past their date are deleted at once",
  fields: {},
  isWrite: true,
  async run(store, _, signal) {
    const sent = await shardByShard(store, (part) =>
      sendOperation(part, resumeDates, {}, { signal }),
    );
    if (!sent.ok) return sent;
    const answers = sent.parts.map(({ answer }) => answer);
    const resumed = answers.some((each) => each.resumed);
    const { text, json } = revisionsOfParts(answers);
    return reply(resumed ? `resumed${text}` : "the dates of this keyspace were not held", {
      resumed,
      ...json,
    });
  },
});

export const heldDatesDeclarations: readonly Declaration[] = [
  {
    family: "dates",
    help: "End the hold of dates after a restore",
    example: "dates resume",
    subject: "cluster",
    isOfKeyspace: true,
    checkWith: "kv health",
  },
  resumeDates,
  resumeCommand,
];

export const keepTtlsHelp = "Do not subtract the age of the data from times to live and leases";

export type ShardDeadlines = Pick<RestoredShard, "name" | "deadlines">;

/** Tells the user what happens to the deadlines of the restored shards. */
export function deadlineLines(shards: readonly ShardDeadlines[]): string[] {
  const lines = new Set<string>();
  const ended = shards.reduce((sum, { deadlines }) => sum + (deadlines?.endedKeys ?? 0), 0);
  if (
    ended > 0 ||
    shards.some(({ deadlines }) => deadlines?.ttls && deadlines.endedKeys !== undefined)
  )
    lines.add(
      `times to live and leases are shorter by the age of the data, so ${counted(ended, "key has", "keys have")} expired; a restore with --keep-ttls keeps them`,
    );
  if (shards.some(({ deadlines }) => deadlines?.ttls && deadlines.endedKeys === undefined))
    lines.add("times to live and leases resume with the time that they had left");
  if (shards.some(({ deadlines }) => deadlines?.dates === "running"))
    lines.add("keys past their date are deleted at once; a restore with --hold-dates keeps them");
  for (const { name, deadlines } of shards) {
    const flag = name === defaultKeyspace ? "" : ` --keyspace ${name}`;
    if (deadlines?.dates === "held")
      lines.add(`keyspace ${name} serves keys past their date until kv dates resume${flag}`);
  }
  return [...lines];
}
