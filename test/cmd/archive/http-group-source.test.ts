/** The archiver's message about a node that responds without the state of its group. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import "../../../server/app/domains.ts";
import { HttpGroupSource } from "../../../cmd/archive/record/http-group-source.ts";
import { rawAnswer, RawServer } from "../../client/raw-server.ts";

async function complaintAbout(members: readonly object[]): Promise<string> {
  const described = { clusterId: "c".repeat(32), revision: 0, directories: [], members };
  const server = new RawServer(() => rawAnswer(200, JSON.stringify(described)));
  const source = HttpGroupSource.ofCluster([`http://${await server.listen()}`], null);
  try {
    return await source.state().then(
      () => "",
      ({ message }: Error) => message,
    );
  } finally {
    await server.close();
  }
}

test("a node whose replica does not run is not blamed on the token", async () => {
  assert.match(await complaintAbout([]), /is starting or stopping$/);
});

test("a running node without a state has got a weak token", async () => {
  assert.match(await complaintAbout([{ id: 1 }]), "--backup");
});

test.run();
