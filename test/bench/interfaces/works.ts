/** The rows and the interfaces of the table. */

import { jobWorks } from "./jobs.ts";
import { keyWorks } from "./keys.ts";
import { streamWorks } from "./streams.ts";
import type { Work } from "./task.ts";

export const works: Record<string, Work> = { ...keyWorks, ...jobWorks, ...streamWorks };

export const interfaces = ["library", "HTTP", "prompt", "commands"] as const;
export type Interface = (typeof interfaces)[number];
