/** The types of `build-inputs.js`. */

export const installedBun: string;
export const bundledPackages: readonly string[];
export const packageSources: readonly string[];
