/**
 * `/v1/unstorage/BASE/KEY`: the same rows as under `/v1/kv`, for the `http` driver of unstorage.
 *
 * The driver lists and clears everything below its URL, and expects names that are relative to it. Under
 * `/v1/kv` it would clear the keys of every application. Here `BASE/` is put before each key, and removed in
 * listings: the item `user:ada` of the base `shop` is the key `shop/user/ada`.
 */

import { type Result, badRequest } from "../../store/failure.ts";
import { basePathPrefix, decodedPath, keyPathPrefix, pathOf } from "../../store/format/key-path.ts";
import type { FolderPath } from "./folder.ts";

export const itemMethods = "GET, HEAD, PUT, DELETE";

const noBase = badRequest(
  "the path has no base; use /v1/unstorage/BASE/KEY, with a base of its own for each application",
  "base",
);

/** Returns the equivalent target under `/v1/kv`. The base is the first segment. It may contain `%2F`. */
export function targetOfBase(target: string): Result<{ readonly path: FolderPath }> {
  const [name = "", ...rest] = pathOf(target).slice(basePathPrefix.length).split("/");
  if (name === "" || name === ":" || rest.length === 0) return noBase;
  const base = decodedPath(name);
  if (!base.ok) return base;
  const below = keyPathPrefix + target.slice(basePathPrefix.length);
  return { ok: true, path: { target: below, base: `${base.text}/` } };
}
