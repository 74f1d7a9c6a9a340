"""A writer and a reader of the package `durable-streams` that survive a dead node of kv. Copy this file into your project."""

import contextlib, time, uuid, httpx
from durable_streams import DurableStream, stream

class StreamClosed(Exception):
    pass

class AnyNode(httpx.HTTPTransport):
    nodes = ["localhost:8001", "localhost:8002", "localhost:8003"]
    at = 0

    def handle_request(self, request):
        if request.method == "POST":
            request.headers["Idempotency-Key"] = str(uuid.uuid4())
        for left in reversed(range(60)):
            node = self.nodes[self.at % len(self.nodes)]
            request.url = request.url.copy_with(netloc=node.encode())
            request.headers["Host"] = node
            try:
                response = super().handle_request(request)
                response.read()
                is_empty = request.method == "GET" and response.status_code == 204
                if is_empty and "Stream-Closed" in response.headers:
                    raise StreamClosed
                if response.status_code < 429 or left == 0:
                    return response
            except httpx.TransportError:
                if left == 0:
                    raise
            self.at += 1
            time.sleep(0.25)

client = httpx.Client(transport=AnyNode(), timeout=30)
url = "http://localhost:8001/v1/stream/readings"
readings = DurableStream.create(url, content_type="application/json", client=client)
readings.append({"n": 1})
with contextlib.suppress(StreamClosed), stream(url, offset="-1", live="long-poll", client=client) as response:
    for message in response.iter_json():
        print(message)
