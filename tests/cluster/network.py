"""A private network for a test cluster: one namespace per host, joined by a bridge. Needs root.

Hosts are numbered from 0. Each host has two IP addresses:
- The client IP, in 198.18.0.0/16, serves client requests. It never changes, and `drop_packets`
  does not affect it.
- The peer IP, in 198.19.0.0/16, carries traffic between nodes. It has a DNS name and can change.
RFC 2544 reserves both address ranges for network tests.
"""

import contextlib
import subprocess

from name_server import NameServer

BRIDGE_LAST_OCTET = 254
UNUSED_LAST_OCTET = 253
UNUSED_MAC = "02:00:00:00:00:01"


def run(command):
    """Runs a command given as a list, or as a string of words."""
    words = command.split() if isinstance(command, str) else command
    return subprocess.run(words, check=True, capture_output=True, text=True).stdout


class Network:
    """Owns the bridge, the hosts and a DNS server. `close` removes them all.

    The hosts' resolv.conf is written to `directory`.
    """

    def __init__(self, directory):
        self._peer_ips = []
        self._throttled = set()
        self._resolv_conf = directory / "resolv.conf"
        self._subnet = self._create_bridge()
        self._bridge = f"vtbr{self._subnet}"
        with contextlib.ExitStack() as cleanup:
            cleanup.callback(run, f"ip link del {self._bridge}")
            bridge_ip = f"198.18.{self._subnet}.{BRIDGE_LAST_OCTET}"
            run(f"ip address add {bridge_ip}/24 dev {self._bridge}")
            self._resolv_conf.write_text(f"nameserver {bridge_ip}\n")
            self.dns = NameServer(bridge_ip, self._peer_ip(UNUSED_LAST_OCTET))
            cleanup.callback(self.dns.close)
            self._cleanup = cleanup.pop_all()

    def close(self):
        self._cleanup.close()

    def add_host(self):
        """Returns the new host's number."""
        host = len(self._peer_ips)
        name = self._namespace(host)
        run(f"ip netns add {name}")
        self._cleanup.callback(run, f"ip netns del {name}")
        run(f"ip link add {name} type veth peer name eth0 netns {name}")
        self._cleanup.callback(run, f"ip link del {name}")
        run(f"ip link set {name} master {self._bridge} up")
        self._ip(host, f"address add {self._client_ip(host)}/24 dev eth0")
        self._ip(host, "link set eth0 up")
        self._ip(host, "link set lo up")
        self._peer_ips.append(None)
        self.assign_peer_ips({host: self.find_unused_peer_ip()})
        return host

    def name(self, host):
        return f"host-{host}.test"

    def server_options(self, host):
        """Returns the keyword arguments that make a vectron_process.Server run on this host."""
        # `ip netns exec` also creates a mount namespace, so only the server sees this mount.
        script = 'mount --bind "$0" /etc/resolv.conf && exec "$@"'
        return {
            "host": self._client_ip(host),
            "launcher": [
                "ip",
                "netns",
                "exec",
                self._namespace(host),
                "sh",
                "-c",
                script,
                str(self._resolv_conf),
            ],
        }

    def peer_ip(self, host):
        return self._peer_ips[host]

    def find_unused_peer_ip(self):
        """Returns the IP after the highest one in use, wrapping around to the first free IP."""
        used = [int(ip.rpartition(".")[2]) for ip in self._peer_ips if ip]
        octets = [*range(max(used, default=0) + 1, UNUSED_LAST_OCTET), *range(1, UNUSED_LAST_OCTET)]
        return self._peer_ip(next(octet for octet in octets if octet not in used))

    def assign_peer_ips(self, ips):
        """Assigns the peer IPs in `ips`, a dict from host number to IP, and updates DNS."""
        for host, ip in ips.items():
            if self._peer_ips[host]:
                self._ip(host, f"address del {self._peer_ips[host]}/24 dev eth0")
            self._ip(host, f"address add {ip}/24 dev eth0")
            self._peer_ips[host] = self.dns.records[self.name(host)] = ip
        for host in range(len(self._peer_ips)):
            self._ip(host, "neigh flush dev eth0")

    def drop_packets(self, source, target):
        """Drops packets from host `source` to the peer IP of host `target`.

        The packets go to an unused MAC address, so the sender gets timeouts instead of errors.
        """
        self._ip(
            source,
            f"neigh replace {self._peer_ips[target]} lladdr {UNUSED_MAC} dev eth0 nud permanent",
        )

    def throttle(self, host, mbit_per_s, queue_ms):
        """Limits the host's outgoing bandwidth, for both peer and client traffic."""
        run(
            f"tc -n {self._namespace(host)} qdisc replace dev eth0 root tbf "
            f"rate {mbit_per_s}mbit burst 32kb latency {queue_ms}ms"
        )
        self._throttled.add(host)

    def heal(self):
        self.dns.set_fault(None)
        for host in range(len(self._peer_ips)):
            self._ip(host, "neigh flush dev eth0 nud permanent")
        while self._throttled:
            run(f"tc -n {self._namespace(self._throttled.pop())} qdisc del dev eth0 root")

    @staticmethod
    def _create_bridge():
        """Creates a bridge for the first free subnet and returns the subnet's number.

        The bridge is named after its subnet, so concurrent test runs cannot pick the same subnet.
        """
        for subnet in range(256):
            try:
                # Without an explicit MAC address, the bridge's MAC changes as hosts are added.
                run(f"ip link add vtbr{subnet} address 02:00:00:00:00:fe up type bridge")
                return subnet
            except subprocess.CalledProcessError as error:
                if "exists" not in error.stderr:
                    raise
        raise RuntimeError("all test subnets are in use")

    def _ip(self, host, command):
        run(f"ip -n {self._namespace(host)} {command}")

    def _namespace(self, host):
        return f"vectron{self._subnet}-{host}"

    def _client_ip(self, host):
        return f"198.18.{self._subnet}.{host + 1}"

    def _peer_ip(self, octet):
        return f"198.19.{self._subnet}.{octet}"
