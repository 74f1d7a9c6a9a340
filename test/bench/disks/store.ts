/** The interface through which the cases use kv and etcd. */

import type { BenchOperation } from "../subject.ts";
import type { SlowDisk } from "./slow-disk.ts";

export const storedValueBytes = 1_000;

/** One connection with one request at a time. */
export interface Caller {
  /** False if the store has rejected the request, or if a get has found no value. */
  call(operation: BenchOperation, key: string): Promise<boolean>;
  close(): void;
}

/** Three running nodes. */
export interface Nodes {
  readonly processIds: readonly number[];
  readonly ports: readonly number[];
  leaderPort(): Promise<number>;
  term(): Promise<number>;
  connect(port: number, valueBytes: number): Promise<Caller>;
  fill(keyCount: number, valueBytes: number): Promise<void>;
  end(): void;
}

export interface Contender {
  /** The head of its column. */
  readonly name: string;
  /** Contenders of one kind start from the same image. */
  readonly kind: "kv" | "etcd";
  /** Writes the files of the image to `directory`. */
  seed(directory: string): Promise<void>;
  /** Each disk has the image. Without disks, the nodes start empty, on the disk of the current directory. */
  start(disks: readonly SlowDisk[]): Promise<Nodes>;
}
