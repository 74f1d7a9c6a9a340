/** Reads at a revision and the versions of keys, from any node at any moment, compared with the committed changes. */

import type { Life, SimProcess } from "../../lab/process/process.ts";
import { changesIn } from "../../lab/state/changes.ts";
import { claim } from "../../lab/world/trace.ts";
import {
  lookUpAt,
  lookUpVersions,
  type PastReplica,
} from "../../server/replica/requests/past-reads.ts";
import { compareKeys, type KeyRange } from "../../server/state/commands/key-range.ts";
import type { Row } from "../../server/state/commands/row.ts";
import type { Failure } from "../../server/store/failure.ts";
import { rangeOf } from "../../server/store/options.ts";
import type { Random } from "../raft/random.ts";
import type { SimWorld } from "./world.ts";

const keys = ["key-0", "key-1", "twin", "net-1", "mortal-1", "counter"];
const selections = [{}, { prefix: "key-" }, { prefix: "mortal-" }, { start: "key-1", end: "u" }];

const shown = (row: Row | null): string =>
  row === null
    ? "none"
    : `${row.key} ${row.revision} ${row.createRevision} ${row.contentType} ${row.lease} ${row.expiresMs} ${row.value.join()}`;

export class PastReaders {
  readonly #world: SimWorld;
  readonly #random: Random;
  #isOver = false;

  constructor(world: SimWorld) {
    this.#world = world;
    this.#random = world.random.stream("past readers");
  }

  start(): void {
    const { time, options, processes } = this.#world;
    time.after(options.limits.electionTimeoutMs * this.#random.float(), () => {
      if (this.#isOver) return;
      const process = this.#random.pick(processes);
      const { life } = process;
      if (life) process.enterWithDisk(life, () => this.#read(process, life));
      this.start();
    });
  }

  stop(): void {
    this.#isOver = true;
  }

  #read({ id }: SimProcess, { replica, watching }: Life): void {
    const history = watching?.history;
    if (!history) return;
    const past = { machine: replica.machine, history };
    const oldest = Math.max(0, history.floor - 1);
    const revision = oldest + this.#random.below(replica.appliedIndex - oldest + 1);
    const same = (what: string, found: readonly string[], expected: readonly string[]): void =>
      claim(
        found.join("\n") === expected.join("\n"),
        () =>
          `node ${id} answers ${what} at revision ${revision} with\n${found.join("\n").slice(0, 500)}\n` +
          `instead of\n${expected.join("\n").slice(0, 500)}`,
      );
    const failure =
      this.#get(past, revision, same) ??
      this.#list(past, revision, same) ??
      this.#versions(past, revision, same);
    const { coverage } = this.#world;
    if (failure !== null) {
      const isGone = failure.code === "compacted" && revision < history.floor;
      const isDamageOrBusy = failure.code === "stale";
      claim(
        isGone || isDamageOrBusy,
        () => `node ${id} at revision ${revision}: ${failure.detail}`,
      );
      return coverage.add(`a read at a revision was refused: ${failure.code}`);
    }
    coverage.add("a read at a revision was answered");
    if (revision < watching.startIndex) coverage.add("a revision of an earlier life was read");
    if (revision < watching.snapshotIndex) coverage.add("a revision before a snapshot was read");
  }

  #get(past: PastReplica, revision: number, same: Same): Failure | null {
    for (const key of keys) {
      const found = lookUpAt(past, { type: "get", key }, revision);
      if (!found.ok) return found;
      const row = found.answer.type === "get" ? found.answer.row : null;
      same(`get ${key}`, [shown(row)], [shown(changesIn(this.#world).rowAt(key, revision))]);
    }
    return null;
  }

  #list(past: PastReplica, revision: number, same: Same): Failure | null {
    const whole = rangeOf(this.#random.pick(selections));
    const reverse = this.#random.float() < 0.3;
    const goneMax = this.#random.pick([30, 10_000]);
    const shape = { after: null, reverse, limit: 1e6, keysOnly: false, bytesMax: 1e9, goneMax };
    const rows: Row[] = [];
    for (let range: KeyRange | null = whole; range !== null;) {
      const found = lookUpAt(past, { type: "list", range, groups: null, ...shape }, revision);
      if (!found.ok) return found;
      if (found.answer.type !== "list") throw new Error("a list has the result of a list");
      rows.push(...found.answer.rows);
      const { rest } = found.answer;
      // Otherwise this loop would never end, and the simulation would report nothing.
      const isShorter = rest?.start !== range.start || rest.end !== range.end;
      claim(isShorter, () => `a step of a list at revision ${revision} makes no progress`);
      range = rest;
    }
    const isIn = (key: string) =>
      compareKeys(key, whole.start) >= 0 && compareKeys(key, whole.end) < 0;
    const expected = changesIn(this.#world).rowsAt(revision, isIn);
    expected.sort((a, b) => (reverse ? -1 : 1) * compareKeys(a.key, b.key));
    same("a list", rows.map(shown), expected.map(shown));
    return null;
  }

  #versions(past: PastReplica, revision: number, same: Same): Failure | null {
    const changes = changesIn(this.#world);
    const key = this.#random.pick(keys);
    const found = lookUpVersions(past, { key, revision, limit: 20, bytesMax: 1e9 });
    if (!found.ok) return found;
    const { oldestRevision } = found;
    const expected: string[] = [];
    for (let at = revision; expected.length < 20;) {
      const last = changes.lastChange(key, oldestRevision, at);
      const row = changes.rowAt(key, last ?? oldestRevision);
      if (last !== null || row !== null) expected.push(`${last ?? row?.revision} ${shown(row)}`);
      if (last === null) break;
      at = last - 1;
    }
    const versions = found.versions.map((each) => `${each.revision} ${shown(each.row)}`);
    same(`the history of ${key}`, versions, expected);
    return null;
  }
}

type Same = (what: string, found: readonly string[], expected: readonly string[]) => void;
