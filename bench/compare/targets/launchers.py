"""Command lines and environments for the benchmarked databases that ship as one binary.

Each public function yields one ProcessSpec per node. `cell` is the benchmark case (a `plan.Cell`)
that the nodes are started for. Every database runs with its default timeouts.
"""

from . import ALL_ROLES, Node
from .local import ProcessSpec, free_addresses, free_ports


def vectron(binary, cell):
    internal = free_addresses(cell.node_count + cell.spare_count)
    for i, address in enumerate(internal):
        spare = i >= cell.node_count
        node = Node(f"vectron-{i}", ALL_ROLES, *free_addresses(2))
        command = [binary, "serve", "--data-dir=data", f"--internal-listen={address}"]
        command += [f"--http-listen={node.http}", f"--grpc-listen={node.grpc}"]
        if cell.node_count > 1:
            command += ["--join" if spare else "--peers", ",".join(internal[: cell.node_count])]
        yield ProcessSpec(node, command, "/readyz", spare=spare)


def weaviate(binary, cell):
    members = [(f"weaviate-{i}", free_ports(6)) for i in range(cell.node_count + cell.spare_count)]
    voters = dict(members[: cell.node_count])
    for name, (gossip, data, raft, raft_rpc, http, grpc) in members:
        environment = {
            "AUTHENTICATION_ANONYMOUS_ACCESS_ENABLED": "true",
            "AUTOSCHEMA_ENABLED": "false",  # as recommended for production
            "DISABLE_TELEMETRY": "true",
            "GO_PROFILING_DISABLE": "true",
            "PERSISTENCE_DATA_PATH": "data",
            "GRPC_PORT": grpc,
            "CLUSTER_HOSTNAME": name,
            "CLUSTER_IN_LOCALHOST": "true",
            "CLUSTER_ADVERTISE_ADDR": "127.0.0.1",
            "CLUSTER_GOSSIP_BIND_PORT": gossip,
            "CLUSTER_DATA_BIND_PORT": data,
            "CLUSTER_JOIN": ",".join(f"127.0.0.1:{ports[0]}" for ports in voters.values()),
            "RAFT_PORT": raft,
            "RAFT_INTERNAL_RPC_PORT": raft_rpc,
            # On one host, this is also how a node learns the others' Raft ports, so it must list
            # the spare nodes. Only the first RAFT_BOOTSTRAP_EXPECT nodes vote.
            "RAFT_JOIN": ",".join(f"{member}:{ports[2]}" for member, ports in members),
            "RAFT_BOOTSTRAP_EXPECT": len(voters),
            "REPLICA_MOVEMENT_ENABLED": "true",
        }
        node = Node(name, ALL_ROLES, f"127.0.0.1:{http}", f"127.0.0.1:{grpc}")
        command = [binary, "--scheme=http", "--host=127.0.0.1", f"--port={http}"]
        yield ProcessSpec(
            node, command, "/v1/.well-known/ready", environment, spare=name not in voters
        )


def qdrant(binary, cell):
    peer_ports = free_ports(cell.node_count + cell.spare_count)
    for i, peer_port in enumerate(peer_ports):
        http, grpc = free_ports(2)
        command = [binary, "--disable-telemetry"]
        environment = {
            "QDRANT__LOG_LEVEL": "INFO,actix_web=WARN",  # no access log, like the other systems
            "QDRANT__SERVICE__HOST": "127.0.0.1",
            "QDRANT__SERVICE__HTTP_PORT": http,
            "QDRANT__SERVICE__GRPC_PORT": grpc,
        }
        if len(peer_ports) > 1:
            environment |= {
                "QDRANT__CLUSTER__ENABLED": "true",
                "QDRANT__CLUSTER__P2P__PORT": peer_port,
            }
            command.append(f"--uri=http://127.0.0.1:{peer_port}")
        if i > 0:
            command.append(f"--bootstrap=http://127.0.0.1:{peer_ports[0]}")
        node = Node(f"qdrant-{i}", ALL_ROLES, f"127.0.0.1:{http}", f"127.0.0.1:{grpc}")
        # `stage=i` starts each node only after the previous one is ready.
        yield ProcessSpec(
            node, command, "/readyz", environment, stage=i, spare=i >= cell.node_count
        )
