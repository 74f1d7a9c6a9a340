/** The lines of `kv health`: one for each node, and each finding once. */

import { withoutMeasurements } from "../../server/features/keyspaces/finding-lines.ts";
import { nodesPhrase } from "../../server/features/keyspaces/phrases.ts";
import { renderLine } from "../../server/store/format/terminal-text.ts";

interface DownLine {
  readonly line: string;
  readonly nodes: readonly number[];
}

export interface Health {
  readonly endpoint: string;
  readonly ready: boolean;
  /** Its `/readyz` is 200, even if it reports problems. */
  readonly serves: boolean;
  readonly tookMs: number;
  /** The reason why the node is not ready. */
  readonly detail?: string;
  /** Present if there are findings about keyspaces or idempotency keys. A problem makes the node count as not ready. */
  readonly problems?: readonly string[];
  readonly warnings?: readonly string[];
  /** Present if self-repair or an archive has something to say, and the token may see it. */
  readonly notes?: readonly string[];
  /** The findings that call nodes down. Absent for a node of 1.0.0 or earlier. */
  readonly down?: readonly DownLine[];
}

export function nodeText({ endpoint, ready, serves, tookMs, detail = "" }: Health): string {
  if (ready) return `${endpoint} is ready (${tookMs} ms)`;
  return `${endpoint} ${serves ? "serves, but reports" : "is not ready:"} ${renderLine(detail)}`;
}

export function findingsText(all: readonly Health[]): string[] {
  const witnesses = all.filter(({ serves }) => serves);
  const found = all.map((health) => withoutContradicted(health, witnesses));
  const witnessed = witnesses.flatMap(({ warnings = [] }) => warnings);
  const problems = found.flatMap(({ serves, problems: own = [] }) =>
    serves ? own : own.map((line) => withOtherKeyspaces(line, witnessed)),
  );
  // A replica that lags is a problem for its own node, and a warning for the others.
  const warnings = found
    .flatMap((health) => health.warnings ?? [])
    .filter((text) => !problems.includes(text));
  const findings = [
    ...problems.map((text) => `problem: ${text}`),
    ...warnings.map((text) => `warning: ${text}`),
    ...found.flatMap(({ notes = [] }) => notes.map((text) => `note: ${text}`)),
  ];
  return [...new Map(findings.map((line) => [withoutMeasurements(line), line])).values()];
}

/** A node that is left behind judges only `default`. Returns the line of another node that says the same of more keyspaces, or `line`. */
function withOtherKeyspaces(line: string, witnessed: readonly string[]): string {
  const text = /^keyspace default(: .*)/.exec(line)?.[1];
  const isWider = (other: string): boolean =>
    text !== undefined && other.endsWith(text) && /^[^:]* default[ ,:]/.test(other);
  return witnessed.find(isWider) ?? line;
}

/** Nodes of 1.0.0 and earlier send findings only as sentences, in these words. */
const releasedWords = /nodes? (\d+(?:, \d+)*)(?: and \d+ more)? (?:is|are) down/g;

const downLinesOf = ({ down, problems = [], warnings = [] }: Health): readonly DownLine[] =>
  down ??
  [...problems, ...warnings].flatMap((line) =>
    [...line.matchAll(releasedWords)].map(([, ids = ""]) => ({
      line,
      nodes: ids.split(", ").map(Number),
    })),
  );

const downFor = (health: Health): number[] => downLinesOf(health).flatMap(({ nodes }) => nodes);

/** A disconnected node takes the other nodes for down. An operator who believes it would restart the nodes that work. */
function withoutContradicted(health: Health, witnesses: readonly Health[]): Health {
  const contradicted = downFor(health).filter(
    (id) => 2 * witnesses.filter((each) => downFor(each).includes(id)).length < witnesses.length,
  );
  if (contradicted.length === 0) return health;
  const { endpoint, problems = [], warnings = [] } = health;
  const doubted = downLinesOf(health).filter(({ nodes }) =>
    nodes.some((id) => contradicted.includes(id)),
  );
  const holds = (text: string): boolean => doubted.every(({ line }) => line !== text);
  const doubt = `${endpoint} cannot reach ${nodesPhrase(contradicted)}, but most ready nodes do not report that; check ${endpoint} and its network first`;
  return {
    ...health,
    problems: problems.filter(holds),
    warnings: [...warnings.filter(holds), doubt],
  };
}
