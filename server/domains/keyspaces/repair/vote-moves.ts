/** Executes a plan of `vote-plan.ts`. The leader ends a handover that has begun, also if this node stops. */

import { delay, within } from "../../../base/delay.ts";
import type { Clock } from "../../../ports.ts";
import { memberOf } from "../../../raft/configuration.ts";
import type { VoteHandover } from "../../../replica/members/member-change.ts";
import type { ClusterAnswer } from "../../../replica/members/membership.ts";
import type { FormedReplica } from "../../../replica/requests/status.ts";
import { defaultKeyspace } from "../../../state/catalog/catalog.ts";
import type { MovePlan } from "../../../store/keyspaces.ts";
import type { ClusterSurvey } from "../health/default-survey.ts";
import { planVotes } from "./vote-plan.ts";

interface VoteMoveOptions extends Pick<FormedReplica, "replica"> {
  readonly clock: Pick<Clock, "after" | "monotonicMs">;
  /** The monotonic time at which the wait ends. */
  readonly endMs: number;
  readonly isDryRun: boolean;
}

const checkEveryMs = 20;

/** Resolves to the moves that have ended, or to the planned moves of a dry run. */
export async function moveVotes(
  survey: ClusterSurvey,
  options: VoteMoveOptions,
): Promise<MovePlan> {
  const { handovers, notes } = planVotes(survey);
  const moves = handovers.map(({ id, to }) => {
    return { keyspace: defaultKeyspace, shard: 0, from: [id], to: [to], leader: null };
  });
  if (options.isDryRun) return { moves, notes };
  let { revision } = survey.configuration;
  for (const [at, change] of handovers.entries()) {
    const failure = await handOver(change, revision, options);
    if (failure !== null) {
      const note = `the handover of the vote of node ${change.id} to node ${change.to} was not confirmed (${failure}); run kv rebalance --votes again`;
      return { moves: moves.slice(0, at), notes: [note] };
    }
    revision = options.replica.configurations.committed.revision;
  }
  return { moves, notes };
}

/** Resolves to null when the learner votes, or else to the reason. */
async function handOver(
  change: VoteHandover,
  revision: number,
  { replica, clock, endMs }: VoteMoveOptions,
): Promise<string | null> {
  const leftMs = (): number => Math.max(0, endMs - clock.monotonicMs());
  const asked = new Promise<ClusterAnswer>((done) =>
    replica.changeCluster({ kind: "change", change, revision }, done),
  );
  const answer = await within(clock, leftMs(), asked);
  if (answer?.ok === false) return answer.detail;
  while (memberOf(replica.configurations.committed, change.to)?.role !== "voter") {
    if (leftMs() === 0) return "timed out";
    await delay(clock, checkEveryMs);
  }
  return null;
}
