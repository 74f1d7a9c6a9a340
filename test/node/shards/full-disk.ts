/** Full disks for nodes in the process of the test. */

import { NodeDisk } from "../../../storage/disk/node-disk.ts";
import type { Scope } from "../../e2e/scope.ts";

const realSpace = Reflect.get(NodeDisk.prototype, "space");

/** Until the scope ends, or until the next call, the paths that `isFull` accepts have 1 MiB of free space, or `size`. */
export function fillDisks(
  scope: Scope,
  isFull: (path: string) => boolean,
  size: { readonly totalBytes?: number; readonly freeBytes?: number } = {},
): void {
  scope.onEnd(() => void (NodeDisk.prototype.space = realSpace));
  NodeDisk.prototype.space = function (path) {
    const found = realSpace.call(this, path);
    return isFull(path) ? { ...found, freeBytes: 1 << 20, ...size } : found;
  };
}
