/**
 * The client follows no redirect, because its target would get the token and the value. A Cloudflare Worker rejects
 * `redirect: "error"`, so requests ask for `"manual"`, and this file makes the error.
 */

import type { Fetch } from "./request-parts.ts";

const redirects: ReadonlySet<number> = new Set([301, 302, 303, 307, 308]);

export const rejectingRedirects =
  (fetch: Fetch): Fetch =>
  async (url, init) => {
    const response = await fetch(url, init);
    // A browser hides the status of a redirect.
    if (response.type !== "opaqueredirect" && !redirects.has(response.status)) return response;
    await response.body?.cancel().catch(() => {});
    throw new TypeError("the response is a redirect; use the address of a node as the endpoint");
  };
