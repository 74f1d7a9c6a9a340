/** The first view: whether the cluster works, in words, then the load, and a line for each node. */

import { ownToken, rightsOfOwn } from "./access.ts";
import { askNode } from "./api.ts";
import { h, icon, liveTable, refresh, setText, spark, stacked, type Child } from "./dom.ts";
import { bytesText, countText, durationText } from "./format.ts";
import { quantileMs, rateBetween, type Rate, type Totals } from "./figures/rates.ts";
import { tell, type OpenView } from "./open-view.ts";
import { confirmed, errorNote, note, sentence, showHeadline, type View } from "./view.ts";

/** The answer to `GET /v1/nodes`. Fields that only a node itself knows are missing if it has not told them. */
interface Nodes {
  readonly nodeId: number;
  readonly leaderId: number | null;
  readonly commitIndex: number;
  readonly nodes: readonly ClusterNode[];
}

/** The response to `GET /v1/health`. */
interface Findings {
  readonly problems: readonly string[];
  readonly warnings: readonly string[];
  readonly notes?: readonly string[];
}

/** The response to `GET /v1/repair`. */
interface Repair {
  /** The nodes that an operator keeps leaders off. */
  readonly evicted?: readonly number[];
}

const noFindings: Findings = { problems: [], warnings: [] };

const unknownFindings = (error: unknown): Findings => ({
  problems: [],
  warnings: [`the health of the cluster is not known: ${(error as Error).message}`],
});

interface ClusterNode {
  readonly id: number;
  readonly http: string;
  readonly role: string;
  readonly reachable: boolean;
  readonly appliedIndex?: number;
  readonly behind?: number;
  /** The age of the node's own figures. */
  readonly ageMs?: number;
  readonly disk?: { readonly freeBytes: number; readonly state: "ok" | "low" };
  readonly residentBytes?: number;
  readonly version?: string;
  readonly leftBehind?: boolean;
  readonly sickness?: string;
  readonly requests?: Totals["requests"];
  readonly latency?: Totals["latency"];
}

/** Totals of a node that are closer together are the same ones, or say too little. */
const samplesMs = 500;
/** A node that lacks more entries has fallen behind. Under load, a few thousand are normal. */
const behindMax = 20_000;
/** A node whose figures are older has not answered the last question. */
const silentMs = 1_500;

/** The error of a transfer stays at least this long if the page does not see its cause. */
const refusalMs = 10_000;

/** The result of a transfer. `isOver` is asked after each look, and the result is removed once it is true. */
interface Transfer {
  readonly said: HTMLElement;
  readonly isOver: (answer: Nodes) => boolean;
}

let others: readonly ClusterNode[] = [];

/** Nodes that the page has seen. Their consoles are shown if this node does not answer. */
export const otherNodes = (): readonly { readonly id: number; readonly http: string }[] => others;

export function clusterView(view: OpenView): View {
  const headline = h("span.headline", "Cluster");
  const warnings = h("div");
  const tiles = h("dl.tiles");
  const requests = tile(tiles, "Requests a second", spark());
  const latency = tile(tiles, "Latency, 99 of 100", spark());
  const revision = tile(tiles, "Revision", spark());
  const disk = tile(tiles, "Free disk", [h("p", "on the fullest disk")]);
  let transfer: Transfer | undefined;
  const lead = (to: number): HTMLElement => {
    const button = view.button("Let it lead", `node ${to}`, async () => {
      const result = await letLead(to, view.signal);
      if (result === null) return null;
      await view.lookAgain();
      transfer = result;
      tell(result.said);
      return null;
    });
    button.ariaLabel = `Let it lead: node ${to}`;
    return button;
  };
  const [nodes, showNodes] = liveTable(
    "Nodes",
    "Node",
    "Role",
    "State",
    "Behind",
    "Requests/s",
    "p99",
    "Disk",
    "Memory",
    "Version",
    "",
  );
  const content = h("div", { hidden: true }, warnings, tiles, h("h2", "Nodes"), nodes);
  const counted = new Map<number, Counted>();
  let lastIndex: number | undefined;

  const read = async (signal: AbortSignal) => {
    const [answer, findings, token, { evicted = [] }] = await Promise.all([
      askNode<Nodes>("/v1/nodes", { signal }),
      // Without the other responses, the view still shows the nodes.
      askNode<Findings>("/v1/health", { signal }).catch(unknownFindings),
      ownToken().catch(() => undefined),
      askNode<Repair>("/v1/repair", { signal }).catch((): Repair => ({})),
    ]);
    return { answer, findings, token, evicted };
  };
  const show = ({ answer, findings, token, evicted }: Awaited<ReturnType<typeof read>>): void => {
    others = answer.nodes.filter(({ id }) => id !== answer.nodeId);
    const { tone, text, notes } = summaryOf(answer, { isOpen: token === null }, findings);
    const isAdmin = token !== undefined && rightsOfOwn(token).admin === true;
    if (transfer?.isOver(answer)) transfer.said.remove();
    showHeadline(headline, tone, text);
    refresh(
      warnings,
      ...findings.problems.map((each) => note("bad", sentence(each))),
      ...notes.map((each) => note("warn", sentence(each))),
      ...(findings.notes ?? []).map((each) => note("info", sentence(each))),
    );
    count(counted, answer.nodes);
    const rates = [...counted.values()].flatMap(({ rate }) => rate ?? []);
    const perSecond = rates.reduce((sum, rate) => sum + rate.perSecond, 0);
    const p99Ms = quantileMs(rates, 0.99);
    requests(countText(Math.round(perSecond)), perSecond);
    latency(p99Ms === null ? "–" : durationText(p99Ms), p99Ms ?? 0);
    revision(countText(answer.commitIndex), answer.commitIndex - (lastIndex ?? answer.commitIndex));
    lastIndex = answer.commitIndex;
    disk(bytesText(Math.min(...answer.nodes.flatMap((node) => node.disk?.freeBytes ?? []))));
    showNodes(
      answer.nodes.map((node) => [
        String(node.id),
        ...cellsOf(node, answer, {
          rate: counted.get(node.id)?.rate,
          lead: isAdmin && !evicted.includes(node.id) ? lead : null,
        }),
      ]),
    );
    stacked(nodes);
    content.hidden = false;
  };
  const failed = (): void => {
    if (transfer?.said.role === "status") transfer.said.remove();
    showHeadline(headline, "warn", "The state of the cluster is not known");
  };
  view.follow({ read, show, failed });
  return { title: "Cluster", heading: headline, body: [content] };
}

/** The newest value as text, above a chart of the values that this view has seen, or above a remark. */
function tile(
  tiles: Element,
  label: string,
  [below, add]: readonly [Element, ((value: number) => void)?],
): (text: string, value?: number) => void {
  const shown = h("span");
  tiles.append(h("div", h("dt", label), h("dd", shown, below)));
  return (text, value = 0) => {
    setText(shown, text);
    add?.(value);
  };
}

// ------------------------------------------------------------------ in words

interface Summary {
  readonly tone: "good" | "warn" | "bad";
  readonly text: string;
  /** Warnings below the headline, such as a certificate that expires soon. */
  readonly notes: readonly string[];
}

/** Whether requests need a token. */
export interface Access {
  /** A request needs no token. */
  readonly isOpen: boolean;
}

export function summaryOf(
  { nodes, leaderId }: Pick<Nodes, "nodes" | "leaderId">,
  access?: Access,
  { problems, warnings }: Findings = noFindings,
): Summary {
  const openness = opennessOf(nodes, access).filter(
    (text) => !warnings.some((line) => line.startsWith(text)),
  );
  const own = [...nodes.flatMap(absenceOf), ...openness];
  const notes = [...own, ...warnings];
  const up = nodes.filter((node) => stateOf(node)[0] !== "bad").length;
  if (leaderId === null) return { tone: "bad", text: "No leader: writes are refused", notes };
  const leads = `, node ${leaderId} leads`;
  const tone = problems.length > 0 ? "bad" : "warn";
  if (up < nodes.length)
    return { tone, text: `${up} of ${nodes.length} nodes are up${leads}`, notes };
  const isOne = nodes.length === 1;
  const all = isOne ? "The only node is up" : `All ${nodes.length} nodes are up`;
  if (problems.length > 0)
    return { tone, text: `${all}, but ${thereAre(problems, "problem")}`, notes };
  if (own.length > 0) return { tone, text: `${all}, but ${own[0]}`, notes: notes.slice(1) };
  if (warnings.length > 0)
    return { tone, text: `${all}, but ${thereAre(warnings, "warning")}`, notes };
  return { tone: "good", text: isOne ? all : all + leads, notes };
}

const thereAre = ({ length }: readonly string[], noun: string): string =>
  length === 1 ? `there is a ${noun}` : `there are ${length} ${noun}s`;

/** This is no finding if the operator has chosen it with `--open`. */
function opennessOf(nodes: readonly ClusterNode[], access?: Access): string[] {
  const isLocal = nodes.every(({ http }) => /^(localhost|127\.|\[::1\])/.test(http));
  if (access?.isOpen !== true || isLocal) return [];
  return ["every program on the network can change the data without a token"];
}

const absenceOf = ({ id, reachable }: ClusterNode): string[] =>
  reachable ? [] : [`node ${id} cannot be reached. Start or replace it`];

// ------------------------------------------------------------------ nodes

/** What a node has counted since its start, and its load between the last two answers. */
interface Counted {
  readonly totals: Totals;
  readonly rate: Rate | null;
}

function count(counted: Map<number, Counted>, nodes: readonly ClusterNode[]): void {
  for (const { id, requests, latency, ageMs = 0 } of nodes) {
    const before = counted.get(id);
    if (requests === undefined || latency === undefined) {
      counted.delete(id);
      continue;
    }
    const totals = { atMs: performance.now() - ageMs, requests, latency };
    if (before === undefined) counted.set(id, { totals, rate: null });
    else if (totals.atMs - before.totals.atMs > samplesMs)
      counted.set(id, { totals, rate: rateBetween(before.totals, totals) });
  }
}

const ifKnown = (
  figure: number | null | undefined,
  textOf: (figure: number) => string,
): string | false => typeof figure === "number" && textOf(figure);

/** A node that does not answer may have any role, or none. */
const roleText = ({ role, reachable, ageMs = 0 }: ClusterNode): string =>
  reachable && ageMs <= silentMs ? role : "";

/** Revisions jump when a standby is promoted, so `behind` is no count for a node without data. */
const isEmpty = ({ appliedIndex, behind = 0 }: ClusterNode): boolean =>
  appliedIndex === 0 && behind > behindMax;

/** `behind` counts only the changes of `default`, which may be none while a shard is left behind. */
function behindText(node: ClusterNode): string | false {
  if (isEmpty(node)) return "all";
  return node.leftBehind === true && node.behind === 0 ? "some" : ifKnown(node.behind, countText);
}

const sicknessWords: Readonly<Record<string, string>> = {
  disk_slow: "slow disk",
  starved: "starved",
  network_faulty: "faulty network",
  unresponsive: "not responding",
};

/** The tone is `bad` if the node counts as down. */
export function stateOf(node: ClusterNode): readonly [tone: Summary["tone"], text: string] {
  const { reachable, sickness, leftBehind, disk } = node;
  if (!reachable) return ["bad", "not reachable"];
  if (sickness === "disk_stalled") return ["bad", "disk stalled"];
  if (leftBehind === true) return ["warn", "left behind"];
  if (disk?.state === "low" || sickness === "disk_low") return ["warn", "disk almost full"];
  return sickness === undefined ? ["good", "up"] : ["warn", sicknessWords[sickness] ?? "sick"];
}

function cellsOf(
  node: ClusterNode,
  { nodeId, leaderId }: Nodes,
  {
    rate,
    lead,
  }: {
    readonly rate: Rate | null | undefined;
    /** Makes the button that transfers the leadership. Null without the right, or if leaders are kept off the node. */
    readonly lead: ((id: number) => HTMLElement) | null;
  },
): Child[] {
  const { id, http, role, reachable } = node;
  const [tone, state] = stateOf(node);
  return [
    id === nodeId
      ? h("span", `Node ${id}`, h("span.quiet", " (this one)"))
      : h("a", { href: `//${http}/` }, `Node ${id}`),
    roleText(node),
    h("span", icon(tone), state),
    behindText(node),
    ifKnown(rate && Math.round(rate.perSecond), countText),
    ifKnown(rate && quantileMs([rate], 0.99), durationText),
    ifKnown(node.disk?.freeBytes, bytesText),
    ifKnown(node.residentBytes, bytesText),
    node.version,
    reachable && role === "follower" && leaderId !== null && lead?.(id),
  ];
}

/** Resolves to the result, or to null if the user has cancelled. */
async function letLead(id: number, signal: AbortSignal): Promise<Transfer | null> {
  const isMeant = await confirmed({
    title: `Let node ${id} lead?`,
    text: "Writes wait until the new leader has taken over.",
    action: "Let it lead",
  });
  if (!isMeant) return null;
  try {
    const request = { method: "POST", body: { to: id }, signal } as const;
    const { warning } = await askNode<{ readonly warning?: string }>("/v1/transfer", request);
    const said = warning ? note("warn", sentence(warning)) : note("good", `Node ${id} leads.`);
    return { said, isOver: ({ leaderId }) => leaderId !== id };
  } catch (error) {
    return failedTransfer(id, error);
  }
}

/** The error ends when the node leads after all, or when it could lead again. */
function failedTransfer(id: number, error: unknown): Transfer {
  let earliestMs = performance.now() + refusalMs;
  const isOver = ({ nodes, leaderId }: Nodes): boolean => {
    const isFit =
      leaderId !== null && nodes.some((node) => node.id === id && stateOf(node)[0] === "good");
    if (!isFit) earliestMs = 0;
    return leaderId === id || (isFit && performance.now() > earliestMs);
  };
  return { said: errorNote(error), isOver };
}
