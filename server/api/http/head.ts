/**
 * Parses the head of an HTTP/1.1 request (RFC 9112). The parser is strict: it rejects everything that two
 * programs could understand differently, because an attacker could use the difference to smuggle a request
 * past a proxy. No I/O.
 */

import { parseHost } from "./host.ts";

/** Maximum headers of one request. */
export const fieldsMax = 100;

export interface Head {
  readonly method: string;
  /** The path and the query, as the client sent them, or `*`. */
  readonly target: string;
  /** There is always a `Host`. It is empty if an HTTP/1.0 client did not send one. Successive requests may share them. */
  readonly headers: HeaderFields;
  /** The length of the body in bytes. */
  readonly body: number | "chunked";
  /** The client may send another request on this connection. */
  readonly isKeepAlive: boolean;
  /** The client waits for `100 Continue` before it sends the body. */
  readonly awaitsContinue: boolean;
  /** The client understands chunked answers. HTTP/1.0 clients do not. */
  readonly takesChunks: boolean;
}

export type HeadResult =
  | { readonly ok: true; readonly head: Head }
  | { readonly ok: false; readonly detail: string; readonly status: HeadStatus };

/** 400: the request is malformed. The others: it is well-formed, but the server does not support an option. */
export type HeadStatus = 400 | 417 | 501;

/** The names of a request's headers, in its order. Successive requests may share them. */
class HeaderNames {
  readonly list: string[] = [];
  /** The first place of each name. */
  readonly places = new Map<string, number>();
  /** One bit for each name, by `bitOf`. A put asks for 15 headers that it lacks, and this rules most of them out. */
  bits = 0;
  /** The results of `HeaderFields.namesLike`. */
  selected: Map<RegExp, readonly string[]> | null = null;
}

/** A shift ignores all but the lowest five bits, and so the case of the letter. */
const bitOf = (name: string): number => 1 << (name.length + 5 * name.charCodeAt(name.length - 1));

export const namesLike = (names: Iterable<string>, form: RegExp): string[] =>
  [...names].filter((name) => form.test(name));

/** Headers in the order of the request. Names are in lower case. */
export class HeaderFields {
  readonly #names: HeaderNames;
  readonly #values: string[];

  constructor(names: HeaderNames = new HeaderNames(), values: string[] = []) {
    this.#names = names;
    this.#values = values;
  }

  get count(): number {
    return this.#values.length;
  }

  add(name: string, value: string): void {
    const names = this.#names;
    if (!names.places.has(name)) names.places.set(name, names.list.length);
    names.bits |= bitOf(name);
    names.selected = null;
    names.list.push(name);
    this.#values.push(value);
  }

  /** Replaces the first header with this name, or adds one. */
  set(name: string, value: string): void {
    const at = this.#indexOf(name);
    if (at < 0) this.add(name, value);
    else this.#values[at] = value;
  }

  /** A copy with another value at this place. Add no header to either afterwards, because they share their names. */
  withValue(at: number, value: string): HeaderFields {
    const values = this.#values.slice();
    values[at] = value;
    return new HeaderFields(this.#names, values);
  }

  has(name: string): boolean {
    return this.#indexOf(name) >= 0;
  }

  #indexOf(name: string): number {
    const { bits, places } = this.#names;
    if ((bits & bitOf(name)) === 0) return -1;
    return places.get(name) ?? places.get(name.toLowerCase()) ?? -1;
  }

  /** Several values are joined by commas. */
  get(name: string): string | null {
    const first = this.#indexOf(name);
    if (first < 0) return null;
    return this.hasRepeats ? this.#valuesLike(first).join(", ") : (this.#values[first] as string);
  }

  get hasRepeats(): boolean {
    return this.#names.places.size < this.#values.length;
  }

  #valuesLike(first: number): string[] {
    const { list } = this.#names;
    return this.#values.filter((_, at) => list[at] === list[first]);
  }

  /** The name of each header. */
  keys(): Iterable<string> {
    return this.#names.list;
  }

  namesLike(form: RegExp): readonly string[] {
    const selected = (this.#names.selected ??= new Map<RegExp, readonly string[]>());
    let names = selected.get(form);
    if (names === undefined) selected.set(form, (names = namesLike(this.#names.list, form)));
    return names;
  }

  isRepeated(name: string): boolean {
    return this.hasRepeats && this.#valuesLike(this.#indexOf(name)).length > 1;
  }

  *[Symbol.iterator](): IterableIterator<[string, string]> {
    for (let i = 0; i < this.count; i++) yield [this.#names.list[i] ?? "", this.#values[i] ?? ""];
  }
}

/**
 * Matches lines without control characters other than tabs. It looks at every character of every request. This form
 * is the fastest on Bun, which does not compile expressions that look behind.
 */
const plainLines = /^[\t -~\x80-\xff]*(?:\r\n[\t -~\x80-\xff]*)*$/;
const requestLine = /^([!#$%&'*+.^_`|~0-9A-Za-z-]+) ([!-~\x80-\xff]+) HTTP\/1\.(\d)$/;
const absoluteForm = /^https?:\/\/([^/?#]*)([^#]*)$/i;
export const fieldName: RegExp = /^[!#$%&'*+.^_`|~0-9A-Za-z-]+$/;
export const lengthForm: RegExp = /^\d{1,15}$/;

const reject = (detail: string, status: HeadStatus = 400): HeadResult => ({
  ok: false,
  detail,
  status,
});

/** Whether a line ends in a line feed without a carriage return. Some programs accept that as a line end. */
export const hasBareLineFeed = (text: string): boolean => /(?<!\r)\n/.test(text);

/** `text` is everything before the empty line, decoded as Latin-1. */
export function parseHead(text: string): HeadResult {
  if (!plainLines.test(text)) return reject("its head contains a control character");
  const firstEnd = text.indexOf("\r\n");
  const line = requestLine.exec(firstEnd < 0 ? text : text.slice(0, firstEnd));
  if (line === null) return reject("its first line is not `METHOD TARGET HTTP/1.1`");
  const headers = new HeaderFields();
  const problem = firstEnd < 0 ? null : parseFields(text, firstEnd + 2, headers);
  if (problem !== null) return reject(problem);
  // RFC 9110 §2.5: a server handles a later minor version like the latest one that it knows.
  const isCurrent = line[3] !== "0";
  const target = targetOf(line[2] ?? "", headers, isCurrent);
  if (typeof target === "object") return reject(target.problem);
  const coding = headers.get("transfer-encoding");
  if (isCurrent && coding !== null && unknownCoding.test(coding)) {
    return reject(`the transfer coding \`${coding}\` is not supported; use \`chunked\``, 501);
  }
  const body = framingOf(headers, isCurrent);
  if (typeof body === "object") return reject(body.problem);
  const expects = headers.get("expect");
  const unsupported = unsupportedExpectation(expects);
  if (unsupported !== null) return unsupported;
  const head: Head = {
    method: line[1] ?? "",
    target,
    headers,
    body,
    isKeepAlive: isCurrent ? !hasOption(headers, "close") : hasOption(headers, "keep-alive"),
    awaitsContinue: expects !== null && isCurrent && body !== 0,
    takesChunks: isCurrent,
  };
  return { ok: true, head };
}

/** Other codings before a final `chunked`. The end of the body is clear, but the server cannot decode it. */
const unknownCoding = /^(?:(?!chunked)[\w-]+[ \t]*,[ \t]*)+chunked$/i;
const continueOnly = /^100-continue(?:[ \t]*,[ \t]*100-continue)*$/i;

/** RFC 9110 §10.1.1. `expects` is the value of the header `Expect`. */
export function unsupportedExpectation(expects: string | null): HeadResult | null {
  if (expects === null || continueOnly.test(expects)) return null;
  return reject(`the expectation \`${expects}\` is not supported; use \`100-continue\``, 417);
}

/**
 * Checks `Host`, and returns the target without scheme and host. RFC 9112 §3.2: there is exactly one `Host`,
 * except in HTTP/1.0. §3.2.2: a host in the target replaces the one in the header.
 */
function targetOf(
  text: string,
  headers: HeaderFields,
  isCurrent: boolean,
): string | { readonly problem: string } {
  if (headers.isRepeated("host")) return { problem: "it has more than one Host header; send one" };
  const host = headers.get("host");
  if (host === null && isCurrent) return { problem: "it has no Host header; send one" };
  if (host === null) headers.add("host", "");
  else if (parseHost(host) === null) return { problem: "its Host header is not HOST or HOST:PORT" };
  const absolute = text.startsWith("/") ? null : absoluteForm.exec(text);
  if (absolute === null) return text;
  const [, authority = "", rest = ""] = absolute;
  if (authority === "" || parseHost(authority) === null) {
    return { problem: "the host in its target is not HOST or HOST:PORT" };
  }
  headers.set("host", authority);
  return rest.startsWith("/") ? rest : `/${rest}`;
}

/** Adds the lines from `start` on to `headers`. Returns what is wrong with them, or null. */
export function parseFields(text: string, start: number, headers: HeaderFields): string | null {
  for (let at = start; at < text.length;) {
    const lineEnd = text.indexOf("\r\n", at);
    const end = lineEnd < 0 ? text.length : lineEnd;
    const colon = text.indexOf(":", at);
    if (colon < 0 || colon >= end) return "a header has no colon; write `Name: value`";
    const name = text.slice(at, colon);
    // This also rejects a space before the colon, and a line that continues the one before.
    if (!fieldName.test(name)) {
      return "invalid header name; names consist of letters, digits and hyphens";
    }
    if (headers.count >= fieldsMax) return `it has more than ${fieldsMax} headers`;
    headers.add(name.toLowerCase(), withoutMargins(text, colon + 1, end));
    at = end + 2;
  }
  return null;
}

/** Removes spaces and tabs only. `trim` would also remove characters that belong to the value. */
export function withoutMargins(text: string, start: number, end: number): string {
  while (start < end && isBlank(text, start)) start++;
  while (end > start && isBlank(text, end - 1)) end--;
  return text.slice(start, end);
}

const isBlank = (text: string, at: number): boolean => text[at] === " " || text[at] === "\t";

/** RFC 9112 §6.3. Two lengths are rejected even if they are equal: they are used to smuggle requests. */
function framingOf(headers: HeaderFields, isCurrent: boolean): Head["body"] | { problem: string } {
  const declared = headers.get("content-length");
  const coding = headers.get("transfer-encoding");
  if (coding !== null) {
    if (declared !== null) {
      return { problem: "it has both Content-Length and Transfer-Encoding; send one of them" };
    }
    if (!isCurrent || coding.toLowerCase() !== "chunked") {
      return { problem: "its Transfer-Encoding is not `chunked`" };
    }
    return "chunked";
  }
  if (declared === null) return 0;
  return lengthForm.test(declared)
    ? Number(declared)
    : { problem: "its Content-Length is not one decimal number" };
}

function hasOption(headers: HeaderFields, option: string): boolean {
  const options = headers.get("connection");
  return options?.split(",").some((each) => each.trim().toLowerCase() === option) ?? false;
}
