/** Requests of a story to the simulated nodes. They take their time, and fail if the node dies meanwhile. */

import type { Fetch } from "../client/client.ts";
import { localOrigin } from "../node/http/local-fetch.ts";
import { refusedBy } from "./lab-server.ts";
import type { StoryCluster } from "./story-cluster.ts";
import type { SeededRandom } from "./world/random.ts";

/** Mean time of a message between a client and a node. */
const latencyMs = 0.5;

/** The host of a node in the requests of a story. */
export const originOf = (id: number): string => `http://node-${id}`;

export function simulatedFetch(cluster: StoryCluster, random: SeededRandom): Fetch {
  const { waits } = cluster;
  const onTheWay = (): Promise<void> => waits.sleep(latencyMs * (0.5 + random.float()));
  return async (url, init) => {
    const [, id = "", path = ""] = /^http:\/\/node-(\d+)(.*)$/.exec(url) ?? [];
    waits.requests++;
    try {
      await onTheWay();
      const server = cluster.serverOf(Number(id));
      if (server === null) throw refusedBy(Number(id));
      const answer = await server.fetch(localOrigin + path, init);
      await onTheWay();
      waits.hasWatched ||= /^(?:\/keyspaces\/[^/]+(?:\/shards\/\d+)?)?\/v1\/watch\b/.test(path);
      return answer;
    } finally {
      waits.requests--;
    }
  };
}
