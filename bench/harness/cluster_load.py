"""Generates a steady load of writes and searches on a cluster whose nodes may fail."""

import contextlib
import itertools
import json
import random
import time

from bench.harness import BenchError, NoResponse, RequestError, rest
from bench.harness.load import Load

_REQUESTS_PER_SECOND = {"write": 50, "search": 200}
_CLIENTS_PER_KIND = 4
_TIMEOUT_S = 30


class _Client:
    """Sends Poisson arrivals to one node. If that node is down, it uses the next one."""

    def __init__(self, nodes, number, rate, make_request, check):
        self._nodes = itertools.islice(itertools.cycle(nodes), number, None)
        self._node = next(self._nodes)
        self._rng = random.Random(number)
        self._rate = rate
        self._make_request = make_request
        self._check = check
        self._due = time.monotonic()

    def pause_s(self):
        self._due = max(self._due + self._rng.expovariate(self._rate), time.monotonic() - 1)
        return self._due - time.monotonic()

    def send(self, _index):
        method, path, body = self._make_request(self._rng)
        deadline = time.monotonic() + _TIMEOUT_S
        while time.monotonic() < deadline:
            try:
                response = rest.http(method, self._node.http_address, path, body, _TIMEOUT_S)
            except RequestError as error:
                if not isinstance(error, NoResponse) and "SHUTTING_DOWN" not in str(error):
                    raise
                self._node = next(self._nodes)
                continue
            if self._check and (problem := self._check(json.loads(response)["result"])):
                raise BenchError(f"incorrect result: {problem}")
            return
        raise RequestError("no node is reachable")


class ClusterLoad(contextlib.ExitStack):
    """Sends requests while the context is open. Afterwards, `samples` returns them.

    A request that cannot reach a node is retried, and its latency counts from the first attempt.

    `make_write(rng)` and `make_search(rng)` return (method, path, body). If
    `check_search(result)` returns an error message, closing the context raises BenchError.
    """

    def __init__(self, nodes, make_write, make_search, check_search):
        super().__init__()
        self._loads = {"write": [], "search": []}
        kinds = [("write", make_write, None), ("search", make_search, check_search)]
        for number, (kind, make, check) in enumerate(kinds * _CLIENTS_PER_KIND):
            rate = _REQUESTS_PER_SECOND[kind] / _CLIENTS_PER_KIND
            client = _Client(nodes, number, rate, make, check)
            self._loads[kind].append(Load(client.send, 1, pause_s=client.pause_s))

    def __enter__(self):
        loads = [self.enter_context(load) for kind in self._loads.values() for load in kind]
        for load in loads:
            self.callback(load.stop)  # Stops all clients before waiting for any.
        return self

    def samples(self, *kinds):
        """Returns the requests of the given kinds, "write" or "search", or else all of them."""
        loads = (load for kind in kinds or self._loads for load in self._loads[kind])
        return [sample for load in loads for sample in load.completed()]

    def errors(self):
        return [sample.error for sample in self.samples() if sample.error]

    def longest_gap(self, kind, begin, end):
        """Returns the longest interval in [begin, end] without a successful `kind` request."""
        times = [
            s.finished for s in self.samples(kind) if not s.error and begin <= s.finished <= end
        ]
        return max(
            after - before for before, after in itertools.pairwise([begin, *sorted(times), end])
        )

    def max_latency(self, kind, begin, end):
        """Returns the highest latency among requests in flight during [begin, end]."""
        in_flight = [s for s in self.samples(kind) if s.finished >= begin and s.scheduled <= end]
        return max((s.latency_s for s in in_flight), default=0)
