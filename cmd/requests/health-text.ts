/** The lines of `kv health`: one for each node, and each finding once. */

import { nodesPhrase } from "../../server/features/keyspaces/phrases.ts";
import { renderLine } from "../../server/store/format/terminal-text.ts";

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
}

export function nodeText({ endpoint, ready, serves, tookMs, detail = "" }: Health): string {
  if (ready) return `${endpoint} is ready (${tookMs} ms)`;
  return `${endpoint} ${serves ? "serves, but reports" : "is not ready:"} ${renderLine(detail)}`;
}

export function findingsText(all: readonly Health[]): string[] {
  const witnesses = all.filter(({ serves }) => serves);
  const found = all.map((health) => withoutContradicted(health, witnesses));
  const problems = found.flatMap((health) => health.problems ?? []);
  // A replica that lags is a problem for its own node, and a warning for the others.
  const warnings = found
    .flatMap((health) => health.warnings ?? [])
    .filter((text) => !problems.includes(text));
  const findings = [
    ...problems.map((text) => `problem: ${text}`),
    ...warnings.map((text) => `warning: ${text}`),
    ...found.flatMap(({ notes = [] }) => notes.map((text) => `note: ${text}`)),
  ];
  // Each node measures at its own moment, so their percentages and the lags of archives may differ.
  const measured = /\d+ %|up to \d+ \w+ behind/g;
  return [...new Map(findings.map((line) => [line.replaceAll(measured, ""), line])).values()];
}

/** The nodes that a finding calls down. Nodes of all versions send findings only as sentences. */
const downIn = (text: string): number[] =>
  [...text.matchAll(/nodes? (\d+(?:, \d+)*)(?: and \d+ more)? (?:is|are) down/g)].flatMap(
    ([, ids = ""]) => ids.split(", ").map(Number),
  );

const downFor = ({ problems = [], warnings = [] }: Health): number[] =>
  [...problems, ...warnings].flatMap(downIn);

/** A disconnected node takes the other nodes for down. An operator who believes it would restart the nodes that work. */
function withoutContradicted(health: Health, witnesses: readonly Health[]): Health {
  const contradicted = downFor(health).filter(
    (id) => 2 * witnesses.filter((each) => downFor(each).includes(id)).length < witnesses.length,
  );
  if (contradicted.length === 0) return health;
  const { endpoint, problems = [], warnings = [] } = health;
  const holds = (text: string): boolean => !downIn(text).some((id) => contradicted.includes(id));
  const doubt = `${endpoint} cannot reach ${nodesPhrase(contradicted)}, but most ready nodes do not report that; check ${endpoint} and its network first`;
  return {
    ...health,
    problems: problems.filter(holds),
    warnings: [...warnings.filter(holds), doubt],
  };
}
