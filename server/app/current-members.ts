/** A change of members for a caller that names no revision of them. */

import type { ClusterPort, MembersAnswer } from "../store/cluster.ts";
import { notApplied } from "../store/failure.ts";

const attemptsMax = 5;

/** The members also change without a request, such as when a node joins. Then the change is tried on the new members. */
export async function changeCurrentMembers(
  store: Pick<ClusterPort, "members">,
  changeAt: (revision: number) => Promise<MembersAnswer>,
): Promise<MembersAnswer> {
  for (let attempt = 1; ; attempt++) {
    const current = await store.members();
    if (!current.ok) return notApplied(current);
    const answer = await changeAt(current.revision);
    const isOutdated = !answer.ok && answer.code === "condition_failed";
    if (!isOutdated || attempt === attemptsMax) return answer;
  }
}
