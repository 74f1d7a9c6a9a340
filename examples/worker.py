"""A worker and a lock for kv, on the standard library of Python 3.15 or newer. Copy this file into your project.

A request goes to one node after the other until it succeeds. Every write has an idempotency key, so its retries
count once. A thread renews the lease of a job or a lock while your code runs. All durations are in seconds.
"""

from __future__ import annotations

import base64
import json
import logging
import time
import uuid
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from http.client import HTTPException
from threading import Event, Thread
from typing import Any
from urllib.error import HTTPError
from urllib.parse import quote
from urllib.request import Request, urlopen

log = logging.getLogger("kv")

# A node that is silent for this time may be frozen. A lease should be several times as long.
SILENCE = 3
# The time for which a node holds a request that waits for a job or a lock.
WAIT = 2


class KvError(Exception):
    """The `outcome` of a failed write is "not_applied" or "unknown". `status` is 503 if no node has responded."""

    def __init__(self, status: int, problem: dict[str, Any]) -> None:
        self.status = status
        self.code: str = problem.get("code", "unreachable")
        self.outcome: str = problem.get("outcome", "unknown")
        self.is_temporary = status in (408, 429, 502, 503, 504, 507)
        super().__init__(f"{self.code}: {problem.get('detail')}")


@dataclass
class Job:
    id: str
    value: bytes
    attempt: int
    # Operations of a transaction. They are committed together with the end of the job, so they count once.
    writes: list[dict[str, Any]] = field(default_factory=list)
    # Set after a renewal has failed. Another worker may have the job even before that.
    lost: Event = field(default_factory=Event)


@dataclass
class Lock:
    # A condition for a transaction. It holds only while this program has the lock.
    held: dict[str, Any]
    # Set after a renewal has failed. Another program may have the lock even before that.
    lost: Event = field(default_factory=Event)


class Client:
    """`nodes` are URLs, such as "http://localhost:8001". Threads may share a client."""

    def __init__(self, nodes: Sequence[str], token: str | None = None) -> None:
        if not nodes or not all(node.startswith(("http://", "https://")) for node in nodes):
            raise ValueError('nodes must be a list of URLs, such as ["http://localhost:8001"]')
        self._nodes = [node.rstrip("/") for node in nodes]
        self._current = 0
        self._headers = {"Authorization": f"Bearer {token}"} if token else {}

    def call(self, method: str, path: str, body: object = None, *, wait: float = 0, timeout: float = 60) -> Any:
        """Sends and returns JSON, so use `/v1/txn` for values. Retries for `timeout`.

        `wait` is the time for which the node may hold the request.
        """
        headers = dict(self._headers)
        if method != "GET":
            # The nodes keep a key with this prefix for only ten minutes, which saves space.
            headers["Idempotency-Key"] = f"{'kv-10m-' if timeout <= 300 else ''}{uuid.uuid4()}"
        if body is not None:
            headers["Content-Type"] = "application/json"
        data = None if body is None else json.dumps(body).encode()
        # Unlike the monotonic clock, the time of day continues while the machine is suspended.
        end = time.time() + timeout
        outcome, pause, at = "not_applied", 0.05, self._current
        while True:
            try:
                return json.loads(_send(Request(self._nodes[at] + path, data, headers, method=method), wait + SILENCE))
            except KvError as error:
                if error.outcome == "unknown":
                    outcome = "unknown"
                error.outcome = outcome
                if not error.is_temporary:
                    raise
                at = self._current = (at + 1) % len(self._nodes)
                time.sleep(pause)
                pause = min(2 * pause, 1)
                if time.time() >= end:
                    raise

    def work(self, queue: str, handler: Callable[[Job], object], *, ttl: float = 30, stop: Event | None = None) -> None:
        """Runs one job at a time until `stop` is set, and outlasts outages. If the handler raises, its job is given back.

        The handler's result is stored as JSON if the job was added with `keep`.
        """
        path = f"/v1/jobs/{quote(queue, safe='')}"
        while not (stop and stop.is_set()):
            try:
                # Unlike `take`, a retry of `next` gets the same job, so a lost response uses up no attempt.
                jobs = self.call("POST", f"{path}/next", {"take": 1, "ttl": ttl})["jobs"]
                for taken in jobs:
                    self._run(queue, taken, handler, ttl)
                while not jobs and not (stop and stop.is_set()):
                    if self.call("GET", f"{path}/due?wait={WAIT}", wait=WAIT)["isDue"]:
                        break
            except KvError as error:
                if not error.is_temporary and error.code not in ("conflict", "already_applied"):
                    raise
                log.warning("the worker of %s continues after an error: %s", queue, error)

    def _run(self, queue: str, taken: dict[str, Any], handler: Callable[[Job], object], ttl: float) -> None:
        path, token = f"/v1/jobs/{quote(queue, safe='')}", taken["token"]
        value = taken["value"].encode() if "value" in taken else base64.b64decode(taken["valueBase64"])
        job = Job(taken["id"], value, taken["attempt"])

        def renew() -> None:
            nonlocal token
            token = self.call("POST", f"{path}/{token}/renew", {"ttl": ttl}, timeout=ttl)["token"]

        try:
            with _renewing(renew, ttl, job.lost):
                result = handler(job)
            # Each renewal changes the token, so it is read only after the thread has ended.
            finish = {"op": "finishJob", "queue": queue, "token": token}
            if taken.get("wantsResult") and result is not None:
                finish |= {"result": json.dumps(result, allow_nan=False), "contentType": "application/json"}
            self.call("POST", "/v1/txn", {"then": [*job.writes, finish]})
        except Exception as error:
            log.exception("attempt %d of job %s has failed", job.attempt, job.id)
            # If the job is lost, or was finished after all, this gets `conflict` and changes nothing.
            self.call("POST", f"{path}/{token}/back", {"error": repr(error)[:1024]})

    @contextmanager
    def lock(self, name: str, *, ttl: float = 30) -> Iterator[Lock]:
        """Waits for the lock, and holds it during a `with` block. Raises `KvError` if its lease ends during the wait."""
        # With a lease of its own, a waiter keeps its place over all requests, on any node.
        lease = self.call("POST", "/v1/leases", {"ttl": ttl})["id"]
        path, lost = f"/v1/locks/{quote(name, safe='')}", Event()
        try:
            with _renewing(lambda: self.call("POST", f"/v1/leases/{lease}/keepalive", timeout=ttl), ttl, lost):
                holder = None
                while holder is None or holder["lease"] != lease:
                    try:
                        self.call("POST", path, {"lease": lease, "wait": WAIT, "keepPlace": True}, wait=WAIT)
                    except KvError as error:
                        # A node removes the place if a connection closes. The retry then needs a new idempotency key.
                        if error.code != "conflict" or lost.wait(0.1):
                            raise
                    holder = self.call("GET", path)["holder"]
                yield Lock({"lock": name, "token": holder["token"]}, lost)
        finally:
            try:
                self.call("DELETE", f"/v1/leases/{lease}", timeout=ttl)
            except KvError as error:
                log.warning("the lock %s was lost, or ends with its lease: %s", name, error)


def _send(request: Request, timeout: float) -> bytes:
    try:
        try:
            with urlopen(request, timeout=timeout) as response:
                return bytes(response.read())
        except HTTPError as error:
            with error:
                is_from_node = error.headers.get_content_type() == "application/problem+json"
                raise KvError(error.code, json.load(error) if is_from_node else {"detail": error}) from None
    except (OSError, HTTPException) as error:
        raise KvError(503, {"detail": f"{request.host}: {error}"}) from error


@contextmanager
def _renewing(renew: Callable[[], object], ttl: float, lost: Event) -> Iterator[None]:
    done = Event()

    def run() -> None:
        try:
            while not done.wait(ttl / 4):
                renew()
        except KvError as error:
            log.warning("a lease could not be renewed: %s", error)
            lost.set()

    thread = Thread(target=run, daemon=True)
    thread.start()
    try:
        yield
    finally:
        done.set()
        thread.join()
