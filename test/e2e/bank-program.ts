/** The accounts of `examples/transfers.ts` in the keyspace `bank`. */

import { serve } from "kv/service";
import { account } from "../../examples/transfers.ts";

await serve([account], { keyspace: "bank" });
