/** The default content type of values that are typed at the prompt or passed to a shell command. */

import { textIfUtf8 } from "./json-row.ts";

const text = "text/plain; charset=utf-8";

/**
 * Text gets a text type, so that browsers show it and JSON answers contain it as a string. Other bytes
 * get no type; over HTTP they are `application/octet-stream`.
 */
export const contentTypeOf = (value: Uint8Array): string | null =>
  !value.includes(0) && textIfUtf8(value) !== undefined ? text : null;
