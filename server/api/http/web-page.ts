/** Answers requests for a web page that is part of the program. */

import { Buffer } from "node:buffer";
import type { HttpAnswer, RequestHead } from "./answer.ts";
import { parseEntityTags } from "./entity-tags.ts";

export interface WebPage {
  /** The HTML text: compressed with Brotli, then in base64. */
  readonly packed: string;
  /** The page's `Content-Security-Policy`. */
  readonly policy: string;
  /** Identifies this version of the page: the ETag without its quotes. */
  readonly tag: string;
}

/** The HTML text of the page that was asked for last. */
let unpacked: { readonly page: WebPage; readonly html: Uint8Array } | null = null;

function htmlOf(page: WebPage): Uint8Array {
  if (unpacked?.page !== page) {
    // Every command of kv loads this file, and most need nothing else of the module.
    const { brotliDecompressSync } = process.getBuiltinModule("node:zlib");
    unpacked = { page, html: brotliDecompressSync(Buffer.from(page.packed, "base64")) };
  }
  return unpacked.html;
}

export function answerWebPage({ method, headers }: RequestHead, page: WebPage): HttpAnswer {
  const about = {
    ETag: `"${page.tag}"`,
    "Cache-Control": "no-cache",
    "Content-Security-Policy": page.policy,
    "Cross-Origin-Opener-Policy": "same-origin",
    "Referrer-Policy": "no-referrer",
    "X-Content-Type-Options": "nosniff",
  };
  const known = parseEntityTags(headers.get("if-none-match") ?? "", "weak");
  if (known === "*" || known?.includes(page.tag))
    return { status: 304, headers: about, body: null };
  const html = htmlOf(page);
  return {
    status: 200,
    headers: {
      ...about,
      "Content-Type": "text/html; charset=utf-8",
      "Content-Length": String(html.length),
    },
    body: method === "HEAD" ? null : html,
  };
}
