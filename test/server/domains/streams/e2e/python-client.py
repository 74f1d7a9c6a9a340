"""Writes a stream at one node, and reads it at another one in each mode."""

import sys
import threading

from durable_streams import DurableStream, stream

written, read = sys.argv[1:]
handle = DurableStream.create(written, content_type="application/json", ttl_seconds=3600)
handle.append({"n": 0})
with stream(read, live=False) as response:
    print(response.read_json())

for number, live in enumerate(["long-poll", "sse"], 1):
    offset = handle.head().offset
    threading.Thread(target=handle.append, args=[{"n": number}]).start()
    with stream(read, offset=offset, live=live) as response:
        print(live, next(response.iter_json()))

handle.delete()
