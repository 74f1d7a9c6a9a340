/**
 * The rows of the reference tables, from the declarations of the product. Comments do not exist at run time, and a metric exists
 * only while a node has its figure, so both are read from the text of the source.
 */

import { globSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { commands } from "../../cmd/commands.ts";
import { clientFlags, keyspaceFlags } from "../../node/config/endpoints.ts";
import { flagHelp, flagUsage, type FlagTable } from "../../node/config/flag.ts";
import { settableLimits } from "../../node/config/limit-settings.ts";
import { nodeFlags } from "../../node/config/node-flags.ts";
import { admissionLimits } from "../../server/api/http/admission-limit.ts";
import { http1Limits, shownHttp1Limits } from "../../server/api/http/http-limits.ts";
import { servedOperations } from "../../server/app/openapi.ts";
import { must } from "../../server/base/assert.ts";
import { defaultLimits } from "../../server/limits.ts";
import { batchPartsMax, batchResultBytesMax } from "../../server/state/commands/batch.ts";
import { jsonDepthMax, jsonValuesMax } from "../../server/store/format/request-json.ts";
import { failureCodes, httpStatusOf } from "../../server/store/failure.ts";
import type { DeclaredRow, RowSources } from "./tables.ts";

const root = join(import.meta.dirname, "../..");
const textOf = (path: string): string => readFileSync(join(root, path), "utf8");
const code = (text: string): string => `\`${text}\``;

/** Marks the flags, variables and placeholders of a help text as code, so that Markdown shows them as they are. */
const markdownOf = (help: string): string =>
  help.replaceAll(/`[^`]*`|(--[a-z-]+|<\w+>|\[\w+\]|\*|\bKV_[\w=]+)/g, (found, bare?: string) =>
    bare === undefined ? found : code(bare),
  );

/** The comment before the property or the constant `name` in a file, as one line. */
function commentOf(path: string, name: string): string {
  const pattern = String.raw`/\*\*((?:[^*]|\*(?!/))*)\*/\s*(?:export const )?${name}\b`;
  const comment = new RegExp(pattern).exec(textOf(path))?.[1];
  if (comment === undefined) throw new Error(`${path}: give ${name} a comment for the manual`);
  return comment.replaceAll(/\n *\*? */g, " ").trim();
}

// ------------------------------------------------------------------ flags

const flagRow = (name: string, flag: FlagTable[string], before = ""): DeclaredRow => ({
  Flag: code(before + flagUsage(name, flag).replaceAll(/[<>]/g, "")),
  Meaning: markdownOf(flagHelp(flag)),
});

const flagRows = (flags: FlagTable): DeclaredRow[] =>
  Object.entries(flags).map(([name, flag]) => flagRow(name, flag));

const sharedFlags: FlagTable = { ...clientFlags, ...keyspaceFlags };

/** Commands share a row if their flag has the same usage and meaning. */
function ownFlagRows(): DeclaredRow[] {
  const uses = [...commands].flatMap(([command, { flags, startsNodes }]) => {
    const shared: FlagTable = startsNodes ? nodeFlags : sharedFlags;
    const own = Object.entries(flags).filter(([name, { help }]) => help !== shared[name]?.help);
    return own.map(([name, flag]) => ({ command, name, flag }));
  });
  const groups = Map.groupBy(uses, ({ name, flag }) => JSON.stringify(flagRow(name, flag)));
  return Array.from(groups.values(), (group) => {
    const { name, flag } = must(group[0], "a group is not empty");
    return flagRow(name, flag, `${group.map(({ command }) => command).join(", ")} `);
  });
}

// ------------------------------------------------------------------ limits

/** The largest unit comes first. */
const byteUnits = { PiB: 2 ** 50, GB: 1e9, MiB: 1 << 20, KiB: 1 << 10, bytes: 1 };
const timeUnits = { d: 86_400_000, min: 60_000, s: 1_000, ms: 1 };

const numberText = (value: number): string => value.toLocaleString("en-US");

/** The value of a limit, in the largest unit that divides it. */
function quantity(name: string, value: number): string {
  const units: Record<string, number> = name.includes("Bytes")
    ? byteUnits
    : name.includes("Ms")
      ? timeUnits
      : {};
  const [unit = "", size = 1] = Object.entries(units).find(([, each]) => value % each === 0) ?? [];
  return `${numberText(value / size)} ${unit}`.trim();
}

function limits(): { name: string; value: number; meaning: string }[] {
  const byFile: Record<string, Readonly<Record<string, number>>> = {
    "server/limits.ts": defaultLimits,
    "server/api/http/http-limits.ts": shownHttp1Limits(http1Limits),
    "server/api/http/admission-limit.ts": admissionLimits,
    "server/state/commands/batch.ts": { batchPartsMax, batchResultBytesMax },
    "server/store/format/request-json.ts": { jsonDepthMax, jsonValuesMax },
  };
  return Object.entries(byFile).flatMap(([path, values]) =>
    Object.entries(values).map(([name, value]) => ({
      name,
      value,
      meaning: commentOf(path, name),
    })),
  );
}

/** The manual leaves these out, because users cannot set them by name, and need not size a request or a timeout by them. */
const internalLimits: readonly string[] = [
  "tickMs",
  "firstElectionTimeoutMs",
  "heartbeatMs",
  "restHeartbeatMs",
  "readLeaseMs",
  "leaderQuietMs",
  "leaderQuietMsMax",
  "heldTakesMax",
  "requestsMax",
  "uncommittedBytesMax",
  "responseWaitMs",
  "responseStallMs",
  "compareMs",
  "countRowsMax",
  "listGoneMax",
  "deadlinesMax",
  "expiredPerEntry",
  "appendBytesMax",
  "inflightMessagesMax",
  "inflightBytesMax",
  "inboxMessagesMax",
  "catchUpTickBytes",
  "applyBytesMax",
  "flushBytes",
  "flushMs",
  "flushPages",
  "flushRows",
  "flushChanges",
  "checkpointBytes",
  "checkpointIdleMs",
  "flushFactor",
  "shrinkTickBytes",
  "shrinkBytes",
  "diskReserveBytes",
  "diskCheckMs",
  "historyMs",
  "historyBytesMax",
  "historyDiskPercent",
  "historyTurnBytes",
  "historySegmentChanges",
  "historySealKeys",
  "logEntriesMax",
  "logTailBytesMin",
  "logBytesMax",
  "snapshotChunkBytes",
  "snapshotWindowBytes",
  "snapshotTickBytes",
  "snapshotLeisureBytes",
  "snapshotTickSteps",
  "snapshotTickMs",
  "snapshotTransfersMax",
  "snapshotRetryMs",
  "snapshotTimeoutMs",
  "snapshotKeptMs",
  "snapshotSaveMs",
  "snapshotResumeMs",
  "caughtUpEntries",
  "knockKeptMs",
  "takeInMs",
  "admissionDelayMs",
  "admissionIntervalMs",
  "admissionInFlightMin",
  "httpStreamsMax",
  "httpReadingBytesMax",
];

const fixedLimitRows = (): DeclaredRow[] =>
  limits()
    .filter(({ name }) => !(name in settableLimits) && !internalLimits.includes(name))
    .map(({ name, value, meaning }) => ({
      Name: code(name),
      Value: quantity(name, value),
      Meaning: meaning,
    }));

const settableLimitRows = (): DeclaredRow[] =>
  limits().flatMap(({ name, value, meaning }) => {
    const bounds = settableLimits[name];
    if (bounds === undefined) return [];
    const range = `${quantity(name, bounds.min)} to ${quantity(name, bounds.max)}`;
    return { Name: code(name), Default: numberText(value), Range: range, Meaning: meaning };
  });

// ------------------------------------------------------------------ metrics

/** `gauge("NAME", "HELP", …)`, or `{ name, type, help }`. `test/e2e/metrics.test.ts` compares the result with real nodes. */
const metricDeclaration =
  /(?:(gauge|counter|histogram)\(\s*|name: )"((?:kv|process)_\w+)",\s*(?:type: "(\w+)",\s*help: )?(?:"([^"]+)")?/g;

const metricRows = (): DeclaredRow[] =>
  globSync("node/**/*.ts", { cwd: root })
    .sort()
    .flatMap((path) =>
      Array.from(textOf(path).matchAll(metricDeclaration), ([, called, name = "", type, help]) => {
        if (help === undefined) throw new Error(`${path}: write the help of ${name} as a literal`);
        const note = (called ?? type) === "histogram" ? " A histogram." : "";
        return { Metric: code(name), Meaning: markdownOf(help) + note };
      }),
    );

/** Only the libraries of unstorage and Deno KV, standbys and archivers use these routes. The OpenAPI document has them. */
const protocolRoute = /^POST \/$|^\w+ \/(?:v1\/unstorage|deno|v2|v1\/log)(?:\/|$)/;

export const declaredRows: RowSources = {
  routes: () =>
    servedOperations
      .filter(({ route }) => !protocolRoute.test(route))
      .map(({ route, summary }) => ({
        Route: code(route),
        Meaning: markdownOf(summary),
      })),
  errors: () =>
    failureCodes.map((name) => ({
      Code: code(name),
      Status: String(httpStatusOf(name)),
      Meaning: commentOf("server/store/failure.ts", name),
    })),
  commands: () =>
    [...commands.values()]
      .filter(({ group }) => group !== null)
      .map(({ usage, help }) => ({ Command: code(usage), Meaning: markdownOf(help) })),
  "node flags": () => flagRows(nodeFlags),
  "shared flags": () => flagRows(sharedFlags),
  "command flags": ownFlagRows,
  limits: fixedLimitRows,
  "settable limits": settableLimitRows,
  metrics: metricRows,
};
