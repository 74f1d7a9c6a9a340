/** The disks of the nodes, as the commands that restore a keyspace see them. */

import { setTimeout as sleep } from "node:timers/promises";
import { sendOperation } from "../../server/api/operations/sending.ts";
import { showNodes, type nodesJson } from "../../server/domains/cluster/status-operations.ts";
import { spareForHistory } from "../../server/store/disk-levels.ts";
import type { Failure, Result } from "../../server/store/failure.ts";
import type { ValueOf } from "../../server/store/field.ts";
import { byteSizeText } from "../../server/store/format/byte-size.ts";
import type { ReplyForms } from "../../server/store/format/reply-forms.ts";
import type { RemoteStore } from "./remote-store.ts";

export type ShownNodes = ValueOf<typeof nodesJson>;

/** After this time, each node has measured its disk, and the asked node has dropped the earlier reports. */
const renewalMs = 1_500;
/** Under steady writes, the nodes never stop deleting history. */
const settlingRenewalsMax = 4;
/** No node writes this much in that time. */
const ampleBytes = 2 ** 32;

/** Default: the node that has responded. */
export const nodeIn = (
  { nodeId, nodes }: ShownNodes,
  id: number = nodeId,
): ShownNodes["nodes"][number] | undefined => nodes.find((node) => node.id === id);

/** Waits for current figures, if the recent ones are tight. */
export async function currentNodes(
  cluster: RemoteStore,
  isTight: (shown: ShownNodes) => boolean,
): Promise<Result<{ readonly answer: ShownNodes }>> {
  const shown = await sendOperation(cluster, showNodes, {});
  if (!shown.ok || !isTight(shown.answer)) return shown;
  await sleep(renewalMs);
  return sendOperation(cluster, showNodes, {});
}

/** False if far more than `bytes` fit beside the history on each node that reports its figures. */
export const isTightFor = ({ nodes }: ShownNodes, bytes = 0): boolean =>
  nodes.some(({ room }) => room !== undefined && spareForHistory(room) < bytes + ampleBytes);

const displacedOf = ({ nodes }: ShownNodes): number =>
  nodes.reduce((sum, { room }) => sum + (room?.displacedBytes ?? 0), 0);

/** A node makes room for its last replica only when it measures its disk. So this waits until no node deletes further history. */
async function settledNodes(
  cluster: RemoteStore,
  before: ShownNodes,
): ReturnType<typeof currentNodes> {
  let shown = await currentNodes(cluster, isTightFor);
  for (let count = 0, last = before; shown.ok && count < settlingRenewalsMax; count++) {
    if (displacedOf(shown.answer) === displacedOf(last)) break;
    last = shown.answer;
    const next = await currentNodes(cluster, () => true);
    if (next.ok) shown = next;
  }
  return shown;
}

/** Adds the history that the nodes have deleted during `restore` to its result, because no backup contains the history. */
export async function withHistoryCost<Answer extends ReplyForms | Failure | null>(
  cluster: RemoteStore,
  restore: () => Promise<Answer>,
): Promise<Answer> {
  const before = await sendOperation(cluster, showNodes, {});
  const answer = await restore();
  if (!before.ok || answer === null) return answer;
  const after = await settledNodes(cluster, before.answer);
  const costs = (after.ok ? after.answer.nodes : []).flatMap(({ id, room }) => {
    const earlier = nodeIn(before.answer, id)?.room;
    const bytes = room && earlier ? room.displacedBytes - earlier.displacedBytes : 0;
    return bytes > 0 ? `${byteSizeText(bytes)} on node ${id}` : [];
  });
  if (costs.length === 0) return answer;
  const text = `the oldest history was deleted for lack of space: ${costs.join(", ")}`;
  if (!answer.ok) return { ...answer, detail: `${answer.detail}; ${text}` };
  const json = answer.json as { readonly warnings?: readonly string[] };
  const warnings = [...(json.warnings ?? []), text];
  return { ...answer, json: { ...json, warnings }, warning: `warning: ${text}` };
}
