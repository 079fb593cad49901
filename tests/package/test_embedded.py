"""Embedded mode: sharing a directory, the server's lifetime, access, and failures."""

import concurrent.futures
import contextlib
import json
import multiprocessing
import os
import pathlib
import shutil
import signal
import socket
import subprocess
import sys

import httpx
import psutil
import pytest
from qdrant_client import QdrantClient, models
from qdrant_client.http.exceptions import UnexpectedResponse

import vectron
from vectron import embedded, supervisor
from vectron_tools import local_cluster
from vectron_tools.polling import wait_until

NOBODY = 65534

# Holds a connection until stdin closes, and survives SIGINT as a notebook's kernel does. It polls,
# because Python does not handle a signal that arrives just before a blocking call until that returns.
HOLDER = """
import os, select, signal, sys
from vectron import embedded
signal.signal(signal.SIGINT, lambda *_: os.write(1, b"interrupted\\n"))
connection = embedded.connect(sys.argv[1])
print(connection.url, flush=True)
while not select.select([sys.stdin], [], [], 0.1)[0]:
    pass
"""


@pytest.fixture
def data(tmp_path):
    return tmp_path / "data"


@pytest.fixture
def start_holder(data):
    """start_holder() starts a client process that leads its own process group."""
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "text": True}
    command = [sys.executable, "-c", HOLDER, data]
    with contextlib.ExitStack() as holders:
        yield lambda: holders.enter_context(subprocess.Popen(command, process_group=0, **pipes))


def server_of(directory):
    return psutil.Process(json.loads((directory / "ports.json").read_text())["pid"])


def has_exited(process):
    try:
        return process.status() == psutil.STATUS_ZOMBIE and process.num_threads() == 1
    except psutil.NoSuchProcess:
        return True


def create(client):
    client.create_collection("c", models.VectorParams(size=2, distance="Dot"))
    add(client, 0)


def add(client, point_id):
    client.upsert("c", models.Batch(ids=[point_id], vectors=[[point_id, 1]]))


def test_the_last_close_stops_the_server_and_the_data_remains(data, recwarn):
    first = vectron.open(data)
    assert isinstance(first, QdrantClient)
    create(first)
    server = server_of(data)
    with vectron.open(data, prefer_grpc=True) as second:
        first.close()
        add(second, 1)
    assert has_exited(server)
    with vectron.open(data) as client:
        assert [hit.id for hit in client.query_points("c", [1, 0]).points] == [1, 0]
    assert not [warning for warning in recwarn if warning.category is UserWarning]


def test_concurrent_processes_share_a_server_that_exits_when_all_are_killed(data, start_holder):
    *others, last = holders = [start_holder() for _ in range(6)]
    [url] = {holder.stdout.readline().strip() for holder in holders}
    server = server_of(data)
    supervisor_process = server.parent()
    for holder in others:
        holder.kill()
        holder.wait()
    with embedded.connect(data) as connection:
        assert connection.url == url
    assert not has_exited(server)
    last.kill()
    wait_until(lambda: has_exited(server) and has_exited(supervisor_process), "the exit")


def test_opens_that_race_with_the_last_close_get_a_working_server(data):
    def open_and_use(_):
        with embedded.connect(data) as connection:
            headers = {"api-key": connection.api_key}
            url = f"{connection.url}/collections"
            return httpx.get(url, headers=headers, trust_env=False, verify=False).status_code

    with concurrent.futures.ThreadPoolExecutor(2) as pool:
        assert set(pool.map(open_and_use, range(12))) == {200}


def test_a_process_that_exits_without_closing_leaves_the_directory_free(data, start_holder):
    holder = start_holder()
    holder.stdout.readline()
    server = server_of(data)
    holder.communicate()
    assert holder.returncode == 0 and has_exited(server)


def test_interrupting_the_client_that_started_the_server_does_not_stop_it(data, start_holder):
    holder = start_holder()
    url = holder.stdout.readline().strip()
    os.killpg(holder.pid, signal.SIGINT)
    assert holder.stdout.readline() == "interrupted\n"
    assert not psutil.Process(holder.pid).children(recursive=True)
    with embedded.connect(data) as connection:
        assert connection.url == url


def add_when_set(client, event):
    event.wait()
    add(client, 1)


@pytest.mark.filterwarnings("ignore:.*fork.*:DeprecationWarning")
@pytest.mark.parametrize("method", ["fork", "spawn"])
def test_a_child_process_can_use_the_client_after_its_parent_closed_it(data, method):
    context = multiprocessing.get_context(method)
    event = context.Event()
    with vectron.open(data) as client:
        create(client)
        child = context.Process(target=add_when_set, args=(client, event))
        child.start()
    event.set()
    child.join()
    assert child.exitcode == 0
    with vectron.open(data) as client:
        assert client.count("c").count == 2


def test_a_client_keeps_working_after_the_server_crashes(data):
    with vectron.open(data) as client:
        create(client)
        server = server_of(data)
        server.kill()
        wait_until(lambda: has_exited(server), "the crash")
        add(client, 1)
        assert client.count("c").count == 2
    assert "killed by signal 9, and is restarted" in (data / "embedded.log").read_text()


def test_the_server_dies_with_its_supervisor_and_the_directory_opens_again(data):
    with vectron.open(data) as client:
        create(client)
        server = server_of(data)
        server.parent().kill()
        wait_until(lambda: has_exited(server), "the server's exit")
        with pytest.raises(vectron.EmbeddedError, match="open it again"):
            client.count("c")
        with vectron.open(data) as again:
            assert again.count("c").count == 1


def test_deleting_an_open_directory_and_opening_it_again_gives_an_empty_database(data):
    with vectron.open(data) as old:
        create(old)
        server = server_of(data)
        shutil.rmtree(data)
        with vectron.open(data) as new:
            assert new.get_collections().collections == []
            wait_until(lambda: has_exited(server), "the old server's exit")
            create(new)


def test_a_long_path_and_a_symbolic_link_lead_to_the_same_server(tmp_path):
    long_path = tmp_path.joinpath(*["ü %" * 60] * 4)
    (tmp_path / "link").symlink_to(long_path)
    with vectron.open(long_path) as first, vectron.open(tmp_path / "link") as second:
        create(first)
        assert second.count("c").count == 1


def test_every_port_requires_the_key_and_no_one_else_can_read_it(data):
    with embedded.connect(data) as connection:
        server = server_of(data)
        ports = {c.laddr.port for c in server.net_connections() if c.status == psutil.CONN_LISTEN}
        addresses = (connection.url, connection.grpc_address)
        assert ports == {int(address.rpartition(":")[2]) for address in addresses}
        for url in (f"{connection.url}/collections/c/points", connection.embeddings_url):
            assert httpx.post(url, json={}, trust_env=False).status_code == 401
        assert connection.api_key not in " ".join(server.cmdline() + server.parent().cmdline())
        assert connection.api_key not in (data / "embedded.log").read_text()
        assert data.stat().st_mode & 0o077 == 0


@contextlib.contextmanager
def as_another_user():
    if os.geteuid() != 0:
        pytest.skip("acting as another user needs root")
    os.seteuid(NOBODY)
    try:
        yield
    finally:
        os.seteuid(0)


def test_another_user_gets_no_key(data):
    with embedded.connect(data), socket.socket(socket.AF_UNIX) as intruder:
        name = supervisor.socket_name(data)
        with as_another_user():
            intruder.connect(name)
        with contextlib.suppress(ConnectionError):
            intruder.send(supervisor.LEASE)
            assert intruder.recv(1000) == b""


def test_another_user_cannot_pose_as_the_supervisor(data):
    data.mkdir()
    with socket.socket(socket.AF_UNIX) as impostor:
        impostor.bind(supervisor.socket_name(data))
        with as_another_user():
            impostor.listen()
        with pytest.raises(vectron.EmbeddedError, match=f"user {NOBODY} has taken"):
            vectron.open(data)


def test_root_joins_but_does_not_start_the_server_of_another_user(data, make_server):
    if os.geteuid() != 0:
        pytest.skip("giving files to another user needs root")

    def give_away():
        for path in (data, *data.rglob("*")):
            with contextlib.suppress(FileNotFoundError):
                os.chown(path, NOBODY, NOBODY)

    server = make_server(data_dir=data).start()
    give_away()
    with vectron.open(data) as client:
        create(client)
    assert server.stop() == 0
    give_away()
    with pytest.raises(vectron.EmbeddedError, match=f"belongs to user {NOBODY}"):
        vectron.open(data)
    assert {path.stat().st_uid for path in data.rglob("*")} == {NOBODY}


def test_the_environment_of_other_servers_and_proxies_is_ignored(data, monkeypatch):
    monkeypatch.setenv("VECTRON_JOIN", "127.0.0.1:1")
    monkeypatch.setenv("http_proxy", "http://127.0.0.1:1")
    monkeypatch.setenv("no_proxy", "")
    with vectron.open(data) as rest, vectron.open(data, prefer_grpc=True) as grpc:
        create(rest)
        assert grpc.count("c").count == 1


def test_settings_take_effect_or_are_rejected(data):
    with pytest.raises(vectron.EmbeddedError, match="unknown setting 'colour'"):
        vectron.open(data, settings={"colour": "red"})
    with pytest.raises(vectron.EmbeddedError, match="cannot set http-listen"):
        vectron.open(data, settings={"http-listen": "0.0.0.0:6333"})
    with vectron.open(data, settings={"payload-bytes-max": 10}), vectron.open(data) as client:
        create(client)
        with pytest.raises(UnexpectedResponse, match="payload"):
            client.set_payload("c", {"key": "x" * 20}, points=[0])
        with pytest.raises(vectron.EmbeddedError, match="other settings"):
            vectron.open(data, settings={"payload-bytes-max": 99})


def test_a_directory_with_other_files_is_refused(data):
    data.mkdir()
    (data / "thesis.tex").touch()
    with pytest.raises(vectron.EmbeddedError, match="not a vectron data directory"):
        vectron.open(data)
    assert os.listdir(data) == ["thesis.tex"]
    (data / "thesis.tex").unlink()
    for name in (".gitkeep", ".gitignore", ".DS_Store"):
        (data / name).touch()
    vectron.open(data).close()


@pytest.mark.parametrize("location", [":memory:", "http://localhost:6333", "s3://bucket/data"])
def test_a_location_that_is_not_a_path_is_refused(location, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    with pytest.raises(vectron.EmbeddedError, match="must be a local directory"):
        vectron.open(location)
    assert not os.listdir()


def test_vectron_serve_takes_over_the_directory_and_open_joins_it(data, make_server):
    with vectron.open(data) as client:
        create(client)
    key = "k" * 40
    server = make_server(data_dir=data, env={"VECTRON_API_KEY": key}).start()
    with pytest.raises(vectron.EmbeddedError, match="pass its key"):
        vectron.open(data)
    with vectron.open(data, api_key=key) as client:
        assert client.url == server.http_url
        # With None as its URL, an OpenAI client would send its texts to OpenAI.
        with pytest.raises(vectron.EmbeddedError, match="vectron serve-embeddings"):
            _ = client.embeddings_url
        add(client, 1)
    assert server.http("POST", "/collections/c/points/count", {})[1]["result"]["count"] == 2
    assert server.stop() == 0
    with vectron.open(data) as client:
        assert client.count("c").count == 2


def test_a_node_of_a_cluster_is_joined_but_not_started(binary, tmp_path):
    with local_cluster.temporary(binary, tmp_path / "cluster", print, node_count=2) as cluster:
        node = cluster.nodes[0]
        with embedded.connect(node.data_dir) as connection:
            assert connection.url == node.http_url
        for each in cluster.nodes:
            each.kill9()
        with pytest.raises(vectron.EmbeddedError, match="belongs to a cluster of 2 nodes"):
            vectron.open(node.data_dir)


def test_a_server_that_never_becomes_ready_is_reported(tmp_path, monkeypatch):
    """One server waits for nothing. The other keeps reading, as in a long recovery."""
    script = tmp_path / "server"
    script.write_text(
        '#!/bin/sh\necho "$3 is starting"\n'
        "case $3 in *idle) exec sleep 600;; esac\n"
        "while head -c 2000000 /dev/zero >/dev/null; do sleep 0.1; done\n"
    )
    script.chmod(0o755)
    monkeypatch.setenv("VECTRON_BINARY", str(script))
    hasty = tmp_path / "supervisor.py"
    source = pathlib.Path(supervisor.__file__).read_text()
    hasty.write_text(source.replace("PROGRESS_INTERVAL_S = 5", "PROGRESS_INTERVAL_S = 1"))
    monkeypatch.setattr(supervisor, "__file__", str(hasty))
    with concurrent.futures.ThreadPoolExecutor() as pool:
        idle = pool.submit(vectron.open, tmp_path / "idle")
        busy = pool.submit(vectron.open, tmp_path / "busy", startup_timeout=6)
    assert "stopped making progress" in str(idle.exception())
    assert "idle is starting" in str(idle.exception())
    assert "not ready after 6 s" in str(busy.exception())


def test_a_suspended_supervisor_blocks_neither_open_nor_close(data, monkeypatch):
    connection = embedded.connect(data)
    process = server_of(data).parent()
    monkeypatch.setattr(embedded, "_SILENCE_TIMEOUT_S", 0.2)
    process.suspend()
    try:
        with pytest.raises(vectron.EmbeddedError, match=f"pid {process.pid}.* not responded"):
            vectron.open(data)
        connection.close()
    finally:
        process.resume()
    wait_until(lambda: has_exited(process), "the exit")


def test_a_small_disk_takes_writes_and_a_full_one_serves_reads(tmp_path):
    if os.geteuid() != 0:
        pytest.skip("mounting a tmpfs needs root")
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=80m", "vectron-test", tmp_path], check=True)
    try:
        with vectron.open(tmp_path / "data") as client:
            create(client)
        with pytest.raises(OSError, match="No space"):
            pathlib.Path(tmp_path, "filler").write_bytes(bytes(80 << 20))
        with vectron.open(tmp_path / "data") as client:
            assert client.count("c").count == 1
            with pytest.raises(UnexpectedResponse, match="507"):
                add(client, 1)
    finally:
        subprocess.run(["umount", "--lazy", tmp_path], check=True)
