/** Findings as sentences. Keyspaces with the same finding share a line, and so do shards of one keyspace. */

import type { FindingIdentity, KeyspaceHealth } from "../../../store/keyspaces.ts";
import { isAboutDisk, withSharedDiskTexts } from "./disk-findings.ts";
import type { Finding } from "./findings.ts";
import { keyspacesPhrase, nodesPhrase, shardsPhrase } from "../placement/phrases.ts";

interface Line {
  readonly line: string;
  readonly findings: readonly Finding[];
}

export function findingLines(findings: readonly Finding[]): KeyspaceHealth {
  const { problems, warnings } = shownLines(findings);
  return { problems: problems.map(({ line }) => line), warnings: warnings.map(({ line }) => line) };
}

/** The lines of `findingLines`, with the fields by which `kv health` merges the lines of several nodes. */
export function identifiedLines(all: readonly Finding[]): NonNullable<KeyspaceHealth["lines"]> {
  const { problems, warnings } = shownLines(all);
  return [...problems, ...warnings].map(({ line, findings }) => ({
    line,
    findings: findings.map(identityOf),
  }));
}

function identityOf({ cause, nodes, place, text, subject = text }: Finding): FindingIdentity {
  if (place === null) return { cause, nodes, subject };
  const { keyspace, shard } = place;
  return { cause, nodes, keyspace: keyspace.name, ...(shard && { shard: shard.number }) };
}

function shownLines(findings: readonly Finding[]): Record<"problems" | "warnings", Line[]> {
  const shown = withSharedDiskTexts(findings);
  return {
    problems: linesOf(shown.filter(({ isProblem }) => isProblem)),
    warnings: linesOf(shown.filter(({ isProblem }) => !isProblem)),
  };
}

/** Identifies the finding of a line. Percentages and the lags of archives change from one check to the next. */
export const withoutMeasurements = (line: string): string =>
  line.replaceAll(/\d+ %|up to \d+ \w+ behind/g, "");

/** The lines that call nodes down. */
export const downLines = (findings: readonly Finding[]): NonNullable<KeyspaceHealth["down"]> =>
  [...Map.groupBy(findings, ({ text }) => text).values()].flatMap((same) => {
    const nodes = [...new Set(same.flatMap(({ down = [] }) => down))];
    return nodes.length === 0 ? [] : linesOf(same).map(({ line }) => ({ line, nodes }));
  });

function linesOf(findings: readonly Finding[]): Line[] {
  return [...Map.groupBy(findings, ({ text }) => text)].flatMap(([text, same]) => {
    if (same.every(({ place }) => place === null))
      return same.map((each) => ({
        line: each.nodes.length === 0 ? text : `${nodesPhrase(each.nodes)}: ${text}`,
        findings: [each],
      }));
    const groups = [...Map.groupBy(same, shardedKeyspaceOf).values()];
    if (same.every(isAboutDisk))
      return { line: `${groups.map(placesPhrase).join(" and ")}: ${text}`, findings: same };
    return groups.map((own) => ({ line: `${placesPhrase(own)}: ${text}`, findings: own }));
  });
}

const shardedKeyspaceOf = ({ place }: Finding) =>
  place?.shard && place.keyspace.shardDepth ? place.keyspace : null;

function placesPhrase(findings: readonly Finding[]): string {
  const names = keyspacesPhrase(findings.flatMap(({ place }) => place?.keyspace.name ?? []));
  const numbers = findings.flatMap(({ place }) => place?.shard?.number ?? []);
  return findings.some(shardedKeyspaceOf) ? `${names}, ${shardsPhrase(numbers)}` : names;
}
