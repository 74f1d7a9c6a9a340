/** The failure of one keyspace in a restore. The other keyspaces may not need the object that causes it. */

import { ArchiveDamaged, damagedAdvice } from "../read/archive.ts";
import type { ColdObject, ObjectStore } from "../store/object-store.ts";

export class KeyspaceLost extends ArchiveDamaged {
  override name = "KeyspaceLost";
  readonly keyspace: string;

  constructor(store: ObjectStore, keyspace: string, cause: ArchiveDamaged | ColdObject) {
    const isDamage = cause instanceof ArchiveDamaged;
    super(store, isDamage ? cause.detail : cause.message);
    const lost = `keyspace ${keyspace} cannot be restored, because ${this.detail}`;
    this.message = isDamage ? `${store.location}: ${lost}; ${damagedAdvice}` : lost;
    this.keyspace = keyspace;
  }
}
