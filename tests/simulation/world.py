"""Virtual time, the tasks that run on it, and the trace of a run. All times are nanoseconds."""

import hashlib
import heapq
import itertools
import random

import greenlet

MS = 1_000_000
SECOND = 1_000 * MS
# Longer than the 30 s after which a dead node's replicas are replaced.
RECOVERY_TIME_MAX = 120 * SECOND


class Failure(Exception):
    """The cluster has broken one of its guarantees."""


class World:
    """A discrete event loop. Its tasks are ordinary functions that may block in `wait`."""

    def __init__(self, seed):
        self.now = 0
        self.rng = random.Random(seed)
        # A machine runs at most once in each tick, so its timers and messages may be this late.
        # Long ticks make a run faster, and short ones allow more orders of events.
        self.tick = self.rng.choices([2 * MS, 10 * MS, 20 * MS], [1, 9, 20])[0]
        self.trace = []
        self._log_watchers = []  # pairs of a text and a function that wakes a task
        self._hash = hashlib.blake2b(digest_size=8)
        self._events = []
        self._order = itertools.count()
        self._loop = greenlet.getcurrent()

    def at(self, time, function, *args):
        heapq.heappush(self._events, (max(time, self.now), next(self._order), function, args))

    def spawn(self, function, *args):
        """Starts a task. An exception in any task ends the run."""
        task = greenlet.greenlet(function, self._loop)
        self.at(self.now, task.switch, *args)
        return task

    def run(self, function):
        """Runs events until the task `function` has returned."""
        main = self.spawn(function)
        while not main.dead:
            self.now, _, event, args = heapq.heappop(self._events)
            event(*args)

    def wait(self, timeout, subscribe=None):
        """Blocks the task until it is woken or `timeout` has passed.

        Calls `subscribe` with a function that wakes the task.
        """
        waiting = [greenlet.getcurrent()]

        def resume():
            if waiting:
                waiting.pop().switch()

        self.at(self.now + timeout, resume)
        if subscribe:
            subscribe(lambda: self.at(self.now, resume))
        self._loop.switch()

    def wait_until(self, what, condition, timeout=RECOVERY_TIME_MAX):
        """Blocks the task until `condition` returns a true value, and returns that value."""
        deadline, pause = self.now + timeout, 50 * MS
        while not (value := condition()):
            if self.now > deadline:
                raise Failure(f"timed out waiting for {what}")
            self.wait(pause)
            pause = min(pause * 3 // 2, 3 * SECOND)
        return value

    def wait_for_log(self, text, timeout):
        """Blocks the task until a line with `text` is logged. Returns that line, or None."""
        watchers, first = self._log_watchers, len(self.trace)
        self.wait(timeout, lambda wake: watchers.append((text, wake)))
        return next((line for line in self.trace[first:] if text in line), None)

    def log(self, source, text):
        line = f"{self.now / SECOND:11.6f} {source:8} {text}"
        self.trace.append(line)
        for watcher in [each for each in self._log_watchers if each[0] in text]:
            self._log_watchers.remove(watcher)
            watcher[1]()
        self.observe(line.encode())

    def observe(self, data):
        """Adds bytes to the hash that identifies the run."""
        self._hash.update(data)

    def digest(self):
        return self._hash.hexdigest()
