/** A store in memory that can be slow, refuse, and lose responses. */

import {
  StoreError,
  StoreRefusal,
  type ObjectStore,
} from "../../../../cmd/archive/store/object-store.ts";
import type { SeededRandom } from "../../../../lab/world/random.ts";
import { bytesOf } from "../forgeries.ts";

type Kind = "read" | "write";

export const refusalText = "the store responds with 403 AccessDenied";

export class SimStore {
  readonly objects = new Map<string, Uint8Array>();
  /** Changes with `objects`. */
  version = 0;
  writeMs = 20;
  refuses: "nothing" | "writes" | "everything" = "nothing";
  /** The share of the writes that succeed, and whose response is lost. */
  lostResponses = 0;
  readonly #random: SeededRandom;

  constructor(random: SeededRandom) {
    this.#random = random;
  }

  /** The store without faults and delays. */
  get direct(): ObjectStore {
    return this.#view(async (_, work) => work());
  }

  /** The store as one process sees it. `later` runs work after a time, and never settles if the process has ended by then. */
  of(later: <T>(ms: number, work: () => T) => Promise<T>) {
    return this.#view((kind, work) => {
      const ms = (kind === "write" ? this.writeMs : 20) * (0.9 + this.#random.float() / 10);
      return later(ms, () => {
        if (this.refuses === "everything" || (this.refuses === "writes" && kind === "write"))
          throw new StoreRefusal(refusalText);
        const result = work();
        if (kind === "write" && this.#random.float() < this.lostResponses)
          throw new StoreError("the store does not respond");
        return result;
      });
    });
  }

  remove(name: string): void {
    if (this.objects.delete(name)) this.version++;
  }

  #view(call: <T>(kind: Kind, work: () => T) => Promise<T>): ObjectStore {
    const { objects } = this;
    const create = (name: string, bytes: Uint8Array) =>
      call("write", () => {
        if (objects.has(name)) return false;
        objects.set(name, bytes);
        this.version++;
        return true;
      });
    const list = (folder: string): string[] => {
      const inside = [...objects.keys()].filter((name) => name.startsWith(`${folder}/`));
      const names = inside.map((name) => name.slice(folder.length + 1).split("/")[0] ?? "");
      return [...new Set(names)].sort();
    };
    return {
      location: "s3://sim",
      create,
      upload: async (name, { parts }) => void (await create(name, await bytesOf(parts))),
      read: (name) => call("read", () => objects.get(name) ?? null),
      readPart: (name, offset, bytes) =>
        call("read", () => objects.get(name)?.subarray(offset, offset + bytes) ?? null),
      list: (folder) => call("read", () => list(folder)),
      remove: (name) => call("read", () => this.remove(name)),
    };
  }
}
