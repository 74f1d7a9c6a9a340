/** The address that a socket connects to for a URL. */

export function addressOfUrl(url: string): {
  readonly host: string;
  readonly port: number;
  readonly isSecure: boolean;
} {
  const { hostname, port, protocol } = new URL(url);
  const isSecure = protocol === "https:";
  const host = hostname.replace(/^\[(.*)\]$/, "$1");
  return { host, port: port === "" ? (isSecure ? 443 : 80) : Number(port), isSecure };
}
