/** Describes access tokens (`server/features/tokens/operations.ts`). */

import { answer, bodyOf, inPath, mediaType, refusals, type Paths } from "./parts.ts";
import { ref } from "./schemas.ts";

const noTokens = [
  409,
  "A member runs an older version, which does not check tokens, or there are too many tokens.",
] as const;

export const tokenPaths: Paths = {
  "/v1/tokens": {
    get: {
      operationId: "tokens",
      summary: "Lists all tokens, without their texts",
      responses: { 200: answer("The tokens.", ref("Tokens")), ...refusals() },
    },
    post: {
      operationId: "createToken",
      summary: "Makes a token; the first one closes the cluster to requests without a token",
      description:
        "`token` in the answer is the token itself, and is shown only here. With `id` and `sha256` in the request, " +
        "the client has made the text itself, and it is not in the answer.",
      requestBody: bodyOf("NewToken"),
      responses: {
        201: answer("The token.", ref("CreatedToken")),
        ...refusals(noTokens, mediaType),
      },
    },
  },
  "/v1/tokens/self": {
    get: {
      operationId: "ownToken",
      summary: "Shows the token of this request",
      responses: { 200: answer("The token, or null.", ref("OwnToken")), ...refusals() },
    },
  },
  "/v1/tokens/{id}": {
    delete: {
      operationId: "revokeToken",
      summary: "Revokes a token, and ends its watches",
      parameters: [
        inPath("id", { type: "string", pattern: "^[0-9a-f]{12}$" }, "The id of a token."),
      ],
      responses: {
        200: answer("The token is revoked.", ref("RevokedToken")),
        ...refusals([404, "There is no such token."]),
      },
    },
  },
};
