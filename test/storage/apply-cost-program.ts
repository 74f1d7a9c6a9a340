/** Prints the number of objects that a follower allocates for a put. */

import { nodeId } from "../../server/raft/entry.ts";
import { EntryTimes } from "../../server/replica/trace/entry-times.ts";
import { needsOfEntry } from "../../server/state/needs.ts";
import { encodeRun } from "../../storage/log/record.ts";
import { objectCount } from "../allocations.ts";
import { recordChanges } from "./recording-scene.ts";
import { withScene, type Scene } from "./store-scene.ts";

const puts = 1_000;

function objectsPerPut(scene: Scene): number {
  const entries = Array.from({ length: puts }, (_, at) =>
    scene.putEntry(`k${at}`, "v", "text/plain"),
  );
  const before = objectCount();
  new EntryTimes(nodeId(1)).received(entries, nodeId(2), 1);
  encodeRun(entries, { offset: 0, salt: 1, chain: 1, syncedOffset: 0 }, Buffer.alloc(1 << 20));
  for (const entry of entries) {
    needsOfEntry(entry, scene.store);
    scene.store.apply(entry);
  }
  scene.store.flush();
  return (objectCount() - before) / puts;
}

withScene((scene) => {
  recordChanges(scene);
  objectsPerPut(scene);
  console.log(String(objectsPerPut(scene)));
});
