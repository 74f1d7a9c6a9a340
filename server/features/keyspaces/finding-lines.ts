/** Findings as sentences. Keyspaces with the same finding share a line, and so do shards of one keyspace. */

import { groupedBy } from "../../state/commands/grouped.ts";
import type { KeyspaceHealth } from "../../store/keyspaces.ts";
import { isAboutDisk, withSharedDiskTexts } from "./disk-findings.ts";
import type { Finding } from "./findings.ts";
import { keyspacesPhrase, nodesPhrase, shardsPhrase } from "./phrases.ts";

export function findingLines(findings: readonly Finding[]): KeyspaceHealth {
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
  [...groupedBy(findings, ({ text }) => text).values()].flatMap((same) => {
    const nodes = [...new Set(same.flatMap(({ down = [] }) => down))];
    return nodes.length === 0 ? [] : linesOf(same).map((line) => ({ line, nodes }));
  });

function linesOf(findings: readonly Finding[]): string[] {
  return [...groupedBy(findings, ({ text }) => text)].flatMap(([text, same]) => {
    const places = same.flatMap(({ place }) => place ?? []);
    if (places.length === 0)
      return same.map(({ nodes }) =>
        nodes.length === 0 ? text : `${nodesPhrase(nodes)}: ${text}`,
      );
    const groups = groupedBy(places, ({ keyspace, shard }) =>
      keyspace.shardDepth && shard ? keyspace : null,
    );
    const subjects = [...groups].map(([sharded, own]) => {
      const names = keyspacesPhrase(own.map(({ keyspace }) => keyspace.name));
      const numbers = own.flatMap(({ shard }) => shard?.number ?? []);
      return `${names}${sharded ? `, ${shardsPhrase(numbers)}` : ""}`;
    });
    if (same.every(isAboutDisk)) return `${subjects.join(" and ")}: ${text}`;
    return subjects.map((subject) => `${subject}: ${text}`);
  });
}
