"""Backing up and restoring an embedded database."""

import asyncio
import secrets
import shutil

import pytest

import vectron


def add(client, number):
    client.collection("colors").add(ids=[number], vectors=[[number, 0, 1]])


@pytest.mark.filterwarnings("error::UserWarning")
def test_one_call_backs_up_and_one_restores(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    with vectron.open("data") as client:
        for number in (1, 2, 3):
            add(client, number)
            assert client.backup("a/backups", f"n{-number}", keep=2) == f"n{-number}"
    shutil.rmtree("data")

    with vectron.open("data") as client:
        assert client.restore("a/backups") == ["colors"] and client.count("colors").count == 3
        with pytest.raises(vectron.RequestFailed, match="already exists"):
            client.restore("a/backups")
        client.restore(tmp_path / "a/backups", "n-2", replace=True)
        assert client.count("colors").count == 2
        for arguments in [("a/backups", "n-1"), ("a/elsewhere",)]:
            with pytest.raises(vectron.RequestFailed) as raised:
                client.restore(*arguments)
            assert raised.value.reason == "BACKUP_NOT_FOUND"


def test_an_encrypted_backup_needs_its_key(tmp_path):
    key, location = tmp_path / "key", tmp_path / "backups"
    key.write_text(secrets.token_hex(32))

    async def run():
        async with await vectron.open_async(tmp_path / "data") as client:
            add(client.blocking, 1)
            await client.backup(location, key_file=key)
            with pytest.raises(vectron.RequestFailed, match="is encrypted"):
                await client.restore(location, replace=True)
            assert await client.restore(location, key_file=key, replace=True) == ["colors"]

    asyncio.run(run())


def test_a_server_takes_only_the_names_of_its_targets(server, tmp_path):
    with vectron.connect(server.http_url) as client:
        add(client, 1)
        assert client.restore("default", client.backup("default"), replace=True) == ["colors"]
        with pytest.raises(vectron.RequestFailed, match="has no backup target"):
            client.backup(tmp_path / "backups")
        assert not (tmp_path / "backups").exists()
