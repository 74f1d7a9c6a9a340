/**
 * Chooses the revisions at which an export reads several shards: a consistent cut (`client/objects/cut.ts`). The export reads
 * them from the history, so nothing pauses, and a token needs only the right to read the prefix.
 */

import { KvError } from "../../client/client.ts";
import { firstCutFrom } from "../../client/objects/cut.ts";
import { CutWindow } from "../../node/backup/cut-window.ts";
import { answered } from "../../node/outbound/answers.ts";
import { exitCodeOf, StartError } from "../../node/process/exit.ts";
import { printStderr } from "../../node/process/output.ts";
import type { RemoteStore } from "../remote/remote-store.ts";

export interface Cut {
  readonly revisions: number[];
  readonly isConsistent: boolean;
}

/** Throws a `StartError` if a shard does not serve. Warns if the revisions may be no consistent cut. */
export async function cutOf(shards: readonly RemoteStore[], prefix: string): Promise<Cut> {
  const clients = shards.map(({ client }) => client);
  const window = new CutWindow(clients, prefix);
  const read = async (): Promise<number[]> => {
    const answer = await answered(async () => ({ revisions: await window.revisions() }));
    if (!answer.ok) throw new StartError(answer.detail, exitCodeOf(answer));
    return answer.revisions;
  };
  const [start, chosen, end] = [await read(), await read(), await read()];
  try {
    return { revisions: firstCutFrom(chosen, await window.steps(start, end)), isConsistent: true };
  } catch (error) {
    if (!KvError.is(error)) throw error;
    printStderr(
      `kv: warning: the export may be no consistent cut, because the newest changes cannot be watched (${error.message}); ` +
        "export again, or import with --accept-loss",
    );
    return { revisions: chosen, isConsistent: false };
  }
}
