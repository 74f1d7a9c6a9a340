/** The record of a run: what a program has seen, in a form that is equal for two runs of one version. */

import type { Change, Entry } from "../../../client/client.ts";
import { type DrawnProgram, isPlaceholder, type ProgramStep } from "./program.ts";
import { plainData } from "./results.ts";

export type StepOutcome =
  | { readonly result: unknown }
  | { readonly exitCode: number | null; readonly output: string };

export interface ObservedRound {
  /** In the order of the steps. */
  readonly results: readonly StepOutcome[];
  readonly changes: readonly Change[];
  /** All entries after the round. */
  readonly stored: readonly Entry[];
  /** A revision after all revisions of the round. */
  readonly mark: number;
}

interface ObservedRun {
  readonly lease: number;
  readonly firstRevision: number;
  /** A revision before the preparation of the program. */
  readonly start: number;
  /** A revision between the preparation and the first round. */
  readonly mark: number;
  readonly rounds: readonly ObservedRound[];
}

export interface StepRecord {
  /** By aspect. A difference in one aspect usually causes differences in the later ones. */
  readonly effects: Readonly<Record<string, unknown>>;
  /** By aspect: whether the writes of the step are apart from those of other steps. Empty if the manual leaves that open. */
  readonly separation: Readonly<Record<string, "own" | "shared">>;
}

/** By round and step. */
export type ProgramRecord = readonly (readonly StepRecord[])[];

/** What depends on the clock or on chance. */
const unsteadyTexts: readonly (readonly [RegExp, string])[] = [
  [/\b(?:\d{14}(?:\.\d{14})?-)?[\da-f]{20}\b/g, "JOB"],
  // A backup counts what earlier programs have left, such as leases.
  [/\d+ rows of cluster/g, "N rows of cluster"],
  [/\bkv_[\da-f]{12}_[\w-]+/g, "SECRET"],
  [/\b(?:[\da-f]{12}|[\da-f]{32})\b/g, "ID"],
  [/[^\s"]*kv-e2e-\w+/g, "DIRECTORY"],
  [/\d{4}-\d\d-\d\d[T ]\d\d:\d\d[\d:.]*Z?/g, "TIME"],
  [/(?<![\w/-])(?:\d+(?:\.\d+)? ?(?:ms|s|min|m|h|d)(?![a-z/]) ?)+/g, "DURATION "],
  [/127\.0\.0\.1:\d+/g, "ENDPOINT"],
  [/ {2,}/g, " "],
];

/** Times to live are whole hours, and a program takes far less than this. */
const timeStepMs = 30 * 60_000;

/**
 * Returns a function that replaces each revision by a name. The name has the round, which shows the order, and the place among the
 * writes of `prefix`, which shows equality. The order among the steps of one round is not determined.
 */
function steadying(run: ObservedRun, prefix: string): (value: unknown) => unknown {
  const marks = [run.start, run.mark, ...run.rounds.map(({ mark }) => mark)];
  const changes = run.rounds.flatMap((round) => round.changes);
  const writes = [
    ...new Set(changes.filter(({ key }) => key.startsWith(prefix)).map(({ revision }) => revision)),
  ];
  const nameOf = (number: number): string | null => {
    if (number === run.lease) return "$lease";
    if (number === run.firstRevision) return "$firstRevision";
    const round = marks.findLastIndex((mark) => mark <= number);
    if (round < 0 || round === marks.length - 1) return null;
    const place = writes.filter((each) => each >= (marks[round] ?? 0)).indexOf(number);
    return place < 0 ? `<round ${round}>` : `<round ${round} write ${place + 1}>`;
  };
  const steady = (value: unknown, field = ""): unknown => {
    if (typeof value === "number") {
      return field.endsWith("Ms")
        ? Math.round(value / timeStepMs) * timeStepMs
        : (nameOf(value) ?? value);
    }
    if (typeof value === "string") {
      const text = unsteadyTexts.reduce(
        (each, [pattern, name]) => each.replaceAll(pattern, name),
        value,
      );
      return text.replaceAll(/\b\d{4,}\b/g, (digits) => nameOf(Number(digits)) ?? digits);
    }
    if (Array.isArray(value)) return value.map((each) => steady(each));
    if (typeof value !== "object" || value === null) return value;
    return Object.fromEntries(
      Object.entries(value).map(([name, each]) => [name, steady(each, name)]),
    );
  };
  return steady;
}

/** JSON is compared by its fields. */
function parsedOutput(output: string): unknown[] {
  return output.split("\n").map((line): unknown => {
    try {
      return /^[[{]/.test(line) ? JSON.parse(line) : line;
    } catch {
      return line;
    }
  });
}

/** The changes as a watcher groups them: each group ends with `last`. */
function groupsOf(changes: readonly Change[]): Change[][] {
  const groups: Change[][] = [[]];
  for (const change of changes) {
    groups.at(-1)?.push(change);
    if (change.last) groups.push([]);
  }
  return groups;
}

/** Every manual lets a `put` or a `delete` share a revision if it has no option other than `signal`. */
function mayShare(step: ProgramStep): boolean {
  if (step.kind === "command") return true;
  return step.calls.some((call) => {
    const { name, args = [] } = call.at(-1) ?? { name: "" };
    const options = args[name === "put" ? 2 : 1] ?? {};
    const isPlain =
      isPlaceholder(options) ||
      Object.values(options).every(
        (each) => isPlaceholder(each) && ["signal", "undefined"].includes(each.$),
      );
    return isPlain && (name === "delete" || (name === "put" && call.length === 1));
  });
}

function stepRecordOf(
  step: ProgramStep,
  observed: StepOutcome | undefined,
  round: ObservedRound,
): StepRecord {
  const isOwn = ({ key }: { readonly key: string }): boolean => key.startsWith(step.prefix);
  const ownGroups = groupsOf(round.changes).filter((group) => group.some(isOwn));
  const effects = {
    ...(observed !== undefined && "output" in observed
      ? { "exit code": observed.exitCode, output: parsedOutput(observed.output) }
      : observed),
    "stored data": plainData(round.stored.filter(isOwn)),
    changes: ownGroups.map((group) =>
      group
        .filter(isOwn)
        .map(({ type, key, value, revision, contentType }) =>
          plainData({ type, key, value, revision, contentType }),
        ),
    ),
  };
  if (ownGroups.length === 0 || mayShare(step)) return { effects, separation: {} };
  const revisions = new Set(round.changes.filter(isOwn).map(({ revision }) => revision));
  const separationOf = (changes: readonly Change[]) => (changes.every(isOwn) ? "own" : "shared");
  const separation = {
    revision: separationOf(round.changes.filter(({ revision }) => revisions.has(revision))),
    "group of a watcher": separationOf(ownGroups.flat()),
  } as const;
  return { effects, separation };
}

export function recordOf(program: DrawnProgram, run: ObservedRun): ProgramRecord {
  return run.rounds.map((round, at) =>
    (program.rounds[at] ?? []).map((step, place) => {
      const { effects, separation } = stepRecordOf(step, round.results[place], round);
      return { effects: steadying(run, step.prefix)(effects) as StepRecord["effects"], separation };
    }),
  );
}
