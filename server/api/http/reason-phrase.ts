/** The standard phrases of status codes (RFC 9110 §15). */

/**
 * The usual answers of a node, which so does not have to load `node:http`. The runtimes know 413 and 422 by their old
 * names.
 */
const usualPhrases: Readonly<Record<number, string>> = {
  200: "OK",
  201: "Created",
  202: "Accepted",
  204: "No Content",
  304: "Not Modified",
  400: "Bad Request",
  401: "Unauthorized",
  403: "Forbidden",
  404: "Not Found",
  409: "Conflict",
  412: "Precondition Failed",
  413: "Content Too Large",
  422: "Unprocessable Content",
  429: "Too Many Requests",
  503: "Service Unavailable",
  504: "Gateway Timeout",
};

export const reasonPhrase = (status: number): string =>
  usualPhrases[status] ?? process.getBuiltinModule("node:http").STATUS_CODES[status] ?? "Unknown";
