/** Collects what a split has to say about its data. A *problem* would make data unreachable, and stops the split. */

import { shardKeyOf, type ShardLayout } from "../../client/wire/shard-key.ts";
import { quotaBytesMin } from "../../server/domains/keyspaces/placement/decisions.ts";
import { shardsPhrase } from "../../server/domains/keyspaces/placement/phrases.ts";
import type { Row } from "../../server/state/commands/row.ts";
import { byteSizeText } from "../../server/store/format/byte-size.ts";
import { counted } from "../../server/store/format/counted.ts";
import { reply, type ReplyForms } from "../../server/store/format/reply-forms.ts";
import { renderLine } from "../../server/store/format/terminal-text.ts";
import { rowKinds, type RowKind } from "../../server/store/row-transfer.ts";
import { fitsLayout, partedJobText } from "../transfer/jobs.ts";
import { baseOfQueue } from "../transfer/queue-renames.ts";
import { UnfitObjects, type UnfitKind } from "../transfer/unfit-objects.ts";
import { partOfQueue } from "../transfer/unfit-queues.ts";
import type { SplitPlan } from "./split-plan.ts";

interface Size {
  keys: number;
  bytes: number;
}

export interface SplitReport {
  readonly shards: readonly (Size & { readonly shard: number })[];
  /** The numbers of hidden rows, for the kinds that declare `countedAs`. They do not count as keys. */
  readonly [field: `${string}Rows`]: number;
  /** The share of each shard in the quota. Null without a quota. */
  readonly shardBytesMax: number | null;
  readonly largestShardKeys: readonly (Size & { readonly shardKey: string })[];
  readonly problems: readonly string[];
  readonly warnings: readonly string[];
}

/** These limits bound the memory. */
const linesMax = 50_000;
const shardKeysMax = 4_096;
const shownMax = 5;

const raiseQuota = "raise the quota of the new keyspace with kv keyspace set --max-bytes";

const countedKinds = () => rowKinds().flatMap(({ countedAs }) => countedAs ?? []);

export class SplitSurvey {
  readonly #rowCounts = new Map(countedKinds().map(({ field }) => [field, 0]));
  readonly #plan: SplitPlan;
  /** Null unless the data gets its first shards. More shards of an equal depth make nothing unreachable. */
  readonly #firstLayout: ShardLayout | null;
  readonly #objects: UnfitObjects;
  readonly #keyCounts: number[] = [];
  #shardKeys = new Map<string, Size>();
  readonly #problems = new Set<string>();
  readonly #warnings = new Set<string>();

  constructor(plan: SplitPlan) {
    this.#plan = plan;
    this.#firstLayout = plan.parts.length === 1 ? plan.layout : null;
    this.#objects = new UnfitObjects(this.#firstLayout);
  }

  addProblem(text: string): void {
    addLine(this.#problems, text);
  }

  addPartedLease(lease: number, shards: readonly number[]): void {
    const text = `the lease ${lease} has keys or locks on ${shardsPhrase(shards)}, and runs out on each of them; let the program grant one lease for each shard key`;
    addLine(this.#warnings, text);
  }

  addKey(shard: number, row: Row): void {
    this.#keyCounts[shard] = (this.#keyCounts[shard] ?? 0) + 1;
    this.#weigh(row, { keys: 1, bytes: 0 });
    if (this.#firstLayout !== null) this.#objects.add(row);
    this.#checkJobs(row);
  }

  addHidden({ countedAs }: RowKind): void {
    if (countedAs === undefined) return;
    this.#rowCounts.set(countedAs.field, (this.#rowCounts.get(countedAs.field) ?? 0) + 1);
  }

  /** Users reach hidden data through the key of this row, but it counts as no key. */
  addAddress(row: Row, moreBytes: number): void {
    this.#weigh(row, { keys: 0, bytes: moreBytes });
    this.#checkJobs(row);
  }

  #checkJobs(row: Row): void {
    if (this.#firstLayout === null) return;
    const part = partOfQueue(row);
    if (part !== null) this.#checkQueue(baseOfQueue(part.queue));
    const parted = partedJobText(row, this.#firstLayout);
    if (parted !== null) this.addProblem(parted);
  }

  #checkQueue(queue: string): void {
    if (fitsLayout(queue, this.#firstLayout)) return;
    this.addProblem(
      `the name of the queue ${queue} has no whole shard key; use ${this.#plan.renames.flagFor(queue)}, and the new name in the programs`,
    );
  }

  /** Small shard keys are forgotten. So a size is too low if the keys of its shard key are far apart. */
  #weigh({ key, value }: Row, more: Size): void {
    const { layout } = this.#plan;
    if (layout === null) return;
    const shardKey = shardKeyOf(key, layout.depth);
    let size = this.#shardKeys.get(shardKey);
    if (size === undefined) {
      if (this.#shardKeys.size >= shardKeysMax)
        this.#shardKeys = new Map(this.#largest(shardKeysMax / 8));
      this.#shardKeys.set(shardKey, (size = { keys: 0, bytes: 0 }));
    }
    size.keys += more.keys;
    size.bytes += key.length + value.length + more.bytes;
  }

  #largest(count: number): [string, Size][] {
    return [...this.#shardKeys].sort(([, a], [, b]) => b.bytes - a.bytes).slice(0, count);
  }

  report(children: readonly { readonly shard: number; readonly bytes: number }[]): SplitReport {
    const { layout, renames, shardCount, source } = this.#plan;
    const quota = source.keyspace?.maxBytes ?? null;
    const shardBytesMax = quota && Math.floor(quota / shardCount);
    const shards = children.map(({ shard, bytes }) => ({
      shard,
      keys: this.#keyCounts[shard] ?? 0,
      bytes,
    }));
    const ofObjects = (isCertain: boolean): string[] =>
      this.#objects.kinds.flatMap((kind) =>
        kind.isCertain === isCertain ? objectLines(kind, layout) : [],
      );
    const warnings = [
      ...shards
        .filter(({ bytes }) => bytes > (shardBytesMax ?? Infinity))
        .map(
          ({ shard }) =>
            `shard ${shard} exceeds its share of the quota, and rejects new data; ${raiseQuota}`,
        ),
      ...((shardBytesMax ?? Infinity) < quotaBytesMin
        ? [`each shard gets less than ${byteSizeText(quotaBytesMin)} of the quota; ${raiseQuota}`]
        : []),
      ...renames.notes(),
      ...ofObjects(false),
      ...this.#warnings,
    ];
    return {
      shards,
      ...Object.fromEntries(this.#rowCounts),
      shardBytesMax,
      largestShardKeys: this.#largest(shownMax).map(([shardKey, size]) => ({ shardKey, ...size })),
      problems: [...this.#problems, ...ofObjects(true)],
      warnings,
    };
  }
}

function addLine(lines: Set<string>, text: string): void {
  lines.add(lines.size < linesMax ? text : `the list ends after ${linesMax} lines`);
}

/** A wrong depth concerns the whole kind. */
function objectLines(
  { kind, isCertain, ids, hasMore, problem }: UnfitKind,
  layout: ShardLayout | null,
): string[] {
  const doubt = isCertain ? "" : `if ${kind} is a kind of objects, `;
  if (layout?.depth !== 2) return [`${doubt}no object of ${kind} can be called: ${problem}`];
  const remedy = "move its data to an id without braces, delete the object, and make a new backup";
  return [
    ...ids.map((id) => `${doubt}the object ${kind}/${id} cannot be called with shards; ${remedy}`),
    ...(hasMore ? [`${doubt}further objects of ${kind} have braces in their ids`] : []),
  ];
}

export const firstLines = (lines: readonly string[]): string[] => [
  ...lines.slice(0, shownMax).map((line) => renderLine(line)),
  ...(lines.length > shownMax ? [`--dry-run lists ${lines.length - shownMax} more`] : []),
];

const sizeText = ({ keys, bytes }: Size): string =>
  `${counted(keys, "key", "keys")}, ${byteSizeText(bytes)}`;

export const countPhrases = (report: SplitReport): string[] =>
  countedKinds().flatMap(({ field, name }) =>
    report[field] ? `${counted(report[field], "row", "rows")} of ${name}` : [],
  );

export function dryRunReply(report: SplitReport): ReplyForms {
  const { shards, shardBytesMax, largestShardKeys, problems, warnings } = report;
  const quota = shardBytesMax === null ? "" : ` of at most ${byteSizeText(shardBytesMax)}`;
  const lines = [
    ...shards.map((each) => `shard ${each.shard}: ${sizeText(each)}${quota}`),
    ...countPhrases(report),
    ...(largestShardKeys.length > 0 ? ["the largest shard keys:"] : []),
    ...largestShardKeys.map((each) => `  ${each.shardKey}: ${sizeText(each)}`),
    ...problems.map((text) => `problem: ${text}`),
    ...warnings.map((text) => `warning: ${text}`),
  ];
  const remark =
    "nothing was created; stored data does not show transactions across shard keys, so also test the programs with kv/testing";
  return reply(lines.map((line) => renderLine(line)).join("\n"), report, {
    remark,
    isNo: problems.length > 0,
  });
}
