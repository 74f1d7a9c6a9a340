/** The access token of all requests of this process, which `cmd/program.ts` sets. */

let current: string | null = null;

export const accessToken = (): string | null => current;

export function useAccessToken(token: string | null): void {
  current = token;
}
