/** How a client reaches a server on this machine: with TLS and a token, or without both. */

export interface Access {
  /** The token of kv, or the password of another store. */
  readonly token: string;
  /** The CA that has signed the certificate of the server. */
  readonly caFile: string;
}

export const originAt = (port: number, access?: Access): string =>
  `${access === undefined ? "http" : "https"}://127.0.0.1:${port}`;

export const bearerHeaders = (access?: Access): Record<string, string> =>
  access === undefined ? {} : { Authorization: `Bearer ${access.token}` };

/** Options for `connect` of kv. */
export const kvLogin = (access?: Access): { readonly token?: string } =>
  access === undefined ? {} : { token: access.token };

/** Options for `ioredis`. */
export const redisLogin = (access?: Access): object =>
  access === undefined ? {} : { password: access.token, tls: {} };

export function postgresUrl(port: number, access?: Access): string {
  if (access === undefined) return `postgresql://postgres@127.0.0.1:${port}/postgres`;
  return `postgresql://postgres:${access.token}@127.0.0.1:${port}/postgres?sslmode=verify-full`;
}
