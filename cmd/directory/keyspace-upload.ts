/** `kv keyspace restore NAME --file FILE`: verifies one keyspace of a backup, sends it to one node, and restores it there. */

import { randomUUID } from "node:crypto";
import { resolve } from "node:path";
import { inDirectory } from "../../node/directory/node-directory.ts";
import { StartError, UsageError } from "../../node/process/exit.ts";
import { sendOperation } from "../../server/api/operations/sending.ts";
import {
  restoredReply,
  sendRestore,
  uploadBackup,
  uploadPieceBytesMax,
  type RestoreValues,
} from "../../server/features/keyspaces/restore-operations.ts";
import { defaultKeyspace } from "../../server/state/catalog/catalog.ts";
import { notApplied, type Failure, type Result } from "../../server/store/failure.ts";
import type { ReplyForms } from "../../server/store/format/reply-forms.ts";
import type { ArchivedKeyspace, ArchivePart } from "../../storage/snapshots/backup-archive.ts";
import { RemoteStore } from "../remote/remote-store.ts";
import { restoringFrom, type BackupParts } from "./backup-parts.ts";

export interface KeyspaceUpload {
  readonly values: RestoreValues;
  readonly file: string;
  /** The name of the keyspace in the backup, if it differs. */
  readonly source: string | undefined;
  readonly endpoints: readonly string[];
}

export async function restoreFromFile(options: KeyspaceUpload): Promise<ReplyForms | Failure> {
  const { values, file, source = values.name, endpoints } = options;
  if (values.fromNode !== undefined)
    throw new UsageError("--file cannot be combined with --from-node; use one of them");
  return inDirectory(file, (place) =>
    restoringFrom(place, async (backup) => {
      const { part, settings } = partOf(backup, source, resolve(file));
      // This comes first, because a node may advise to delete the keyspace that the file should replace.
      await backup.read(part, ({ isOfShard }) => {
        if (!isOfShard) throw lacking(resolve(file), source, []);
      });
      const asked = { ...values, ...settings, upload: randomUUID() };
      const chosen = await firstReady(endpoints, (node) =>
        sendRestore(node, { ...asked, dryRun: true }),
      );
      if (!chosen.ok) return notApplied(chosen);
      const { node } = chosen;
      try {
        let offset = 0;
        for await (const body of backup.bytesOf(part, uploadPieceBytesMax)) {
          const piece = { name: asked.name, upload: asked.upload, offset };
          const sent = await sendOperation(node, uploadBackup, piece, { body });
          if (!sent.ok) return notApplied(sent);
          offset += body.byteLength;
        }
        const restored = await sendRestore(node, asked);
        return restored.ok ? restoredReply(restored.answer) : restored;
      } finally {
        node.close();
      }
    }),
  );
}

function partOf(
  { archive, parts }: BackupParts,
  name: string,
  path: string,
): {
  readonly part: ArchivePart;
  readonly settings?: Pick<ArchivedKeyspace, "replicas" | "maxBytes" | "zones">;
} {
  const [whole] = parts;
  if (archive === null && whole !== undefined) return { part: whole };
  const { keyspaces = [] } = archive?.contents ?? {};
  const found = keyspaces.find((each) => each.name === name);
  const part = parts.find(({ keyspace }) => keyspace === name);
  if (found === undefined || part === undefined) throw lacking(path, name, keyspaces);
  if (found.shardBytes.length > 1)
    throw new StartError(`keyspace ${name} in ${path} has several shards, and needs a newer kv`);
  const { replicas, maxBytes, zones } = found;
  return { part, settings: { replicas, maxBytes, zones } };
}

function lacking(path: string, name: string, keyspaces: readonly ArchivedKeyspace[]): StartError {
  if (name === defaultKeyspace || keyspaces.length === 0) {
    const what = name === defaultKeyspace ? "" : `${path} has only the keyspace default; `;
    return new StartError(`${what}only kv restore restores the keyspace default`);
  }
  const names = keyspaces.map((each) => each.name).join(", ");
  return new StartError(`${path} has no keyspace ${name}; name one in --from-keyspace: ${names}`);
}

/** The first endpoint that accepts the restore. One that is down, busy or full is passed over. */
async function firstReady(
  endpoints: readonly string[],
  check: (node: RemoteStore) => Promise<Result<object>>,
): Promise<Result<{ readonly node: RemoteStore }>> {
  let failure: Failure = { ok: false, code: "unreachable", detail: "there are no endpoints" };
  for (const endpoint of endpoints) {
    const node = new RemoteStore([endpoint], { idempotencyKeys: false });
    const answer = await check(node);
    if (answer.ok) return { ok: true, node };
    node.close();
    if (answer.code !== "unreachable" || failure.code === "unreachable") failure = answer;
    if (["bad_request", "conflict", "forbidden", "unauthorized"].includes(answer.code)) break;
  }
  return failure;
}
