"""The load generator of the benchmarks, for every database and protocol."""

import gc
import math
import threading
import time
from dataclasses import dataclass

from bench.harness import RequestError


@dataclass(frozen=True, slots=True)
class Sample:
    """A completed request. Times are time.monotonic() seconds."""

    index: int
    scheduled: float
    finished: float
    response: object = None
    error: str | None = None
    send_lag_s: float = 0.0  # how late an idle client woke up to send the request

    @property
    def latency_s(self):
        return self.finished - self.scheduled


class Load:
    """Calls `send(index)` for index 0, 1, ... from `clients` threads while the context is open.

    Without `rate`, the load is closed-loop: a client sends when its previous request completes,
    after a pause of `pause_s()` seconds if that is given.
    With `rate`, the load is open-loop: request i is scheduled at `start` + i / rate. The time that
    a request waits for a free client counts as latency, which avoids coordinated omission (Tene,
    "How NOT to Measure Latency"). A request that has waited `queue_timeout_s` fails without being
    sent.

    A RequestError from `send` is recorded in its sample. Any other exception stops the load and
    is raised when the context closes.
    """

    def __init__(
        self, send, clients, count=math.inf, rate=None, start=None, queue_timeout_s=2, pause_s=None
    ):
        self._samples = []
        self._send = send
        self.count = count
        self._rate = rate
        self._start = start
        self._queue_timeout_s = queue_timeout_s
        self._pause_s = pause_s
        self._next_index = 0
        self._lock = threading.Lock()
        self._stopped = threading.Event()
        self._exception = None
        self._ready = threading.Barrier(clients, action=self._begin)
        self._threads = [threading.Thread(target=self._client, daemon=True) for _ in range(clients)]

    def __enter__(self):
        # Exclude existing objects from garbage collection. Scanning them would pause every client.
        gc.freeze()
        for thread in self._threads:
            thread.start()
        return self

    def __exit__(self, exception_type, *_):
        gc.unfreeze()
        self._stopped.set()
        if exception_type is not None:
            return  # Requests in flight end when the server is torn down.
        for thread in self._threads:
            thread.join()
        if self._exception:
            raise self._exception

    def stop(self):
        """Sends no further requests; those in flight complete."""
        self._stopped.set()

    def completed(self):
        """Returns the samples in index order, up to the first request that is still in flight."""
        ordered = sorted(self._samples, key=lambda sample: sample.index)
        return [sample for index, sample in enumerate(ordered) if sample.index == index]

    def run(self, on_progress=lambda completed_count: None):
        """Sends all `count` requests. Returns the samples in index order."""
        with self:
            for thread in self._threads:
                while thread.is_alive():
                    thread.join(0.5)
                    on_progress(len(self._samples))
        return self.completed()

    def _begin(self):
        if self._start is None:
            self._start = time.monotonic() + 0.05  # gives every client thread time to get ready

    def _client(self):
        self._ready.wait()
        try:
            while not self._stopped.is_set():
                if self._pause_s and self._stopped.wait(self._pause_s()):
                    return
                with self._lock:
                    index = self._next_index
                    self._next_index += 1
                if index >= self.count:
                    return
                self._request(index)
        except Exception as exception:
            self._exception = exception
            self._stopped.set()

    def _request(self, index):
        now = time.monotonic()
        scheduled = self._start + index / self._rate if self._rate else now
        response, error, lag_s = None, None, 0.0
        if scheduled > now:
            if self._stopped.wait(scheduled - now):
                return
            lag_s = time.monotonic() - scheduled
        if now - scheduled > self._queue_timeout_s:
            error = "timed out in the client's queue"
        else:
            try:
                response = self._send(index)
            except RequestError as failure:
                error = str(failure)
        self._samples.append(Sample(index, scheduled, time.monotonic(), response, error, lag_s))


def check(samples):
    """Returns `samples`. Raises RequestError if one of them failed."""
    if failed := [sample for sample in samples if sample.error]:
        raise RequestError(failed[0].error)
    return samples


def percentile_ms(seconds, percent):
    """Returns the nearest-rank percentile in milliseconds, or None if it is infinite."""
    value = sorted(seconds)[math.ceil(len(seconds) * percent / 100) - 1]
    return 1000 * value if math.isfinite(value) else None


def summarize(samples):
    """Returns rate and latency statistics. A failed request counts as infinitely slow."""
    latencies = [math.inf if s.error else s.latency_s for s in samples]
    failed = latencies.count(math.inf)
    seconds = max(s.finished for s in samples) - min(s.scheduled for s in samples)
    return {
        "requests": len(samples),
        "failed": failed,
        "qps": (len(samples) - failed) / seconds,
        "p50_ms": percentile_ms(latencies, 50),
        "p99_ms": percentile_ms(latencies, 99),
        "send_lag_p99_ms": percentile_ms([s.send_lag_s for s in samples], 99),
    }
