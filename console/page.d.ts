/** The built console. `npm run ready` makes the module with `scripts/console.ts`. */

/** Has the form of `WebPage` in `server/api/http/web-page.ts`. */
export declare const consolePage: {
  readonly packed: string;
  readonly policy: string;
  readonly tag: string;
};
