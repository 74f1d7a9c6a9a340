"""Uses the client of openapi-python-client. `assertGeneratedClient` in scene.ts lists the steps."""

import json
import sys
from base64 import b64encode

from kv_client import Client, models
from kv_client.api.default import change, get, list_, put, transact
from kv_client.types import File

url, text, data = sys.argv[1], sys.argv[2], bytes.fromhex(sys.argv[3])
kv = Client(url)


def report(*fields):
    print(json.dumps(fields))


for key, value in [("own/a text", text.encode()), ("own/bytes", data)]:
    report("put", put.sync(key, client=kv, body=File(value)).key)

for prefix in ["own/", "foreign/"]:
    for row in list_.sync(client=kv, prefix=prefix).rows:
        report("get", row.key, get.sync(row.key, client=kv).payload.read().hex())

problem = get.sync("missing", client=kv)
report("missing", problem.status, problem.code)
report("incr", change.sync("count", client=kv, op=models.ChangeOp.INCR, by=5).value)

# Each operation that `change` offers returns a parsed response.
for op in models.ChangeOp:
    put.sync("any", client=kv, body=File(b"1"))
    needed = {"max": {"value": "2"}, "min": {"value": "0"}, "append": {"value": "2"}, "touch": {"ttl": "1h"}}
    assert change.sync("any", client=kv, op=op, **needed.get(op.value, {})).key == "any", op

transaction = models.Transaction(
    if_=[models.Condition(key="order", exists=False)],
    then=[
        models.PutOperation(op="put", key="order", value_base_64=b64encode(data).decode()),
        models.IncrOperation(op="incr", key="count", by=-2, min_=0),
        models.DeleteOperation(op="delete", key="old"),
        models.GetOperation(op="get", key="old"),
    ],
    else_=[models.GetOperation(op="get", key="order")],
)
assert models.Transaction.from_dict(transaction.to_dict()) == transaction
for _ in range(2):
    result = transact.sync(client=kv, body=transaction)
    report("transaction", result.succeeded, result.to_dict()["results"])
