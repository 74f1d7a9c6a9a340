/** Parsers for the values of flags. Each throws a `UsageError` that names the flag or variable of a wrong value. */

import { isIP } from "node:net";
import { subnetIn } from "../../server/api/http/trusted-proxies.ts";
import { zoneNamed } from "../../server/protocol/peer-identity.ts";
import { parseAddress } from "../../server/socket/address.ts";
import type { SocketAddress } from "../../server/socket/socket.ts";
import { UsageError } from "../process/exit.ts";
import type { Setting } from "./flag.ts";

type Parser<Value> = (given: Setting) => Value;

export function oneOf<const Choice extends string>(choices: readonly Choice[]): Parser<Choice> {
  return ({ text, from }) => {
    const found = choices.find((choice) => choice === text);
    if (found) return found;
    throw new UsageError(`${from} ${text} is not one of ${choices.join(", ")}`);
  };
}

export function wholeNumber(min: number): Parser<number> {
  return ({ text, from }) => {
    if (/^\d{1,15}$/.test(text) && Number(text) >= min) return Number(text);
    throw new UsageError(`${from} ${text} is not a whole number from ${min}`);
  };
}

/** Shells give the codes above 125 meanings of their own. */
export const parseExitCode: Parser<number> = ({ text, from }) => {
  if (/^\d{1,3}$/.test(text) && Number(text) <= 125) return Number(text);
  throw new UsageError(`${from} ${text} is not an exit code from 0 to 125`);
};

/** Applies `parse` to each part of a list that is separated by commas. */
export function listOf(parse: Parser<string>): Parser<string[]> {
  return ({ text, from }) => text.split(",").map((part) => parse({ text: part.trim(), from }));
}

/** Throws a `UsageError` that names `from` if `text` is not an address. */
export function addressOf(text: string, from: string): SocketAddress {
  const address = parseAddress(text);
  if (address !== null) return address;
  throw new UsageError(`${from}: "${text}" is not HOST:PORT with a port from 1 to 65535`);
}

export const parseSubnet: Parser<string> = ({ text, from }) => {
  if (subnetIn(text) !== null) return text;
  throw new UsageError(`${from}: "${text}" is not an IP address, or a network such as 10.0.0.0/24`);
};

export const parseListen: Parser<SocketAddress> = ({ text, from }) => addressOf(text, from);

/** Returns the name as in a `Host` header: `name`, or `name:port` for one port. */
export function parseHostName({ text, from }: Setting): string {
  const isName = /^[a-z0-9_]([a-z0-9_.-]*[a-z0-9_])?(:\d{1,5})?$/i.test(text);
  const bracketed = /^\[([0-9a-f:.]+)\](:\d{1,5})?$/i.exec(text);
  if (isName || isIP(bracketed?.[1] ?? "") === 6) return text.toLowerCase();
  if (isIP(text) === 6) return `[${text.toLowerCase()}]`;
  throw new UsageError(`${from}: "${text}" is not a host name, such as kv.example.org`);
}

export function parseZone({ text, from }: Setting): string {
  const zone = zoneNamed(text);
  if (zone !== null) return zone;
  throw new UsageError(
    `${from}: "${text}" is not a zone; use 1 to 63 of a-z, 0-9, "-", "_" and ".", such as eu-west-1a`,
  );
}

/** Returns the origin as browsers send it. */
export function parseOrigin({ text, from }: Setting): string {
  const scheme = /^([a-z][a-z0-9+.-]*):\/\/[^/?#@\s\\]+$/i.exec(text)?.[1]?.toLowerCase();
  const isWeb = scheme === "http" || scheme === "https";
  if (isWeb && URL.canParse(text)) return new URL(text).origin;
  // The origin of a browser extension, which the URL parser does not support.
  if (scheme !== undefined && !isWeb) return text;
  throw new UsageError(
    `${from}: "${text}" is not a web origin, such as https://app.example.org (no path, no *)`,
  );
}
