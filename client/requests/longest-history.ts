/**
 * The versions of a key end where the history of a node begins, and another node may have older ones. That holds also if the
 * last version has created the key, because the key may have existed before. So the other nodes get the same request, and the
 * page of the longest history counts. A page is never joined from several nodes, so no version is repeated or left out.
 */

import { objectIn } from "../values/error.ts";
import type { Call, Reply } from "./call.ts";

interface VersionPage {
  readonly reply: Reply;
  readonly oldestRevision: number;
  /** The revision of the newest version in the page. 0 if the page is empty. */
  readonly newest: number;
  /** Whether the versions end at the start of a history that does not reach revision 0. */
  readonly isShort: boolean;
}

export class LongestHistory {
  readonly #readsVersions: boolean;
  #best: VersionPage | null = null;

  constructor({ path, write }: Call) {
    this.#readsVersions = !write && path.startsWith("/v1/history?");
  }

  /** The result if no other node has a longer history. Null until a node has sent versions. */
  get reply(): Reply | null {
    return this.#best?.reply ?? null;
  }

  /** Returns the result of the call, or null if the next node should be asked. */
  add(reply: Reply): Reply | null {
    const page = this.#readsVersions ? versionPageOf(reply) : null;
    if (page === null) return this.reply ?? reply;
    const best = this.#best ?? page;
    // With a local read, a node that lags behind may lack the newest versions.
    const isLonger = page.oldestRevision < best.oldestRevision && page.newest >= best.newest;
    this.#best = isLonger ? page : best;
    return this.#best.isShort ? null : this.#best.reply;
  }
}

/** Null if the reply is not that of a node. */
function versionPageOf(reply: Reply): VersionPage | null {
  const { versions, more, oldestRevision } = objectIn(new TextDecoder().decode(reply.bytes));
  if (!Array.isArray(versions) || typeof oldestRevision !== "number") return null;
  const newest = (versions as readonly ({ readonly revision?: number } | null)[])[0]?.revision ?? 0;
  return { reply, oldestRevision, newest, isShort: more !== true && oldestRevision > 0 };
}
