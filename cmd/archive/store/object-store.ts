/** The place of an archive: a directory, or a prefix in a bucket. A name has the form of a relative path. */

import { StartError } from "../../../node/process/exit.ts";

export type Parts = AsyncIterable<Uint8Array> | Iterable<Uint8Array>;

export interface ObjectContent {
  readonly bytes: number;
  /** They can be read once. */
  readonly parts: Parts;
}

/** All methods reject with a `StoreError`. An object appears whole or not at all, and is durable when its write has resolved. */
export interface ObjectStore {
  /** An absolute path or an `s3://` address. It contains no secret. */
  readonly location: string;
  /** Resolves to false, and changes nothing, if the object exists. */
  create(name: string, bytes: Uint8Array): Promise<boolean>;
  /** Null if the object does not exist. */
  read(name: string): Promise<Uint8Array | null>;
  /** Stores an object of any size. An error of `content` is passed on. */
  upload(name: string, content: ObjectContent): Promise<void>;
  /** Reads at most `bytes` from `offset`. Null if the object does not exist. */
  readPart(name: string, offset: number, bytes: number): Promise<Uint8Array | null>;
  /** The names of the objects and folders directly in a folder, in order. */
  list(folder: string): Promise<string[]>;
  /** A missing object is no error. */
  remove(name: string): Promise<void>;
}

/** The store has failed. The message is one line without secrets. */
export class StoreError extends StartError {
  override name = "StoreError";
}

/** A setting is wrong, and no retry mends it: for example, the credentials lack a right. */
export class StoreRefusal extends StoreError {
  override name = "StoreRefusal";
}

/** The object exists, but its storage class does not allow a read. */
export class ColdObject extends StoreError {
  override name = "ColdObject";

  /** `address` is the location of the store, followed by the name of the object. */
  constructor(address: string, storageClass: string) {
    super(
      `${address} is in the storage class ${storageClass}, and cannot be read; ` +
        "get it back with aws s3api restore-object, and also the other cold objects of the archive, because a restore may need many; " +
        "wait until that has ended, and try again",
    );
  }
}

/** Large objects are written and read in parts of this size. */
export const objectPartBytes = 8 << 20;
