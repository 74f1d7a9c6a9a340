/** The value of the `Host` header: a name or an IP address, and sometimes a port (RFC 9110 §7.2). */

import { isIPv4, isIPv6 } from "node:net";

export interface Host {
  /** In lower case. An IPv6 address keeps its brackets. */
  readonly name: string;
  /** An IP address cannot be rebound to this server by DNS, as a name can. */
  readonly isAddress: boolean;
}

/** `uri-host [":" port]` of RFC 3986 §3.2, which allows an empty name and an empty port. */
const form = /^(\[[^[\]]+\]|(?:[\w.~!$&'()*+,;=-]|%[0-9A-Fa-f]{2})*)(?::\d*)?$/;

/** Each request is checked twice, and nearly all requests name one host. */
let last = { text: "", host: hostIn("") };

/** Null if `text` is not a valid `Host` value. */
export function parseHost(text: string): Host | null {
  if (text !== last.text) last = { text, host: hostIn(text) };
  return last.host;
}

function hostIn(text: string): Host | null {
  const name = form.exec(text)?.[1]?.toLowerCase();
  if (name === undefined) return null;
  if (!name.startsWith("[")) return { name, isAddress: isIPv4(name) };
  return isIPv6(name.slice(1, -1)) ? { name, isAddress: true } : null;
}
