/** `npm run sim -- restarts`: plays every order of stop, delete and start, also with deletions while the nodes run. */

import { checkOrder, ordersOfAnyDeletion } from "./orders.ts";

const endings = { new: 0, kept: 0, advised: 0 };
for (const [seed, order] of ordersOfAnyDeletion().entries())
  endings[await checkOrder(order, seed)]++;
console.log(
  `${endings.new} orders gave a new cluster, ${endings.kept} kept the old one, and ${endings.advised} needed the advice`,
);
