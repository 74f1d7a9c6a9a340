/** The lines of `kv health`: one for each node, and each finding once. */

import { withoutMeasurements } from "../../server/domains/keyspaces/health/finding-lines.ts";
import { nodesPhrase } from "../../server/domains/keyspaces/placement/phrases.ts";
import { renderLine } from "../../server/store/format/terminal-text.ts";
import type { FindingIdentity, KeyspaceHealth } from "../../server/store/keyspaces.ts";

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
  /** The findings that call nodes down. Absent if the token may not see the findings. */
  readonly down?: readonly DownLine[];
  /** The findings of each line. Absent if the token may not see them. */
  readonly lines?: KeyspaceHealth["lines"];
}

interface Line {
  readonly kind: "problem" | "warning" | "note";
  readonly text: string;
  /** The findings by `keyOf`. Empty if the node has sent only the text. */
  readonly findings: ReadonlyMap<string, FindingIdentity>;
}

export function nodeText({ endpoint, ready, serves, tookMs, detail = "" }: Health): string {
  if (ready) return `${endpoint} is ready (${tookMs} ms)`;
  return `${endpoint} ${serves ? "serves, but reports" : "is not ready:"} ${renderLine(detail)}`;
}

export function findingsText(all: readonly Health[]): string[] {
  const witnesses = all.filter(({ serves }) => serves);
  const found = all.map((health) => withoutContradicted(health, witnesses));
  const witnessed = witnesses.flatMap((health) => linesOf(health, "warning"));
  // Problems come first, because a replica that lags is a problem for its own node, and a warning for the others.
  const lines = [
    ...found.flatMap((health) =>
      linesOf(health, "problem").map((line) =>
        health.serves ? line : withOtherKeyspaces(line, witnessed),
      ),
    ),
    ...found.flatMap((health) => linesOf(health, "warning")),
    ...found.flatMap((health) => linesOf(health, "note")),
  ];
  let shown: Line[] = [];
  for (const line of lines) {
    if (shown.some((other) => covers(other, line))) continue;
    shown = [...shown.filter((other) => other.kind !== line.kind || !covers(line, other)), line];
  }
  return shown.map(({ kind, text }) => `${kind}: ${text}`);
}

const keyOf = ({ cause, nodes, keyspace, shard, subject }: FindingIdentity): string =>
  JSON.stringify([cause, nodes.toSorted((a, b) => a - b), keyspace, shard, subject]);

const linesOf = (health: Health, kind: Line["kind"]): Line[] =>
  (health[`${kind}s`] ?? []).map((text) => {
    const findings = health.lines?.find(({ line }) => line === text)?.findings ?? [];
    return { kind, text, findings: new Map(findings.map((each) => [keyOf(each), each])) };
  });

const areIdentified = (a: Line, b: Line): boolean => a.findings.size > 0 && b.findings.size > 0;

/** Whether `wider` has all findings of `line`. */
function covers(wider: Line, line: Line): boolean {
  if (wider.text === line.text) return true;
  return areIdentified(wider, line)
    ? [...line.findings.keys()].every((key) => wider.findings.has(key))
    : withoutMeasurements(wider.text) === withoutMeasurements(line.text);
}

/** A node that is left behind judges only `default`. Returns the line of another node that says the same of more keyspaces, or `line`. */
function withOtherKeyspaces(line: Line, witnessed: readonly Line[]): Line {
  const isBehind = [...line.findings.values()].some(
    ({ cause, keyspace }) => cause === "replica_behind" && keyspace === "default",
  );
  if (!isBehind) return line;
  const wider = witnessed.find(
    (other) => other.findings.size > line.findings.size && covers(other, line),
  );
  return wider ? { ...wider, kind: line.kind } : line;
}

const downFor = ({ down = [] }: Health): number[] => down.flatMap(({ nodes }) => nodes);

/** A disconnected node takes the other nodes for down. An operator who believes it would restart the nodes that work. */
function withoutContradicted(health: Health, witnesses: readonly Health[]): Health {
  const contradicted = downFor(health).filter(
    (id) => 2 * witnesses.filter((each) => downFor(each).includes(id)).length < witnesses.length,
  );
  if (contradicted.length === 0) return health;
  const { endpoint, down = [], problems = [], warnings = [] } = health;
  const doubted = down.filter(({ nodes }) => nodes.some((id) => contradicted.includes(id)));
  const holds = (text: string): boolean => doubted.every(({ line }) => line !== text);
  const doubt = `${endpoint} cannot reach ${nodesPhrase(contradicted)}, but most ready nodes do not report that; check ${endpoint} and its network first`;
  return {
    ...health,
    problems: problems.filter(holds),
    warnings: [...warnings.filter(holds), doubt],
  };
}
