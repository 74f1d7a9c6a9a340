/** Simulates a service with a mistake, and prints the seed that finds it with the hash of its run. */

import { runStory } from "../../lab/story-run.ts";
import { object } from "../../client/objects/object.ts";

/** What a method keeps outside of its state is known to one process only. */
let visits = 0;
const counter = object(
  "counter",
  { value: 0 },
  {
    add: (self) => (self.state.value = ++visits),
    get: (self) => self.state.value,
  },
);

for (let seed = 1; seed <= 20; seed++) {
  visits = 0;
  const options = { seed, nodeCount: 3, kinds: [counter] as never };
  const { failure, storyMs, hash } = await runStory(options, async (lab) => {
    let answered = 0;
    for (let call = 0; call < 10; call++) {
      if (call === 5) lab.leader.kill();
      await lab.get(counter, "visits").add();
      answered++;
      // A restart of the service begins to count anew.
      if (call === 5 && lab.random() < 0.3) visits = 0;
    }
    const value = await lab.get(counter, "visits").get();
    if (value !== answered) throw new Error(`${value} visits, ${answered} were answered`);
  });
  if (failure === null) continue;
  console.log(`seed ${seed}, ${storyMs} ms, ${hash}: ${String(failure.error)}`);
  break;
}
