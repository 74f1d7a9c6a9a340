/** The stores of the prompt of a node. */

import { localFetch, localOrigin } from "../../node/http/local-fetch.ts";
import type { NodeServer } from "../../node/node-server.ts";
import { localCommands } from "../../server/app/local-commands.ts";
import type { CommandStore } from "../../server/store/command-store.ts";
import type { Result } from "../../server/store/failure.ts";
import { keyspaceOpener } from "../remote/keyspace-store.ts";
import { RemoteStore } from "../remote/remote-store.ts";

/** The routes of the node relay a request if it has no replica of the keyspace, or too little history. */
export function promptStores({ http }: NodeServer) {
  const options = { fetch: localFetch(() => http.own.app) };
  const own = localCommands(http.reach, (ms) => AbortSignal.timeout(ms));
  let routed: RemoteStore | undefined;
  const ofPast = async <Answer extends Result<object>>(
    read: (store: CommandStore) => Promise<Answer>,
  ): Promise<Answer> => {
    const answer = await read(own);
    if (answer.ok || answer.code !== "compacted") return answer;
    const relayed = await read((routed ??= new RemoteStore([localOrigin], options)));
    return relayed.ok ? relayed : answer;
  };
  const store: CommandStore = {
    ...own,
    get: (key, asked) => ofPast((each) => each.get(key, asked)),
    list: (asked) => ofPast((each) => each.list(asked)),
    watch: (asked) => ofPast((each) => each.watch(asked)),
  };
  return { store, keyspaces: { open: keyspaceOpener([localOrigin], options) } };
}
