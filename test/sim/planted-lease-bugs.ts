/** Mistakes in the read lease of a leader. Like those of `planted-bugs.ts`. */

import type { PlantedBug } from "./planted-bugs.ts";

const lease = "server/replica/loop/read-lease.ts";
const promise = "server/replica/loop/lease-promise.ts";

const age = "elapsedSince(sent, clock) <";
const afterTransfer = "if (role.hasSentTimeoutNow) return false;";

const bugs: readonly PlantedBug[] = [
  {
    name: "read lease: a promise has no margin for drift",
    aim: "read-leases",
    file: promise,
    find: "const promiseFactor = 1.25;",
    replace: "const promiseFactor = 1;",
  },
  {
    name: "read lease: a pause between two ticks does not count",
    aim: "read-leases",
    file: lease,
    find: age,
    replace: "this.#lastSentMs - sent.ms + limits.readLeaseMs / 2 <",
  },
  {
    name: "read lease: a suspension of the machine does not count",
    aim: "read-leases",
    file: lease,
    find: age,
    replace: "clock.monotonicMs() - sent.ms <",
  },
  {
    name: "read lease: a restart forgets the promise",
    aim: "read-leases",
    file: promise,
    find: "if (options.raft.term > 0) this.#promise();",
    replace: "",
  },
  {
    name: "read lease: it holds during a transfer",
    aim: "read-leases",
    file: lease,
    find: afterTransfer,
    replace: "",
  },
  {
    name: "read lease: it holds again after an aborted transfer",
    aim: "read-leases",
    file: lease,
    find: afterTransfer,
    replace: "if (role.transfer !== null) return false;",
  },
  {
    name: "read lease: a broken connection ends the promise",
    aim: "read-leases",
    file: "server/replica/loop/replica.ts",
    find: "    this.#raft.unreachable(peer);\n",
    replace:
      "    this.#raft.unreachable(peer);\n" +
      '    this.#promise.holdsBack({ message: { type: "timeoutNow", term: this.#raft.term } });\n',
  },
  {
    name: "read lease: a node that has promised may elect itself",
    aim: "read-leases",
    file: promise,
    find: 'message.type === "voteResponse" || ',
    replace: "",
  },
  {
    name: "read lease: it begins when the grant arrives",
    aim: "read-leases",
    file: lease,
    find: "this.#granted = round;",
    replace: "this.#granted = { ...round, sent: readClocks(this.#options.clock) };",
  },
  {
    name: "read lease: a new leader uses it before it has committed an entry",
    aim: "read-leases",
    file: lease,
    find: " || !hasCommittedInTerm(raft)",
    replace: "",
  },
  {
    name: "read lease: committed entries need not be applied",
    aim: "read-leases",
    file: lease,
    find: "return raft.log.appliedIndex >= raft.log.commitIndex;",
    replace: "return true;",
  },
];

export const plantedLeaseBugs = bugs.map((bug): PlantedBug => ({ ...bug, simulator: "leases" }));
