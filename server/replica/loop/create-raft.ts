/** Starts the Raft core from what is on this node's disk. */

import { raftLimits } from "../../limits.ts";
import { featureSurvey, withAgreedFeatures, withBaseline } from "../members/features.ts";
import { Raft, type RaftOptions } from "../../raft/raft.ts";
import { committedRule, knownCommitIndex } from "../../raft/step.ts";
import { savedCommitIndex } from "./lost-commit.ts";
import { CommitLost } from "./lost-commit-error.ts";
import type { ReplicaOptions } from "./replica-options.ts";

export function createRaft(
  options: ReplicaOptions,
  patience: Pick<RaftOptions, "graceTicks" | "saveTicks" | "yieldsCampaign">,
): Raft {
  const { self, incarnation, limits, log, hardState, machine, random, repairs, warn } = options;
  const configuration = machine.applied.configuration ?? options.formed;
  const warnOfConflict = warnOfConflicts(warn);
  const raft: Raft = new Raft({
    self,
    incarnation,
    configuration,
    // Asked only while the log is empty, so `configuration` is still the newest one.
    firstConfiguration: () =>
      withBaseline(configuration, withAgreedFeatures(configuration, featureSurvey(options))),
    hardState: hardState.current,
    reader: log,
    appliedIndex: machine.applied.appliedIndex,
    random: () => random.fraction(),
    ...patience,
    ...raftLimits(limits),
    // These two limits change with the number of replicas on the node.
    get uncommittedBytesMax() {
      return limits.uncommittedBytesMax;
    },
    inflight: {
      messagesMax: limits.inflightMessagesMax,
      get bytesMax() {
        return limits.inflightBytesMax;
      },
    },
    appliedTimeMs: () => machine.applied.appliedTimeMs,
    savedCommitIndex: savedCommitIndex(options.commits, log),
    onImpossibleMessage: (from, message, rule) => {
      const committed = knownCommitIndex(raft);
      if (rule === committedRule && committed > 0) throw new CommitLost(from, committed);
      warnOfConflict(from, message, rule);
    },
    startId: Math.floor(random.fraction() * 2 ** 48),
    isRecovering: repairs.current.log !== null,
  });
  return raft;
}

/** Warns when a message contradicts what this node knows to be true. Each warning is logged once. */
function warnOfConflicts(
  warn: (text: string) => void,
): Required<RaftOptions>["onImpossibleMessage"] {
  // The members, the types of messages and the possible claims limit how many texts there are.
  const warned = new Set<string>();
  return (from, { type }, claim) => {
    const text = `rejected a message of node ${from}: its ${type} contradicts that ${claim}`;
    if (warned.has(text)) return;
    warned.add(text);
    warn(text);
  };
}
