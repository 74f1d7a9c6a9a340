/** Reads at a revision, and the versions of a key. The node answers them from its rows and its history on disk. */

import { assert } from "../../base/assert.ts";
import { index, type Index } from "../../raft/entry.ts";
import type { Query, QueryResult } from "../../state/commands/command.ts";
import { PastRows, versionsOf, type PastSources } from "../../state/history/past-rows.ts";
import { HistoryUnreadable } from "../../state/history/port.ts";
import type { KeyVersion } from "../../state/port/changes.ts";
import { count, list } from "../../state/keys/listing.ts";
import type { StateMachine } from "../../state/port/port.ts";
import { rowsShownBy } from "../../state/rows/past-dates.ts";
import type { ReadTimer, RowReader } from "../../state/rows/rows.ts";
import { staleFailure, type Failure, type Result } from "../../store/failure.ts";
import type { KeyHistoryAnswer } from "../../store/store.ts";
import type { ReadMeta } from "../../store/options.ts";
import { notYet, unreadableHistory } from "./failures.ts";
import { domainTable } from "../../base/domain-tables.ts";

/** A state, and the history that leads to it. */
export interface PastReplica {
  readonly machine: Pick<StateMachine, "applied" | "readRows" | "requests">;
  readonly history: PastSources["history"];
  readonly timer?: ReadTimer | undefined;
}

/** A view (`server/state/declared/view.ts`) for reads at a revision. Returns `past` if it does not concern the query. */
export type PastView = (
  past: RowReader,
  query: Query,
  at: { readonly newest: RowReader; readonly revision: number },
) => RowReader;

export interface DeclaresPastView {
  /** Default: a read at a revision shows only stored keys. */
  readonly pastView?: PastView;
}

const pastViews = domainTable((domains: readonly DeclaresPastView[]) =>
  domains.flatMap(({ pastView }) => pastView ?? []),
);

/** A `PastView` throws it if the history lacks changes of its records. */
export class PastUnknown extends Error {
  override name = "PastUnknown";
  readonly failure: Failure;

  constructor(failure: Failure) {
    super(failure.detail);
    this.failure = failure;
  }
}

export interface VersionsQuery {
  readonly key: string;
  /** Begin with the newest version at or before this revision. Default: with the newest of all. */
  readonly revision: number | undefined;
  readonly limit: number;
  /** Maximum bytes of values. The first version is returned even if it is larger. */
  readonly bytesMax: number;
}

export type VersionsAnswer = Result<
  Omit<Extract<KeyHistoryAnswer, { ok: true }>, "ok" | keyof ReadMeta>
>;

/** The answer while the history copies the rows of a large deletion. That ends by itself. */
export const historyBehind: Failure = staleFailure("this node is writing its history; try again");

/** The history of a node that stores none: nothing has changed after the floor. */
export const noHistoryBefore = (floor: Index): PastReplica["history"] => ({
  floor,
  isBehind: false,
  reader: { rowAt: () => undefined, rowsAt: () => [], versions: () => [] },
});

/** Answers a get, a list or a count at `revision`. Throws if the state is damaged. */
export function lookUpAt(
  node: PastReplica,
  query: Query,
  revision: number,
): Result<{ readonly answer: QueryResult }> {
  return readAt(node, revision, (sources) => {
    let past: RowReader = new PastRows(sources, index(revision));
    for (const view of pastViews()) past = view(past, query, { newest: sources.newest, revision });
    // The later pages of a list name the revision of its first page. An earlier state keeps the keys that it had.
    const shown = revision === node.machine.applied.appliedIndex ? rowsShownBy(query, past) : past;
    const rows = node.timer?.timed(shown) ?? shown;
    if (query.type === "get") return { answer: { type: "get", row: rows.get(query.key) } };
    if (query.type === "list") return { answer: list(rows, query) };
    assert(query.type === "count", "only keys are read at a revision");
    return { answer: count(rows, query) };
  });
}

/** Throws if the state is damaged. */
export function lookUpVersions(node: PastReplica, query: VersionsQuery): VersionsAnswer {
  const { key, limit, bytesMax } = query;
  const revision = index(query.revision ?? node.machine.applied.appliedIndex);
  return readAt(node, revision, (sources) => {
    const versions: KeyVersion[] = [];
    const page = { versions, oldestRevision: node.history.floor, revision };
    let bytes = 0;
    for (const version of versionsOf(sources, key, revision)) {
      bytes += version.row?.value.byteLength ?? 0;
      const isFull = versions.length === limit || (versions.length > 0 && bytes > bytesMax);
      if (isFull) return { ...page, more: true };
      versions.push(version);
    }
    return { ...page, more: false };
  });
}

function readAt<T extends object>(
  { machine, history, timer }: PastReplica,
  revision: number,
  read: (sources: PastSources) => T,
): Result<T> {
  const { appliedIndex, appliedTimeMs: timeMs } = machine.applied;
  if (revision > appliedIndex) return notYet(revision, appliedIndex);
  if (revision < history.floor) return compacted(revision, history.floor);
  if (history.isBehind) return historyBehind;
  try {
    return { ok: true, ...machine.readRows((newest) => read({ newest, history, timeMs, timer })) };
  } catch (error) {
    if (error instanceof PastUnknown) return error.failure;
    if (!(error instanceof HistoryUnreadable)) throw error;
    return revision < history.floor ? compacted(revision, history.floor) : unreadableHistory;
  }
}

function compacted(revision: number, oldestRevision: number): Failure {
  const detail =
    `revision ${revision} is no longer in the history of this node, which begins at revision ${oldestRevision}: ` +
    "use a later revision, or ask another node";
  return { ok: false, code: "compacted", detail, oldestRevision };
}
