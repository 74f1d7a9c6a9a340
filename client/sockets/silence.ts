/** Why a request has got no answer, and whether it may have reached the node. */

import { isError } from "../wire/realms.ts";
import { isSignalBeforeRequest } from "../values/framework-signal.ts";

export interface Silence {
  /** Whether the request may have reached the node. */
  readonly sent: boolean;
  readonly why: string;
  readonly cause: unknown;
  /** Advice for a person, if another try would fail in the same way. */
  readonly remedy?: string;
  /** The other side has closed the connection. */
  readonly isClosed?: boolean;
}

const trustTheCa =
  "make the runtime trust the CA of the nodes: name its file in NODE_EXTRA_CA_CERTS, or in DENO_CERT for Deno";

/** Failures of the TLS handshake, by the codes of Node.js and Bun and the texts of Deno. No request is sent before it ends. */
const handshakeFailures: readonly (readonly [RegExp, remedy: string])[] = [
  [
    /SELF_SIGNED_CERT|UNABLE_TO_GET_ISSUER|UNABLE_TO_VERIFY_LEAF|UnknownIssuer|CaUsedAsEndEntity/,
    trustTheCa,
  ],
  [
    /CERT_ALTNAME_INVALID|HOSTNAME_MISMATCH|NotValidForName|not valid for name/,
    "use a name that the certificate of the node has",
  ],
  [
    /CERT_HAS_EXPIRED|CERT_NOT_YET_VALID|certificate: (?:certificate )?(?:expired|not valid yet)/i,
    "renew the certificate of the node, or correct the clock",
  ],
  [/CERT_SIGNATURE_FAILURE|INVALID_CA|INVALID_PURPOSE|invalid peer certificate/, trustTheCa],
  [
    /ALERT_CERTIFICATE_REQUIRED|CertificateRequired/,
    "the node admits only clients with a certificate; send yours with a `fetch` of your own",
  ],
  [
    /server speak TLS|WRONG_VERSION_NUMBER|PACKET_LENGTH_TOO_LONG|InvalidContentType/,
    "the port does not speak HTTPS; begin the endpoint with http://",
  ],
];

/** `isGivenUp`: the client has ended the request, and `error` is only the result of that. */
export function silenceOf(error: unknown, isGivenUp: boolean, sent = !isUnsent(error)): Silence {
  if (isGivenUp) {
    const why = sent ? "request timed out" : "connection timed out";
    return { sent, why, cause: error };
  }
  const why = `${sent ? "connection lost" : "cannot connect"} (${nameOf(error)})`;
  const remedy = sent ? undefined : remedyFor(error);
  if (remedy !== undefined) return { sent, why, cause: error, remedy };
  const isClosed =
    sent &&
    /ECONNRESET|UND_ERR_SOCKET|HPE_|Malformed|connection (?:closed|reset)|invalid HTTP/i.test(
      textOfCauses(error),
    );
  return { sent, why, cause: error, isClosed };
}

/** Whether this is the error of a browser's `fetch`, which is equal for a closed, a refused and a forbidden request. */
export const hidesReason = ({ cause }: Silence): boolean =>
  /Failed to fetch|Load failed|NetworkError when/.test(textOfCauses(cause));

/** A transport of the program that says `sent` itself has its own advice. */
function remedyFor(error: unknown): string | undefined {
  if (causesOf(error).some((cause) => "sent" in cause)) return undefined;
  const text = textOfCauses(error);
  return handshakeFailures.find(([pattern]) => pattern.test(text))?.[1];
}

/** Without URLs, because Deno names them and a key may contain any word. */
const textOfCauses = (error: unknown): string =>
  causesOf(error)
    .map((cause) => `${cause.message.replaceAll(/https?:\/\/\S+/g, "")} ${codeOf(cause)}`)
    .join(" ");

/** Errors wrap others, on each runtime in a different way. */
function causesOf(error: unknown): Error[] {
  const causes: Error[] = [];
  for (let next = error; causes.length < 4 && isError(next); next = next.cause) {
    causes.push(next);
  }
  return causes;
}

const codeOf = (error: Error): string | undefined => {
  const { code } = error as { readonly code?: unknown };
  return typeof code === "string" ? code : undefined;
};

function nameOf(error: unknown): string {
  const causes = causesOf(error);
  return causes.map(codeOf).find((code) => code !== undefined) ?? String(causes.at(-1) ?? error);
}

/**
 * Whether the request certainly did not reach a node. A transport can say so by `sent`. Each runtime's `fetch`
 * has a different error for a refused connection, and a browser's does not tell it from a lost answer.
 */
export function isUnsent(error: unknown): boolean {
  if (isSignalBeforeRequest(error)) return true;
  if (causesOf(error).some((cause) => (cause as { readonly sent?: unknown }).sent === false))
    return true;
  const isRefused = /ECONNREFUSED|ConnectionRefused|ENOTFOUND|connection refused/i.test(
    textOfCauses(error),
  );
  return isRefused || remedyFor(error) !== undefined;
}
