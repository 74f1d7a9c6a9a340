/**
 * The ids of a watch's server-sent events. An `EventSource` sends the last id when it connects again, and can send no
 * `X-KV-Cluster`. So its ids name the cluster, as in `13@5f0c9a1e`: in a cluster that was made anew at the same address, the
 * revision would mean something else, and the page would miss changes.
 */

import type { Failure } from "../store/failure.ts";
import { queryOf } from "../store/format/key-path.ts";
import { accepts } from "./headers.ts";
import type { RequestHead } from "./http/answer.ts";

export const lastEventId = "last-event-id";

const suffixForm = /@[0-9a-f]{8}$/;
const suffixOf = (clusterId: string): string => `@${clusterId.slice(0, 8)}`;

/** The text after the revision in each id. `clusterId` is null until the cluster has formed. */
export const idSuffix = (head: RequestHead, clusterId: string | null | undefined): string =>
  typeof clusterId === "string" && accepts(head, "text/event-stream") ? suffixOf(clusterId) : "";

/** The revision in an id, or its list of revisions. */
export const positionIn = (id: string): string => id.replace(suffixForm, "");

/** The failure if a watch continues from an id of another cluster, or null. `own` is null until the cluster has formed. */
export function foreignEventId(
  head: RequestHead,
  target: string,
  own: string | null,
): Failure | null {
  const ofHeader = head.headers.get(lastEventId);
  const id = ofHeader || (new URLSearchParams(queryOf(target)).get("since") ?? "");
  if (!suffixForm.test(id) || (own !== null && id.endsWith(suffixOf(own)))) return null;
  if (own === null)
    return { ok: false, code: "no_leader", detail: "this node belongs to no cluster yet" };
  const detail = `this node belongs to cluster ${own}, and the event's id is of another one; read the data again, and watch from its revision`;
  return { ok: false, code: "wrong_host", detail, field: ofHeader ? lastEventId : "since" };
}
