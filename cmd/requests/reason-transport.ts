/** Adds an error to the request with which the client gives a job back. `Job.giveBack` has no such option. */

import type { Fetch } from "../../client/requests/request-parts.ts";
import { HttpTransport } from "../../node/outbound/http-transport.ts";

export class ReasonTransport {
  /** Why the try has failed. Null until the command has ended, because the client also gives back jobs that it has not tried. */
  reason: string | null = null;
  readonly #transport = new HttpTransport();

  readonly fetch: Fetch = async (url, init) => {
    const { fetch } = this.#transport;
    if (this.reason === null || !url.endsWith("/back")) return fetch(url, init);
    const response = await fetch(url, { ...init, body: JSON.stringify({ error: this.reason }) });
    if (response.status !== 400) return response;
    // Nodes before 1.1.0 reject the field, and change nothing.
    await response.arrayBuffer();
    return fetch(url, init);
  };
}
