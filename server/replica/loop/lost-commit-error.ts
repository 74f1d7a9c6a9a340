/** The error of `lost-commit.ts`. Every start of the program loads it, so it has a file without the Raft core. */

import type { Index, NodeId } from "../../raft/entry.ts";

export class CommitLost extends Error {
  override name = "CommitLost";

  constructor(leader: NodeId, committed: Index) {
    super(
      `acknowledged writes are lost: this node knows that its entries up to ${committed} were committed, ` +
        `but the leader, node ${leader}, has other entries in their place`,
    );
  }
}
