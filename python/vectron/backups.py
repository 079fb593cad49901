"""Implements `Client.backup` and `Client.restore`."""

import os
import warnings

from vectron.data.errors import RequestFailed

# The labels of Qdrant's snapshots, which have only one collection. See src/backup/snapshots.h.
_SNAPSHOT_LABELS = ("snapshot", "upload")


def _absolute(path):
    return os.path.abspath(os.path.expanduser(os.fsdecode(path)))


def target_of(location, key_file, is_local):
    """Returns the `target` parameter. A local server has another working directory."""
    target = os.fsdecode(location)
    if is_local and "://" not in target:
        target = _absolute(target)
        if "?" in target:
            raise ValueError(f"a backup directory's path cannot contain '?': {target}")
    if key_file is None:
        return target
    if not is_local:
        raise ValueError("only `vectron.open` takes key_file: a server's target has its own key")
    if "&" in _absolute(key_file):
        raise ValueError(f"a key file's path cannot contain '&': {_absolute(key_file)}")
    return f"{target}{'&' if '?' in target else '?'}key_file={_absolute(key_file)}"


def _report(response):
    job = response["result"]
    for warning in job["warnings"]:
        warnings.warn(warning, stacklevel=4)
    return job


def create(api, target, is_local, **options):
    if is_local and target.startswith("/"):
        os.makedirs(target.partition("?key_file=")[0], mode=0o700, exist_ok=True)
    return _report(api.create_backup(target=target, **options))["backup"]


def restore(api, target, name, **options):
    if name is None:
        name = _newest(api, target)
    return _report(api.restore_backup(name, target=target, **options))["collections"]


def _newest(api, target):
    backups = api.list_backups(target=target)["result"]
    # An unreadable backup may be the newest, so an older one must not take its place unnoticed.
    for each in backups:
        if "error" in each:
            raise RequestFailed(f"cannot find the newest backup: {each['error']}", each["reason"])
    names = [each["name"] for each in backups if each["label"] not in _SNAPSHOT_LABELS]
    if not names:
        raise RequestFailed(f"there is no backup in {target}", "BACKUP_NOT_FOUND")
    return names[-1]
