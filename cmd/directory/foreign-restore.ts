/** A restore under the name of a deleted keyspace keeps its tokens. They must not get the data of another keyspace unasked. */

import { sendOperation } from "../../server/api/operations/sending.ts";
import { listKeyspaces } from "../../server/domains/keyspaces/operations.ts";
import { listTokens } from "../../server/domains/tokens/operations.ts";
import { conflict, notApplied, type Failure } from "../../server/store/failure.ts";
import { RemoteStore } from "../remote/remote-store.ts";
import type { KeyspaceUpload } from "./keyspace-upload.ts";

/** Null unless the restore would create a keyspace from another one, and tokens name the new keyspace already. */
export async function foreignRestoreObstacle({
  endpoints,
  source,
  values: { name, force },
}: Omit<KeyspaceUpload, "file">): Promise<Failure | null> {
  if (source === undefined || source === name || force === true) return null;
  using store = new RemoteStore(endpoints);
  const listed = await sendOperation(store, listKeyspaces, {});
  if (!listed.ok) return notApplied(listed);
  if (listed.answer.keyspaces.some((keyspace) => keyspace.name === name)) return null;
  const found = await sendOperation(store, listTokens, {});
  if (!found.ok) return notApplied(found);
  const named = found.answer.tokens
    .filter(({ rights }) => rights.admin !== true && Object.hasOwn(rights.keyspaces ?? {}, name))
    .map((token) => `${token.id} "${token.name}"`);
  if (named.length === 0) return null;
  return notApplied(
    conflict(
      `tokens of a deleted keyspace ${name} may get the data of ${source}: ${named.join(", ")}; revoke them, use another name, or add --force`,
    ),
  );
}
