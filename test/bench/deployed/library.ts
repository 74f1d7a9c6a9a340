/** The client library of the version that is measured. */

import { pathToFileURL } from "node:url";
import type * as Library from "../../../client/client.ts";

/** `file` is the `client/client.ts` of another version. Default: this version. */
export async function loadLibrary(file?: string): Promise<typeof Library> {
  const url = file === undefined ? "../../../client/client.ts" : pathToFileURL(file).href;
  return (await import(url)) as typeof Library;
}
