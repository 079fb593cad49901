"""TCP connections between machines, which are delayed, stalled by partitions, or reset."""

import collections
import contextlib

from simulation.world import MS


class Network:
    def __init__(self, world):
        self.world = world
        self.machines = {}  # by IP address
        self.cuts = collections.Counter()  # (source, destination) -> faults that cut this direction
        self.delays = collections.Counter()  # machine -> largest extra delay of its traffic
        self.unanswered = collections.Counter()  # machine -> faults that stall responses to it
        self.streams = {}  # an ordered set
        self._latency = world.rng.choice([MS // 10, MS, 5 * MS])

    def is_open(self, source, destination):
        """Whether packets pass. None stands for the clients, which reach every machine."""
        is_on = all(machine is None or machine.is_on for machine in (source, destination))
        return is_on and not self.cuts[source, destination]

    def latency(self, source, destination):
        delay = self.delays[source] + self.delays[destination]
        return int((0.5 + self.world.rng.random()) * (self._latency + delay))

    def connect(self, end, destination, port):
        """Connects `end` to a port. Returns False if the connection is refused."""
        other = destination.accept(end.machine, port)
        if other is None and self.is_open(end.machine, destination):
            return False
        other = other or End(destination)  # the connection hangs, and is closed once packets pass
        end.output, other.output = (
            Stream(self, end, other),
            Stream(self, other, end, is_response=True),
        )
        if type(other) is End:
            other.close()
        return True

    @contextlib.contextmanager
    def cutting(self, links):
        """Stalls `links`, which are pairs of a source and a destination."""
        self.world.log("fault", "cutting " + ", ".join(f"{a.name} > {b.name}" for a, b in links))
        self.cuts.update(links)
        yield
        self.cuts.subtract(links)
        self.resume()

    def resume(self):
        """Delivers what partitions have held back, as TCP's retransmissions would."""
        for stream in list(self.streams):
            stream.schedule()

    def reset(self, machine, spares_clients=False):
        """Breaks the machine's connections, and loses the data on its way."""
        for stream in list(self.streams):
            ends = (stream.source.machine, stream.destination.machine)
            if machine in ends and not (spares_clients and None in ends):
                stream.drop()
                stream.send(b"")


class End:
    """One end of a connection. Empty data stands for the end of the stream."""

    def __init__(self, machine):
        self.machine = machine
        self.output = None

    def receive(self, data):
        pass

    def close(self):
        if self.output:
            self.output.send(b"")


class Stream:
    """One direction of a connection. It delivers data in order."""

    def __init__(self, network, source, destination, is_response=False):
        self.source = source
        self.destination = destination
        self._is_response = is_response  # whether `destination` has opened the connection
        self._network = network
        self._segments = collections.deque()
        self._unscheduled_count = 0
        self._last_arrival = 0
        network.streams[self] = None

    def send(self, data):
        if self in self._network.streams:
            self._segments.append(data)
            self._unscheduled_count += 1
            self.schedule()

    def drop(self):
        self._segments = collections.deque()
        self._unscheduled_count = 0

    def schedule(self):
        network, route = self._network, (self.source.machine, self.destination.machine)
        if self._is_response and network.unanswered[self.destination.machine]:
            return
        while self._unscheduled_count and network.is_open(*route):
            self._unscheduled_count -= 1
            arrival = network.world.now + network.latency(*route)
            self._last_arrival = max(self._last_arrival, arrival)
            network.world.at(self._last_arrival, self._deliver, self._segments)

    def _deliver(self, segments):
        if segments is not self._segments:
            return
        data = segments.popleft()
        if not data:
            self.drop()
            del self._network.streams[self]
        self.destination.receive(data)
