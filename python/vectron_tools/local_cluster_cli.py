"""Manages a Vectron cluster on this machine. Each node has its own directory and ports.

scripts/local-cluster up [--nodes 3]    create the cluster, or restart stopped nodes
scripts/local-cluster status            list the nodes and show the cluster's status
scripts/local-cluster kill N            send SIGKILL to node N; `up` restarts it
scripts/local-cluster pause N           send SIGSTOP to node N
scripts/local-cluster resume N          send SIGCONT to node N
scripts/local-cluster wipe N            delete node N's data and restart it as a new node
scripts/local-cluster add               add a node
scripts/local-cluster down [--delete]   stop all nodes gracefully
"""

import argparse
import subprocess
import sys

from vectron_tools import BUILD_DIR, local_cluster, vectron_process


def parse_arguments():
    parser = argparse.ArgumentParser(
        prog="local-cluster",
        description=__doc__,
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    parser.add_argument(
        "command", choices=["up", "status", "kill", "pause", "resume", "wipe", "add", "down"]
    )
    parser.add_argument("node", nargs="?", type=int, help="node number, starting at 1")
    parser.add_argument("--nodes", type=int, default=3, help="number of nodes that `up` creates")
    parser.add_argument("--delete", action="store_true", help="with `down`: also delete the data")
    parser.add_argument(
        "--folder",
        dest="directory",
        default=BUILD_DIR / "cluster",
        help="directory for the cluster's data and logs (default: build/cluster)",
    )
    parser.add_argument(
        "--binary", default=BUILD_DIR / "release" / "vectron", help="path of the vectron binary"
    )
    arguments = parser.parse_args()
    if (arguments.command in ("kill", "pause", "resume", "wipe")) != (arguments.node is not None):
        requirement = "takes no" if arguments.node is not None else "needs a"
        parser.error(f"`{arguments.command}` {requirement} node number")
    return arguments


def describe(cluster):
    for node in cluster.nodes:
        state = f"pid {node.pid}" if node.is_running else "stopped"
        ports = node.fixed_ports
        print(
            f"{node.name:8} {state:14} REST http://127.0.0.1:{ports['http']}  "
            f"gRPC 127.0.0.1:{ports['grpc']}  data {node.data_dir}"
        )


def show_status(cluster):
    """Prints the cluster's status. Tries each running node in turn, as some may be paused."""
    for node in cluster.running:
        address = f"127.0.0.1:{node.fixed_ports['grpc']}"
        command = [cluster.binary, "admin", "status", "--server", address, "--timeout", "4"]
        if subprocess.run(command, check=False).returncode == 0:
            return
    sys.exit("no node is responding")


def main():
    arguments = parse_arguments()
    cluster = local_cluster.Cluster(arguments.binary, arguments.directory)
    if arguments.command != "up" and not cluster.nodes:
        sys.exit(f"there is no cluster in {cluster.directory}; create one with `up`")
    node = None
    if arguments.node is not None:
        if not 1 <= arguments.node <= len(cluster.nodes):
            sys.exit(f"the node number must be between 1 and {len(cluster.nodes)}")
        node = cluster.nodes[arguments.node - 1]
        if not node.is_running and arguments.command != "wipe":
            sys.exit(f"{node.name} is not running")
    if arguments.command == "up":
        cluster.up(arguments.nodes)
    elif arguments.command == "kill":
        node.kill9()
    elif arguments.command == "pause":
        node.pause()
    elif arguments.command == "resume":
        node.resume()
    elif arguments.command == "wipe":
        cluster.wipe(node)
    elif arguments.command == "add":
        cluster.add()
    elif arguments.command == "down":
        cluster.down()
        if arguments.delete:
            cluster.delete()
            return
    describe(cluster)
    if arguments.command == "status" and cluster.running:
        show_status(cluster)


if __name__ == "__main__":
    try:
        main()
    except vectron_process.ServerFailed as failure:
        sys.exit(str(failure))
