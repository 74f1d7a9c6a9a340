/** The store for commands that send many requests: each waits until the cluster has a leader again. */

import type { DataTarget } from "../../node/config/endpoints.ts";
import { exitCodeOf, StartError } from "../../node/process/exit.ts";
import type { Status } from "../../server/store/store.ts";
import { requireKeyspace } from "../remote/keyspace-store.ts";
import { RemoteStore } from "../remote/remote-store.ts";

/** An election takes a second or two, and a restart of a node some seconds. */
const timeoutMs = 30_000;
const longReadTimeoutMs = 300_000;
/** A node that is silent for this long is asked last. */
const silentMs = 1_000;

/** `statuses` are those of the nodes that answer now. Throws a `StartError` if none does, or if there is no such keyspace. */
export async function patientStore({
  endpoints,
  keyspace,
}: DataTarget): Promise<{ readonly store: RemoteStore; readonly statuses: readonly Status[] }> {
  const answers = await Promise.all(
    endpoints.map((endpoint) => new RemoteStore([endpoint], { timeoutMs: silentMs }).status()),
  );
  const statuses = answers.flatMap((answer) => (answer.ok ? [answer.status] : []));
  if (statuses.length === 0) {
    const answer = await new RemoteStore(endpoints).status();
    if (!answer.ok) throw new StartError(answer.detail, exitCodeOf(answer));
    statuses.push(answer.status);
  }
  const those = (isWanted: boolean): string[] =>
    endpoints.filter((_, at) => answers[at]?.ok === isWanted);
  const ordered = [...those(true), ...those(false)];
  const options = { keyspace, timeoutMs, longReadTimeoutMs, eachNodeOnce: false };
  const { store } = await requireKeyspace(ordered, options);
  return { store, statuses };
}
