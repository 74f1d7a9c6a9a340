/** The store for commands that send many requests: each waits until the cluster has a leader again. */

import { exitCodeOf, StartError } from "../../node/process/exit.ts";
import { RemoteStore } from "../remote/remote-store.ts";

/** An election takes a second or two, and a restart of a node some seconds. */
const timeoutMs = 30_000;
/** A node that is silent for this long is asked last. */
const silentMs = 1_000;

/** Throws a `StartError` if no node answers now. */
export async function patientStore(endpoints: readonly string[]): Promise<RemoteStore> {
  const answers = await Promise.all(endpoints.map((endpoint) => isAnswering(endpoint)));
  if (!answers.includes(true)) {
    const answer = await new RemoteStore(endpoints).status();
    if (!answer.ok) throw new StartError(answer.detail, exitCodeOf(answer));
  }
  const those = (isWanted: boolean): string[] =>
    endpoints.filter((_, at) => answers[at] === isWanted);
  return new RemoteStore([...those(true), ...those(false)], { timeoutMs, eachNodeOnce: false });
}

const isAnswering = async (endpoint: string): Promise<boolean> =>
  (await new RemoteStore([endpoint], { timeoutMs: silentMs }).status()).ok;
