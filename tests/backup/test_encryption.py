"""Tests backups that are encrypted with the operator's key, in a directory."""

import hashlib
import io
import secrets
import shutil
import tarfile

import httpx
import pytest
from backup_helpers import backup, backup_names, contents, fill, last_success, ok, run_backup

KEYS = [secrets.token_hex(32) for _ in range(2)]


@pytest.fixture
def target(tmp_path):
    (tmp_path / "target").mkdir()
    return tmp_path / "target"


@pytest.fixture
def start(make_server, target):
    """Returns a function that starts or restarts the server with the given keys, or with none."""
    server = make_server()
    other_args = list(server.args)

    def start(*keys):
        server.stop()
        key_file = target.parent / "keys"
        key_file.write_text("\n".join(keys))
        url = f"{target}?key_file={key_file}" if keys else target
        server.args = [*other_args, f"--backup-target=default={url}"]
        return server.start()

    return start


def error_of(server, *args, code=4):
    completed = run_backup(server, *args)
    assert completed.returncode == code, completed.stderr
    return completed.stderr


def test_the_target_reveals_neither_contents_nor_hashes(start, target):
    server = start(KEYS[0])
    shoes = fill(server, "shoes")
    snapshot = ok(server, "POST", "/collections/shoes/snapshots")
    assert backup(server, "create", "second")["reused_bytes"] > 0
    assert last_success(server)[0] > 0

    archive = httpx.get(f"{server.http_url}/collections/shoes/snapshots/{snapshot['name']}").content
    assert hashlib.sha256(archive).hexdigest() == snapshot["checksum"] and b"shoes" in archive
    for name in tarfile.open(fileobj=io.BytesIO(archive)).getnames():
        assert not (target / name).exists()
    for path in target.glob("*/*"):
        stored = path.read_bytes()
        assert stored == b"" or (stored.startswith(b"VTRNENC1") and b"shoes" not in stored)
    backup(server, "restore", "second", "--as=copy")
    assert contents(server, "copy") == shoes and KEYS[0] not in server.log()


def test_tampering_is_detected_and_the_next_backup_repairs_it(start, target):
    server = start(KEYS[0])
    fill(server, "shoes")
    backup(server, "create", "a")
    *_, other, largest = sorted((target / "files").iterdir(), key=lambda path: path.stat().st_size)
    intact = largest.read_bytes()
    for changed in (intact[:-1], intact[:9] + b"?!" + intact[11:], other.read_bytes(), b""):
        largest.write_bytes(changed)
        assert "1 of" in error_of(server, "verify", "a")
    largest.write_bytes(intact)
    backup(server, "verify", "a")
    assert list((target / "damaged").iterdir()) == []

    backup(server, "create", "b")
    for path in (target / "files").iterdir():
        path.write_bytes(path.read_bytes()[:-1])
    assert "fails authentication" in error_of(server, "restore", "b", "--as=copy")
    assert "uploading it again" in backup(server, "create", "c")["warnings"][0]
    backup(server, "verify", "c")
    shutil.copy(target / "manifests/a", target / "manifests/c")
    assert "swapped" in error_of(server, "restore", "c", "--as=copy")


def test_a_backup_without_the_right_key_is_refused(start):
    server = start()
    fill(server, "shoes", 10)
    backup(server, "create", "forged")
    start(KEYS[0])
    assert "is not encrypted" in error_of(server, "restore", "forged", "--replace")
    assert last_success(server) == [0]
    assert "is not encrypted" in backup(server, "create", "a")["warnings"][0]
    backup(server, "delete", "forged")
    [info] = backup(server, "list")

    start(KEYS[1])
    assert f"encrypted with key {info['key_id']}" in error_of(server, "restore", "a", "--replace")
    start()
    assert "has no key_file" in error_of(server, "verify", "a")
    assert "refusing to add" in error_of(server, "create", "plain")
    assert backup_names(server) == ["a"]


def test_rotation(start, target):
    server = start(KEYS[0])
    shoes = fill(server, "shoes")
    backup(server, "create", "old")
    old_files = set((target / "files").iterdir())

    start(KEYS[1], KEYS[0])
    backup(server, "restore", "old", "--as=before")
    for name in ("new", "newer"):
        backup(server, "create", name, "--collection=shoes")
    backup(server, "delete", "newer")  # Collects garbage while both keys are in use.
    assert len({info["key_id"] for info in backup(server, "list")}) == 2
    backup(start(KEYS[0]), "verify", "old")
    backup(start(KEYS[1], KEYS[0]), "delete", "old")
    assert not old_files & set((target / "files").iterdir())

    backup(start(KEYS[1]), "restore", "new", "--as=after")
    assert contents(server, "before") == contents(server, "after") == shoes


@pytest.mark.parametrize(
    "query, error",
    [
        ("key_file={0}/missing", "does not exist"),
        ("key_file={0}/short", "line 1 is not a key"),
        (f"key_file={KEYS[0]}", "absolute path"),
        ("keyfile={0}/short", "the only parameter"),
    ],
    ids=["missing", "short", "key instead of a path", "misspelled"],
)
def test_a_server_does_not_start_without_a_usable_key(make_server, tmp_path, query, error):
    (tmp_path / "short").write_text(KEYS[0][:60])
    server = make_server(f"--backup-target=default={tmp_path}?{query.format(tmp_path)}")
    server.spawn()
    assert server.wait_exit() == 2
    assert error in server.log() and KEYS[0][:60] not in server.log()
