/**
 * The standbys that a cluster has had. A standby reports as an archiver does, but its token may only read. So the node
 * stores the report for it, and limits the number, the size and the rate of the reports.
 */

import * as v from "valibot";
import { encodeJson, shaped } from "../../protocol/peer-json.ts";
import type { Replica } from "../../replica/loop/replica.ts";
import type { TransactionOperation } from "../../state/commands/transaction.ts";
import { conflict, type Failure, type Result } from "../../store/failure.ts";
import { reportSpacingMs, standbyElections, type StandbyReport } from "../../store/standby.ts";
import type { Store } from "../../store/store.ts";
import { reportsMax, storedReports } from "./stored-reports.ts";

/** The cluster warns of a stopped standby for this time. */
const leaseMs = 90 * 86_400_000;

const storedJson = v.object({
  name: v.string(),
  isPaused: v.boolean(),
  lacks: v.array(v.string()),
  /** The time of the report in the log of `default`. */
  logMs: v.number(),
});

const tooMany = conflict(
  `the cluster knows ${reportsMax} standbys, which is the maximum; use kv standby forget`,
);
const tooOften: Failure = {
  ok: false,
  code: "overloaded",
  detail: `a standby may report once in ${reportSpacingMs / 1_000} s; try again later`,
  outcome: "not_applied",
};

interface ReportedCluster {
  readonly replica: Pick<Replica, "machine" | "logTime">;
  readonly clusterId: string;
}

/** The names contain the id, so a restored or promoted cluster ignores the standbys of the old one. */
const prefixOf = ({ clusterId }: ReportedCluster): string => `${standbyElections}${clusterId}/`;

/** The last report of each standby, with its age. */
export function standbysOf(cluster: ReportedCluster) {
  const { machine, logTime } = cluster.replica;
  return storedReports(machine, prefixOf(cluster)).flatMap(({ token, json }) => {
    const report = shaped(storedJson, json);
    return report === null ? [] : { ...report, token, ageMs: logTime.ms - report.logMs };
  });
}

/** Stores the reports that arrive at this node. */
export class StandbyRegister {
  readonly #store: Pick<Store, "transact">;
  /** The names whose reports are in flight. They count for the limits. */
  readonly #pending = new Set<string>();

  constructor(store: Pick<Store, "transact">) {
    this.#store = store;
  }

  async add(report: StandbyReport, cluster: ReportedCluster): Promise<Result<object>> {
    const { name, isPaused } = report;
    if (this.#pending.has(name)) return tooOften;
    const all = standbysOf(cluster);
    const known = all.find((each) => each.name === name);
    // An unknown standby causes no warning either.
    if (isPaused && (known?.isPaused ?? true)) return { ok: true };
    if (known === undefined && all.length + this.#pending.size >= reportsMax) return tooMany;
    if (known !== undefined && !isPaused && known.ageMs < reportSpacingMs) return tooOften;
    const key = `election/${prefixOf(cluster)}${name}`;
    const value = encodeJson({ ...report, logMs: cluster.replica.logTime.ms });
    const then: TransactionOperation[] =
      known === undefined
        ? [{ op: "join", key, value, lease: null, ttlMs: leaseMs, waits: false }]
        : [
            { op: "setValue", key, token: known.token, value },
            { op: "leaseRenew", lease: known.token },
          ];
    this.#pending.add(name);
    const answer = await this.#store
      .transact({ op: "transaction", conditions: [], then, otherwise: [] })
      .finally(() => this.#pending.delete(name));
    return answer.ok ? { ok: true } : answer;
  }
}
