/**
 * How the OpenAPI document describes a body of bytes. Generators of clients know one media type for bytes. They
 * leave out an answer that lacks this type, and warn about a request with a type that they do not know.
 */

import * as v from "valibot";
import { withTraits } from "../../store/field.ts";

const bytes = withTraits(v.unknown(), { jsonSchema: { type: "string", format: "binary" } });

/** A body that may have any media type. */
export const anyBytesTypes = { "application/octet-stream": bytes };

/** An answer that has the media type `type`. */
export const answerBytesTypes = (type: string) => ({ [type]: bytes, ...anyBytesTypes });
