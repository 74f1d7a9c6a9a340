/** The part of the contract about backups, and about keyspaces that are restored into a running cluster. */

import * as v from "valibot";
import type { NodeId } from "../raft/entry.ts";
import type { Keyspace } from "../state/catalog/catalog.ts";
import type { Result } from "./failure.ts";
import {
  documented,
  frozenList,
  namedObject,
  natural,
  nodeIdField,
  optionalField,
  type ValueOf,
} from "./field.ts";

/** A backup file. The body must be read or canceled, because the file exists until then. */
export interface BackupBody {
  readonly bytes: number;
  readonly body: ReadableStream<Uint8Array>;
}

/** A tar file has several groups. Any other backup is an SQLite database. */
export type MadeBackup = Result<BackupBody & { readonly isTar?: true }>;

export interface BackupLevel {
  /** A standby uses the data that it has, and does not ask its source. A member ignores it. Default: false. */
  readonly isLocal?: boolean;
  /** The backup may use all free space, so that the node deletes history and may reject writes. Default: false. */
  readonly displacesHistory?: boolean;
}

export interface BackupPort {
  /** `keyspaces` selects. Without names, the backup has all. */
  backup(keyspaces: readonly string[], level?: BackupLevel): Promise<MadeBackup>;
  /** Stores a piece of the backup of a shard on this node. Returns the bytes that the upload has by now. */
  uploadBackup(piece: UploadPiece): Promise<Result<{ readonly bytes: number }>>;
  restoreKeyspace(asked: RestoreRequest): Promise<Result<RestoredShard>>;
}

export interface UploadPiece {
  /** The client chooses this name. */
  readonly upload: string;
  /** The size of the earlier pieces. 0 begins an upload, and ends any other one. */
  readonly offset: number;
  readonly bytes: Uint8Array;
}

/** Exactly one of `upload`, `fromNode` and `isEmpty` is set. */
export interface RestoreRequest {
  readonly name: string;
  readonly shard: number;
  readonly upload: string | null;
  /** The node whose replica has the data. */
  readonly fromNode: NodeId | null;
  /** Whether the shard starts without data. Default: false. */
  readonly isEmpty?: boolean;
  /** Whether a shard that has lost its majority may be replaced. */
  readonly isForced: boolean;
  /** Whether messages between shards may be lost or count twice. Default: false. */
  readonly acceptsLoss?: boolean;
  /** The nodes whose copies may lose writes: copies that are newer than the source or cannot be compared, and a source with a damaged log. */
  readonly losesWritesOn?: readonly NodeId[] | undefined;
  /** Whether the client restores all shards in their order, from one consistent cut. Default: false. */
  readonly isOfWholeCut?: boolean;
  /** Whether the processes of the removed nodes have ended, so that the restore need not wait for them. Default: false. */
  readonly areOldNodesStopped?: boolean;
  /** Whether keys past their date stay until `kv dates resume`. Default: false. */
  readonly holdsDates?: boolean;
  /** Whether times to live and leases of an upload resume with the time that they had left. Default: false. */
  readonly keepsTtls?: boolean;
  /** When the upload was made, if it does not record that. */
  readonly madeMs?: number | undefined;
  /** The last entry of the backup, if the client says so before its upload. */
  readonly backupRevision?: number | undefined;
  /** Only checks the request, before the upload. */
  readonly isDryRun: boolean;
  /** They count only if the keyspace does not exist. */
  readonly settings: Pick<Keyspace, "replicas" | "maxBytes" | "zones">;
  /** Set if the upload is known to be one of several shards. An existing keyspace must have equal numbers. */
  readonly layout?: { readonly shards: number; readonly depth: number };
}

const restoredDeadlinesJson = v.object({
  ttls: documented(v.boolean(), "Whether there are times to live or leases."),
  endedKeys: optionalField(
    natural,
    "The keys that have expired within the age of the backup. Missing if that age was not subtracted.",
  ),
  dates: documented(
    v.picklist(["none", "running", "held"]),
    "`running`: keys past their date are deleted at once. `none`: no key has a date.",
  ),
});

export const restoredShardJson = namedObject("RestoredShard", {
  name: v.string(),
  shard: natural,
  revision: documented(
    v.nullable(natural),
    "The last entry of the source. Null after a dry run, and with `empty`.",
  ),
  replicas: documented(natural, "The number of replicas that the keyspace asks for."),
  wanted: documented(frozenList(nodeIdField), "The nodes that get a replica."),
  voters: documented(frozenList(nodeIdField), "The nodes that have the data by now."),
  deadlines: optionalField(restoredDeadlinesJson, "Missing after a dry run."),
  warning: optionalField(
    v.string(),
    "With several shards, and without `wholeCut`: the risk for messages between them.",
  ),
});
export type RestoredShard = ValueOf<typeof restoredShardJson>;

export const noCutWarning =
  "unless all shards of this keyspace come from one backup or one time of an archive, " +
  "a message or job between objects of two shards may be lost or count twice; check sums over objects then";
