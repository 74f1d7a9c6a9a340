/** A kind with a map whose first entries are in `initial`. */

import type { object } from "../../../client/objects/object.ts";

type Coupon = { used: number };
export type Shop = { coupons: Record<string, Coupon> };

/** `define` may be the function `object` of a release. */
export function shopOf(
  define: typeof object,
  codes: readonly string[],
  options: {
    readonly version?: number;
    readonly restoreDefaults?: boolean;
    readonly migrate?: (old: unknown) => Shop;
  } = {},
) {
  const coupons: Record<string, Coupon> = Object.fromEntries(
    codes.map((code) => [code, { used: 0 }]),
  );
  return define(
    "shop",
    { coupons },
    {
      issue: ({ state }, code: string) => void (state.coupons[code] = { used: 0 }),
      revoke({ state }, ...revoked: string[]): void {
        for (const code of revoked) Reflect.deleteProperty(state.coupons, code);
      },
      redeem: ({ state }, code: string) => ++(state.coupons[code] as Coupon).used,
      all: ({ state, rows }) => ({ state, rows: rows.list() }),
    },
    options,
  );
}
