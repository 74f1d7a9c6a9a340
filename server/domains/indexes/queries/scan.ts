/**
 * # The scan of a query
 *
 * A scan reads the runs of a plan (`plan.ts`) as ordinary listings of a few hundred rows, the *slices*. It filters each row, and keeps
 * only the page or the totals (`results.ts`). Writes go on between the slices, and the result still shows one instant:
 *
 *   1. The scan notes the applied revision, and follows all later changes of its prefix.
 *   2. It skips each listed row that is newer.
 *   3. A write hands it the replaced row. The scan takes that row, unless it has passed its entry.
 *
 * So a scan needs no history, and writes never restart it. Totals read only the entries of an index if those have all fields of the
 * query. An entry lacks the revision of its key, so such a scan remembers the changed keys for step 2.
 *
 * The searches for older spellings follow the runs (`strays.ts`). They are runs that skip entries, so these steps hold for them too.
 *
 * The first slices are ordinary work. Later ones take turns with those of all other scans (`server/budget/scan-budget.ts`).
 */

import { isProgressOrReceipt, mayBeInQueue } from "../../../../client/wire/queue-data.ts";
import {
  BadValue,
  checkerOf,
  fieldReader,
  matcherOf,
  orderOf,
  UnknownDefault,
  type JsonObject,
  type Place,
  type RowOrder,
} from "../../../../client/wire/query.ts";
import type { Following, ReplicaAccess } from "../../../api/access/replica-access.ts";
import { assert } from "../../../base/assert.ts";
import type { ScanShare } from "../../../budget/scan-budget.ts";
import type { Index } from "../../../raft/entry.ts";
import type { Query } from "../../../state/commands/command.ts";
import { isOverdue } from "../../../state/commands/dates.ts";
import { afterKey, compareKeys, type KeyRange } from "../../../state/commands/key-range.ts";
import type { Row, RowRevisions } from "../../../state/commands/row.ts";
import { rangeBehind } from "../../../state/keys/listing.ts";
import type { KeyFollower, RowChanged } from "../../../state/port/changes.ts";
import { isHidden } from "../../../state/rows/hidden-rows.ts";
import {
  abortedRead,
  conflict,
  staleFailure,
  type Failure,
  type Result,
} from "../../../store/failure.ts";
import { objectIn } from "../state/field-encoding.ts";
import { entriesIn, fieldsOf } from "../state/index-entries.ts";
import { covers } from "../state/index-list.ts";
import { entriesPrefix, entryKey, keyOfEntry } from "../state/index-rows.ts";
import { objectsOfEntries } from "./entry-fields.ts";
import type { Plan, PrefixQuery, Run } from "./plan.ts";
import { QueueData } from "./queue-data.ts";
import { fitsEntry } from "./required-tests.ts";
import { mayHaveTexts, requiredTextsOf } from "./required-texts.ts";
import { Page, resultBytesMax, tooLarge, Totals } from "./results.ts";
import {
  compareStart,
  conditionOf,
  emptyRange,
  hasPassed,
  nullsOf,
  rangeToScan,
} from "./run-range.ts";
import { keepsSpelling, nextValueOf, searchesOf, type Search } from "./strays.ts";

export type ScanAccess = Pick<ReplicaAccess, "responses" | "read" | "follow">;

export interface ScanOptions {
  /** The place of the cursor. */
  readonly after: Place | null;
  readonly scanMax: number;
  readonly signal: AbortSignal | undefined;
  /** Lowers the limit of a page. */
  readonly bytesMax?: number | undefined;
  /** The totals are one part of a count, which begins at this position and ends at `scanMax`. It shows no instant. */
  readonly partFrom?: string | undefined;
}

export interface Scanned {
  readonly revision: Index;
  /** The revision of the last slice. */
  readonly lastRevision: number;
  readonly scanned: number;
  readonly rows: readonly { readonly row: Row; readonly place: Place }[];
  readonly next: Place | null;
  /** With `partFrom`: the position of the next part. */
  readonly nextPart: string | undefined;
  readonly totals: Totals | null;
  readonly conditions: readonly object[];
}

/** The caller replaces it with advice. */
export const overScanMax = tooLarge("the query has read too many keys");

/** The gaps of the searches do not fit into the conditions of a transaction. The caller chooses another plan. */
export const tooManyGaps = tooLarge("the query needs too many conditions");

const [sliceRows, sliceEntries, sliceBytes, sliceGoneMax] = [256, 1_024, 256 << 10, 1_024];
/** A slice costs as much as this many rows, and a row as much as this many bytes. */
const [rowsPerSlice, bytesPerRow] = [8, 512];
/** The work of a scan, in rows, up to which it does not wait for other scans. */
const shortRows = 512;
/** A search reads single entries for this many seeks. If it needs more, its entries are close together. */
const shortSeeks = 32;
/** A transaction has at most 128 conditions, and a plan at most 100 runs for it. */
const conditionsMax = 120;
/** The processor time for a row is below this. */
export const rowMsMax = 0.02;
/** The memory of a held row beside its key and value. */
const rowOverheadBytes = 200;

const tooManyChanges: Failure = {
  ok: false,
  code: "overloaded",
  detail: "too many values have changed during the query; retry, or narrow it with an index",
  retryAfterSeconds: 1,
};

export const replacedState = staleFailure(
  "this node has replaced its data during the query; retry",
);

/** The reason why a value fails the query. */
type Doubt = UnknownDefault | BadValue;

export const unknowable = (key: string, doubt: Doubt): Failure =>
  conflict(doubt.detailFor(key), doubt.reason);

interface RunState {
  readonly run: Run;
  readonly nulls: string | null;
  /** The part that the scan has not passed. */
  left: KeyRange;
  /** The part that the run has read or will read. It is empty for a search. */
  covered: KeyRange;
  /** The rows that the run has taken. */
  count: number;
  readonly search?: Search;
  /** The run whose strays the search looks for. */
  readonly beside?: RunState | undefined;
}

/** A row with a doubt fails the query only if it stays on the page. */
interface Match {
  readonly row: Row;
  readonly doubt: Doubt | null;
}

const isEmpty = ({ start, end }: KeyRange): boolean => compareKeys(start, end) >= 0;

const contains = ({ start, end }: KeyRange, key: string): boolean =>
  compareKeys(key, start) >= 0 && compareKeys(key, end) < 0;

/** Whether the entry belongs to the run, or is a stray that its search looks for. */
const isWanted = ({ search, beside }: RunState, entry: string): boolean =>
  search === undefined || (!(beside && contains(beside.covered, entry)) && search.isStray(entry));

interface SliceOptions {
  /** Reads only the entries of an index. */
  readonly indexOnly: boolean;
  readonly reverse?: boolean;
  readonly rowsMax?: number;
}

export const sliceOf = (
  range: KeyRange,
  { indexOnly, reverse = false, rowsMax = sliceRows }: SliceOptions,
): Query => ({
  type: "list",
  range,
  after: null,
  reverse,
  limit: indexOnly ? sliceEntries : rowsMax,
  keysOnly: indexOnly,
  indexOnly,
  onlyKeys: true,
  bytesMax: sliceBytes,
  goneMax: sliceGoneMax,
  groups: null,
});

/** A listed row may have the key of its entry. */
const keyOf = ({ key }: Row): string => (isHidden(key) ? keyOfEntry(key) : key);

const bytesOf = ({ key, value }: Row): number => key.length + value.byteLength;

export async function scan(
  access: ScanAccess,
  query: PrefixQuery,
  plan: Plan,
  options: ScanOptions,
): Promise<Result<Scanned>> {
  const running = new Scan(access, query, plan, options);
  const following = access.follow(running);
  if (!following.ok) return following;
  const share = access.responses.scans.open();
  try {
    return await running.run(following, share);
  } finally {
    following.end();
    share[Symbol.dispose]();
    access.responses.scans.scannedTotal += running.scanned;
  }
}

class Scan implements KeyFollower {
  scanned = 0;
  readonly #access: ScanAccess;
  readonly #query: PrefixQuery;
  readonly #plan: Plan;
  readonly #options: ScanOptions;
  readonly #matches: ReturnType<typeof matcherOf>;
  readonly #check: ReturnType<typeof checkerOf>;
  readonly #texts: readonly Uint8Array[];
  readonly #order: RowOrder;
  readonly #by: ReturnType<typeof fieldReader> | null;
  readonly #summed: ReturnType<typeof fieldReader> | null;
  readonly #page: Page<Match>;
  readonly #totals: Totals | null;
  readonly #runs: RunState[];
  readonly #queueData: QueueData;
  readonly #conditions: object[] = [];
  /** The keys that the searches have taken. An array can have several strays. */
  readonly #strays = new Set<string>();
  #strayBytes = 0;
  /** The instant of the result. `run` sets it before any change arrives. */
  #start!: Following;
  #lastRevision = 0;
  #replaced: Row[] = [];
  /** All keys that have changed since the start, while the scan reads only entries. */
  #changedKeys: Set<string> | null = null;
  #changeBytes = 0;
  #work = 0;
  #failure: Failure | null = null;

  constructor(access: ScanAccess, query: PrefixQuery, plan: Plan, options: ScanOptions) {
    this.#access = access;
    this.#query = query;
    this.#plan = plan;
    this.#options = options;
    this.#matches = matcherOf(query);
    this.#check = checkerOf(query);
    this.#texts = requiredTextsOf(query, plan.narrowing);
    const order = (this.#order = orderOf(query));
    const reader = (field?: string) => (field === undefined ? null : fieldReader(field, query));
    this.#by = reader(query.totals?.by);
    this.#summed = reader(query.totals?.sum);
    this.#page = new Page(query, order, options.bytesMax);
    this.#totals = query.totals === undefined ? null : new Totals(query);
    this.#queueData = new QueueData(access);
    const seek = { query, plan, order, after: options.after };
    const runs = plan.runs.map((run): RunState => {
      const left = rangeToScan(run, seek);
      return { run, nulls: nullsOf(plan, run), left, covered: left, count: 0 };
    });
    this.#runs = [...runs, ...this.#searchesBeside(runs)];
    if (options.partFrom !== undefined) {
      const from = this.#positionPrefix + options.partFrom;
      this.#runs.sort((a, b) => compareKeys(a.left.start, b.left.start));
      for (const state of this.#runs)
        if (compareKeys(from, state.left.start) > 0) state.left = { ...state.left, start: from };
    }
  }

  #searchesBeside(runs: readonly RunState[]): RunState[] {
    const { index, searched } = this.#plan;
    if (index === null) return [];
    return searched.flatMap((narrowing) => {
      const beside = runs.find((state) => state.run === narrowing.run);
      const run = { ...narrowing.run, depth: narrowing.run.leads.length, reverse: false };
      const state = { run, beside, nulls: null, covered: emptyRange, count: 0 };
      return searchesOf(index, this.#query, narrowing).map((search) => ({
        ...state,
        search,
        left: search.range,
      }));
    });
  }

  get #positionPrefix(): string {
    return this.#plan.index === null ? "" : entriesPrefix(this.#plan.index.id);
  }

  // ------------------------------------------------------------------ called by the state machine

  #concerns(key: string): boolean {
    if (this.#options.partFrom !== undefined) return false;
    return this.#failure === null && key.startsWith(this.#query.prefix) && !isHidden(key);
  }

  wantsRowBefore(key: string, { revision }: RowRevisions): boolean {
    if (revision > this.#start.revision || !this.#concerns(key)) return false;
    return this.#mayBeAhead(key) || this.#queueData.wantsReplaced(key);
  }

  #mayBeAhead(key: string): boolean {
    const [only, other] = this.#runs;
    return (
      this.#plan.index !== null ||
      other !== undefined ||
      (only !== undefined && contains(only.left, key))
    );
  }

  changed(key: string, _: Row | null, change?: RowChanged): void {
    if (change === undefined || !this.#concerns(key)) return;
    if (this.#changedKeys?.has(key) === false) {
      this.#changedKeys.add(key);
      this.#changeBytes += key.length + rowOverheadBytes;
    }
    const { rowBefore } = change;
    if (rowBefore !== null && this.wantsRowBefore(key, rowBefore)) {
      const [isAhead, isKept] = [this.#mayBeAhead(key), this.#queueData.wantsReplaced(key)];
      if (isAhead) this.#replaced.push(rowBefore);
      if (isKept) this.#queueData.keepReplaced(rowBefore);
      const bytes = bytesOf(rowBefore) + rowOverheadBytes;
      this.#changeBytes += (Number(isAhead) + Number(isKept)) * bytes;
    }
    if (this.#changeBytes > resultBytesMax) this.#fail(tooManyChanges);
  }

  replaced(): void {
    this.#fail(replacedState);
  }

  #fail(failure: Failure): void {
    this.#failure ??= failure;
    this.#replaced = [];
  }

  // ------------------------------------------------------------------ slices

  async run(start: Following, share: ScanShare): Promise<Result<Scanned>> {
    this.#start = start;
    this.#lastRevision = start.revision;
    // An entry does not tell whether its key is overdue.
    if (this.#plan.isCovering && !start.mayHaveOverdue) this.#changedKeys = new Set();
    for (const state of this.#runs) {
      const failure = await this.#scanRun(state, share);
      if (failure === overScanMax && this.#options.partFrom !== undefined) break;
      if (failure !== null) return failure;
    }
    const rest = this.#runs.find(({ left }) => !isEmpty(left))?.left;
    const page = this.#page;
    const doubted = page.items.find(({ item }) => item.doubt !== null)?.item;
    if (doubted?.doubt) return unknowable(doubted.row.key, doubted.doubt);
    return (
      page.failure ?? {
        ok: true,
        revision: start.revision,
        lastRevision: this.#lastRevision,
        scanned: this.scanned,
        rows: page.items.map(({ item, place }) => ({ row: start.withTimeLeft(item.row), place })),
        next: page.next,
        nextPart: rest?.start.slice(this.#positionPrefix.length),
        totals: this.#totals,
        conditions: this.#conditions,
      }
    );
  }

  async #scanRun(state: RunState, share: ScanShare): Promise<Failure | null> {
    const { run } = state;
    const { prefix, limit = sliceRows, conditions } = this.#query;
    const { bound } = this.#page;
    if (bound !== null && compareStart(this.#order, run.leads, bound) > 0) {
      state.left = emptyRange;
      return null;
    }
    state.search?.narrow({ order: this.#order, after: this.#options.after, bound });
    let last: string | undefined;
    // One more row tells whether a further page exists.
    let rowsMax = run.depth > run.leads.length ? limit + Number(conditions !== true) : sliceRows;
    for (let slices = 0; !isEmpty(state.left); slices++, rowsMax *= 4) {
      if (state.search !== undefined && slices < shortSeeks) rowsMax = 1 + state.count;
      const isLong = this.#work > shortRows;
      // A client that has closed its direction of the connection still gets a short result.
      const stop = isLong ? await share.nextSlice() : null;
      if (stop !== null || (isLong && this.#options.signal?.aborted)) return stop ?? abortedRead;
      const [spend, workBefore] = [isLong && this.#access.responses.scans.time(), this.#work];
      const slice = await this.#slice(state, Math.min(rowsMax, sliceRows));
      if (spend) spend((this.#work - workBefore) * rowMsMax);
      if (!slice.ok) return slice;
      ({ last } = slice);
      const heldBytes =
        this.#page.bytes + (this.#totals?.bytes ?? 0) + this.#changeBytes + this.#strayBytes;
      const failure = this.#failure ?? this.#totals?.failure ?? share.hold(heldBytes);
      if (failure !== null) return failure;
      if (this.scanned > this.#options.scanMax && !this.#endsEarly(state, slice.passed))
        return overScanMax;
      if (!this.#hasRoomFor(state.search?.gaps ?? [])) return tooManyGaps;
    }
    if (conditions !== true) return null;
    for (const { count, ...bounds } of state.search?.gaps ?? [{ count: state.count }]) {
      const seen = { revision: this.#start.revision, count, last };
      this.#conditions.push(conditionOf(prefix, this.#plan, { ...run, ...bounds }, seen));
    }
    return null;
  }

  #hasRoomFor(gaps: Search["gaps"]): boolean {
    const fits = gaps.every(({ start, end = "" }) => fitsEntry(start) && fitsEntry(end));
    return fits && this.#conditions.length + gaps.length <= conditionsMax;
  }

  /** `passed` is the last entry that the slice has read. */
  #endsEarly(state: RunState, passed: string | null): boolean {
    const { prefix, mayEndEarly, orderBy = [] } = this.#query;
    const isByKey = orderBy.length === 0 && state.run.isSorted && this.#runs.length === 1;
    if (mayEndEarly !== true || !isByKey) return false;
    if (passed === null || isEmpty(state.left)) return true;
    this.#page.endAt([keyOfEntry(passed).slice(prefix.length)]);
    state.left = emptyRange;
    return true;
  }

  /** `last` is the key at which the run has ended early. */
  async #slice(
    state: RunState,
    rowsMax: number,
  ): Promise<Result<{ readonly last?: string; readonly passed: string | null }>> {
    const { index } = this.#plan;
    const { reverse } = state.run;
    const indexOnly = this.#changedKeys !== null && state.search === undefined;
    const slice = sliceOf(state.left, { indexOnly, reverse, rowsMax });
    const found = await this.#access.read(slice, { level: "local" });
    if (!found.ok) return found;
    assert(found.answer.type === "list", "a list has a result of its type");
    const { rows, more, last: passed, rest } = found.answer;
    // Writes may replace further rows meanwhile.
    for (let left = indexOnly ? [] : rows; ; left = []) {
      const doubted = [...left, ...this.#replaced].filter((row) =>
        this.#queueData.isInDoubt(keyOf(row), row),
      );
      if (doubted.length === 0) break;
      const instant = this.#options.partFrom === undefined ? this.#start.revision : Infinity;
      for (const row of doubted) {
        const failure = await this.#queueData.examine(keyOf(row), row, instant);
        if (failure !== null) return failure;
      }
    }
    if (!this.#start.isCurrent()) return replacedState;
    this.#lastRevision = found.revision;
    this.#work += rowsPerSlice + (rest === null ? 0 : sliceRows);

    if (indexOnly && index !== null) {
      const objects = objectsOfEntries(index, rows, this.#query);
      if (objects === null || rows.some(({ key }) => this.#needsValue(keyOfEntry(key)))) {
        this.#changedKeys = null;
        return { ok: true, passed: null };
      }
      this.#takeReplaced();
      for (const [at, { key: entry }] of rows.entries()) {
        const key = keyOfEntry(entry);
        if (this.#changedKeys?.has(key) === true) continue;
        this.scanned++;
        this.#work += 1 / 4;
        this.#count(objects[at] as JsonObject, key);
      }
    } else {
      const taken = this.#takeReplaced();
      for (const listed of rows) {
        const key = index === null ? listed.key : keyOfEntry(listed.key);
        this.#work += 1 + listed.value.byteLength / bytesPerRow;
        const isNewer =
          listed.revision > this.#start.revision && this.#options.partFrom === undefined;
        if (this.#skips(state, listed) || isNewer || taken?.has(key) === true) continue;
        if (!this.#take(state, listed.key, key, listed)) continue;
        const end = reverse ? { start: listed.key } : { end: afterKey(listed.key) };
        state.covered = { ...state.covered, ...end };
        state.left = emptyRange;
        return { ok: true, last: key, passed };
      }
    }
    const isDone = !more || (rest === null && passed === null);
    const left = isDone ? emptyRange : (rest ?? rangeBehind(state.left, passed as string, reverse));
    // A search may have skipped beyond the slice.
    if (isDone || compareKeys(left.start, state.left.start) >= 0) state.left = left;
    return { ok: true, passed };
  }

  /** Whether a search passes over the listed entry. It then continues at the next place where a stray can be. */
  #skips(state: RunState, { key }: Row): boolean {
    const { search, beside, left } = state;
    if (search === undefined) return false;
    if (!contains(left, key)) return true;
    if (isWanted(state, key)) return false;
    const start = beside && contains(beside.covered, key) ? beside.covered.end : search.pass(key);
    if (compareKeys(start, left.start) > 0) state.left = { ...left, start };
    return true;
  }

  /** Whether only the value tells if the key belongs to a queue or to a nested store. */
  #needsValue(key: string): boolean {
    const { prefix, required } = this.#query;
    return mayBeInQueue(key) || (required !== undefined && key.includes("/", prefix.length));
  }

  /** Takes the replaced rows that the scan has not passed. Returns the keys of all replaced rows. */
  #takeReplaced(): ReadonlySet<string> | null {
    if (this.#replaced.length === 0) return null;
    const { index } = this.#plan;
    const rows = this.#replaced.splice(0);
    for (const row of rows) {
      const { key } = row;
      this.#changeBytes -= bytesOf(row) + rowOverheadBytes;
      this.#work += 2 + row.value.byteLength / bytesPerRow;
      if (index !== null && !covers(index, key)) continue;
      for (const entry of this.#entriesOf(key, row))
        for (const state of this.#runs)
          if (contains(state.left, entry) && isWanted(state, entry))
            this.#take(state, entry, key, row);
    }
    return new Set(rows.map(({ key }) => key));
  }

  #entriesOf(key: string, { value }: Row): string[] {
    const { index } = this.#plan;
    if (index === null) return [key];
    return entriesIn(fieldsOf(index, objectIn(value))).map((each) => entryKey(index.id, each, key));
  }

  // ------------------------------------------------------------------ rows

  /** Returns true if no later row of the run can change the result. `row` may have the key of its entry. */
  #take(state: RunState, entry: string, key: string, row: Row): boolean {
    state.search?.noteStray();
    if (state.search !== undefined && !this.#isNewStray(key, row)) return false;
    state.count++;
    this.scanned++;
    if (state.nulls !== null && entry.startsWith(state.nulls)) return false;
    if (!this.#mayEnd(state.run) && !mayHaveTexts(row.value, this.#texts)) return false;
    const object = this.#isShown(key, row) ? objectIn(row.value) : null;
    if (object === null) return false;
    if (this.#totals === null)
      return this.#place(state.run, object, key, row) && this.#isInOrder(state.run, entry);
    this.#count(object, key);
    return false;
  }

  /** False if the row comes to the result through another entry. */
  #isNewStray(key: string, row: Row): boolean {
    const entries = this.#entriesOf(key, row);
    const isCovered = (entry: string) => this.#runs.some(({ covered }) => contains(covered, entry));
    if (this.#strays.has(key) || (entries.length > 1 && entries.some(isCovered))) return false;
    this.#strays.add(key);
    this.#strayBytes += key.length + rowOverheadBytes;
    return true;
  }

  /** An entry with an older spelling tells nothing about the entries after it. */
  #isInOrder(run: Run, entry: string): boolean {
    const { index } = this.#plan;
    const field = index?.fields[run.equals.length];
    if (index === null || field === undefined || this.#query.foldings === undefined) return true;
    return keepsSpelling(field, nextValueOf(index, run, entry), this.#query);
  }

  /** If true, the place of any row can end the run, also of a row that does not match. */
  #mayEnd({ depth, leads }: Run): boolean {
    return depth > leads.length && this.#page.bound !== null;
  }

  #isShown(key: string, row: Row): boolean {
    const { expiresMs, contentType } = row;
    if (isOverdue(expiresMs, this.#start.now) || this.#queueData.has(row)) return false;
    return contentType === null || !isProgressOrReceipt({ key, contentType });
  }

  #count(object: JsonObject, key: string): void {
    const name = key.slice(this.#query.prefix.length);
    try {
      if (!this.#matches(object, name)) return;
      this.#check(object, name);
      const part = this.#summed?.(object, name);
      this.#totals?.add(this.#by?.(object, name) ?? null, 1, typeof part === "number" ? part : 0);
    } catch (error) {
      this.#fail(unknowable(key, doubtIn(error)));
    }
  }

  #place(run: Run, object: JsonObject, key: string, row: Row): boolean {
    const name = key.slice(this.#query.prefix.length);
    const page = this.#page;
    const order = this.#order;
    const { after } = this.#options;
    let isMatch = true;
    let doubt: Doubt | null = null;
    try {
      isMatch = this.#matches(object, name);
    } catch (error) {
      doubt = doubtIn(error);
    }
    if (!isMatch && !this.#mayEnd(run)) return false;
    let place: Place;
    try {
      place = order.placeOf(object, name);
    } catch (error) {
      if (isMatch) this.#fail(unknowable(key, doubtIn(error)));
      return false;
    }
    const isOwn = run.isShared !== true || run.leads.every((lead, at) => lead === place[at]);
    if (
      isMatch &&
      isOwn &&
      page.admits(place) &&
      (after === null || order.compare(place, after) > 0)
    ) {
      try {
        this.#check(object, name);
      } catch (error) {
        doubt = doubtIn(error);
      }
      page.add({ row: row.key === key ? row : { ...row, key }, doubt }, place, bytesOf(row));
    }
    const query = this.#query;
    return this.#mayEnd(run) && hasPassed(run, place, page.bound as Place, { query, order });
  }
}

function doubtIn(error: unknown): Doubt {
  if (error instanceof UnknownDefault || error instanceof BadValue) return error;
  throw error;
}
