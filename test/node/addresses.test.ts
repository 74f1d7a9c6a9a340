/** The addresses of `--endpoints` and `--follow`, and the requests that are sent to them. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { parseEndpoints } from "../../node/config/endpoints.ts";
import { HttpTransport } from "../../node/outbound/http-transport.ts";
import { serveRows } from "../server/raw-http.ts";

test("a URL without a port has the port of its scheme", () => {
  assert.equal(parseEndpoints("https://kv.example.org,http://[::1]/,https://a:8001", "--follow"), [
    "https://kv.example.org:443",
    "http://[::1]:80",
    "https://a:8001",
  ]);
  for (const text of ["kv.example.org", "https://", "https://a:", "https://a/b"]) {
    assert.throws(() => parseEndpoints(text, "--follow"), /is not HOST:PORT/);
  }
});

test("the path is right if the URL parser writes the address in another way", async () => {
  const { port, listener } = await serveRows();
  const transport = new HttpTransport();
  try {
    // The parser drops this zero, as it drops a default port.
    const response = await transport.fetch(`http://127.0.0.1:0${port}/v1/status`, {});
    assert.is(response.status, 200, await response.text());
  } finally {
    transport.close();
    await listener.close(0);
  }
});

test.run();
