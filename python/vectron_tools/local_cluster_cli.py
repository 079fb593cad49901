"""A cluster of vectron processes on this machine, each with a folder and ports of its own.

    scripts/local-cluster up [--nodes 3]     makes it, or starts what does not run
    scripts/local-cluster status             who runs where, and what the cluster says of itself
    scripts/local-cluster kill N             kill -9; `up` starts it again
    scripts/local-cluster pause N | resume N SIGSTOP and SIGCONT
    scripts/local-cluster wipe N             kill -9, delete its data, start it as a new process
    scripts/local-cluster add                one more process joins
    scripts/local-cluster down [--delete]    stops all in order; --delete: and deletes the data

--folder says where it is (build/cluster), --binary which program it runs.
"""

import argparse
import subprocess
import sys

from vectron_tools import BUILD_DIR, local_cluster, vectron_process


def parse_arguments():
    parser = argparse.ArgumentParser(prog="local-cluster", description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("command", choices=["up", "status", "kill", "pause", "resume", "wipe", "add",
                                            "down"])
    parser.add_argument("node", nargs="?", type=int, help="its number, from 1")
    parser.add_argument("--nodes", type=int, default=3, help="how many `up` makes")
    parser.add_argument("--delete", action="store_true", help="with `down`: the data too")
    parser.add_argument("--folder", default=BUILD_DIR / "cluster")
    parser.add_argument("--binary", default=BUILD_DIR / "release" / "vectron")
    arguments = parser.parse_args()
    if (arguments.command in ("kill", "pause", "resume", "wipe")) != (arguments.node is not None):
        parser.error(f"{arguments.command} {'takes no' if arguments.node is not None else 'needs a'}"
                     " node")
    return arguments


def describe(cluster):
    for node in cluster.nodes:
        state = f"pid {node.pid}" if node.is_running else "does not run"
        ports = node.fixed_ports
        print(f"{node.name:8} {state:14} REST http://127.0.0.1:{ports['http']}  "
              f"gRPC 127.0.0.1:{ports['grpc']}  data {node.data_dir}")


def show_status(cluster):
    """As the first process has it that answers: one may be paused."""
    for node in cluster.running:
        address = f"127.0.0.1:{node.fixed_ports['grpc']}"
        command = [cluster.binary, "admin", "status", "--server", address, "--timeout", "4"]
        if subprocess.run(command, check=False).returncode == 0:
            return
    sys.exit("no process answers")


def main():
    arguments = parse_arguments()
    cluster = local_cluster.Cluster(arguments.binary, arguments.folder)
    if arguments.command != "up" and not cluster.nodes:
        sys.exit(f"there is no cluster in {cluster.folder}: begin with `up`")
    node = None
    if arguments.node is not None:
        if not 1 <= arguments.node <= len(cluster.nodes):
            sys.exit(f"there are nodes 1 to {len(cluster.nodes)}")
        node = cluster.nodes[arguments.node - 1]
        if not node.is_running and arguments.command != "wipe":
            sys.exit(f"{node.name} does not run")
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
