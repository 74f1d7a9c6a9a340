/**
 * `kv export` of 1.4.0 only lists keys, so it would lack the jobs without an error. Its requests have a `Connection` header, and neither
 * `Accept` nor `User-Agent`. That tells them from the requests of every client library, of `fetch`, and of later commands.
 */

/** Stands for those headers in a relayed request. */
export const earlierCommandHeader = "kv-relay-earlier-command";

export const isOfEarlierCommand = (headers: Pick<Headers, "get" | "has">): boolean =>
  headers.has(earlierCommandHeader) ||
  (headers.get("connection") === "keep-alive" &&
    !headers.has("accept") &&
    !headers.has("user-agent"));
