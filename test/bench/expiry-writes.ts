/**
 * `npm run bench -- expiry-writes [CHECKOUT]`: the bytes that a replica writes to its database and the write-ahead log while a
 * million keys expire. The Raft log, the history and the shrinking of the file are left out. Needs Linux.
 */

import { readFileSync } from "node:fs";
import { resolve } from "node:path";
import "../../server/app/domains.ts";
import type * as applier from "../../server/replica/loop/applier.ts";
import { expireAll, fillExpiring, massKeys } from "../storage/mass-expiry.ts";
import type * as storeScene from "../storage/store-scene.ts";

const [checkout = "."] = process.argv.slice(2);
const load = (path: string): Promise<unknown> => import(resolve(checkout, path));
const { Applier } = (await load("server/replica/loop/applier.ts")) as typeof applier;
const { withScene } = (await load("test/storage/store-scene.ts")) as typeof storeScene;

const writtenBytes = (): number =>
  Number(/wchar: (\d+)/.exec(readFileSync("/proc/self/io", "latin1"))?.[1]);

withScene((scene) => {
  fillExpiring(scene, 1);
  const before = writtenBytes();
  const sizes = expireAll(scene, 1, Applier);
  if (scene.keys().length > 0) throw new Error("some keys have not expired");
  const bytes = Math.round((writtenBytes() - before) / massKeys);
  console.log(
    `${bytes} bytes a key, ${sizes.length} checkpoints of at most ${Math.max(...sizes) >> 20} MiB`,
  );
});
