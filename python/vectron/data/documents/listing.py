"""Chooses the files of a folder by their names, without opening them."""

import contextlib
import dataclasses
import os
import pathlib
import stat
import subprocess
from typing import NamedTuple

from vectron.data.documents import Cause, Skip
from vectron.data.documents.decoding import decode_marked, open_regular
from vectron.data.documents.patterns import Patterns
from vectron.data.errors import TransferError

_IGNORE_FILE_BYTES_MAX = 1 << 20
_DEFAULT_RULES = {
    "hidden": Patterns([".*"]),
    "may hold secrets": Patterns(
        """
        *.pem *.key *.p8 *.ppk id_rsa* id_dsa* id_ecdsa* id_ed25519* *.env *.secret *.secrets
        *.tfstate *.tfstate.* *.tfvars *.ovpn *kubeconfig htpasswd credentials secret secrets
        api-key api_key apikey password passwords token !*/
        """.split()
        + [
            f"{stem}.{suffix}"
            for stem in ("*secret", "*secrets", "*credentials", "password", "passwords")
            for suffix in ("json", "yaml", "yml", "toml", "ini", "cfg", "conf", "properties", "txt")
        ]
    ),
    "generated": Patterns(
        """
        node_modules/ site-packages/ __pycache__/ *.egg-info/ *.lock *-lock.* go.sum *.min.js
        *.min.css *.map *~ ~$* \\#*# *.orig *.rej
        """.split()
    ),
}
# A directory that has all the names of an entry is written by a program.
_DIRECTORY_MARKERS = {
    ("pyvenv.cfg",): "a virtual environment",
    ("conda-meta",): "a virtual environment",
    ("CACHEDIR.TAG",): "a cache",
    ("FORMAT", "LOCK", "raft"): "a Vectron data directory",
}
# Other files are opened, and are indexed if they hold text.
_UNSUPPORTED_SUFFIXES = frozenset(
    """
    .csv .tsv .json .jsonl .ndjson .geojson .har .log .ipynb .parquet .arrow .npy .npz .db .sqlite
    .png .jpg .jpeg .gif .webp .bmp .ico .tif .tiff .heic .svg .eps .ps .psd .ttf .otf .woff .woff2
    .mp3 .wav .flac .ogg .m4a .mp4 .mov .mkv .avi .webm .zip .gz .bz2 .xz .zst .tar .tgz .7z .rar
    .doc .rtf .odt .xls .xlsx .ods .ppt .pptx .odp .epub .o .a .so .dll .exe .class .jar .pyc .crt
    """.split()
)


class File(NamedTuple):
    path: str  # relative to the folder, and valid Unicode
    location: pathlib.Path
    is_named: bool  # The user asked for it by name, so size and shape do not exclude it.
    size_bytes: int
    stamp: tuple  # changes when the file is written or replaced


@dataclasses.dataclass
class Listing:
    files: list[File] = dataclasses.field(default_factory=list)
    # By path. That of a directory ends in a slash, and its contents are not listed.
    skipped: dict[str, Skip] = dataclasses.field(default_factory=dict)


class _IgnoreFile(NamedTuple):
    directory_depth: int  # the number of components of the directory that the patterns are for
    patterns: Patterns


def to_unicode(path):
    """Escapes the bytes of a path that are not UTF-8, which a payload cannot hold."""
    return os.fsencode(path).decode(errors="backslashreplace")


def _file(path, location, is_named, status):
    stamp = status.st_ino, status.st_mtime_ns, status.st_ctime_ns
    return File(path, location, is_named, status.st_size, stamp)


def _read_lines(path):
    """Returns no lines if the file does not exist. Raises OSError if it is unreadable."""
    try:
        with open_regular(path) as file:
            data = file.read(_IGNORE_FILE_BYTES_MAX + 1)
    except FileNotFoundError, NotADirectoryError, IsADirectoryError:
        return []
    if len(data) > _IGNORE_FILE_BYTES_MAX:
        raise OSError(None, "too large", os.fspath(path))
    return (decode_marked(data) or os.fsdecode(data)).replace("\r\n", "\n").split("\n")


def _users_ignore_lines():
    """Returns the patterns that Git applies to all of the user's repositories."""
    config = os.environ.get("XDG_CONFIG_HOME") or os.path.expanduser("~/.config")
    path = os.path.join(config, "git", "ignore")
    with contextlib.suppress(OSError, subprocess.SubprocessError):
        command = ["git", "config", "--global", "--includes", "--path", "core.excludesFile"]
        configured = subprocess.run(command, capture_output=True, timeout=30).stdout
        path = os.fsdecode(configured.removesuffix(b"\n")) or path
    with contextlib.suppress(PermissionError):  # A service may run with another user's $HOME.
        return _read_lines(path)
    return []


def _ignore_files(directory):
    """Returns the rules that `directory` adds to those of its parents, as a tuple."""
    lines = []
    if os.path.exists(git := directory / ".git"):
        lines = _users_ignore_lines()
        # .git may be private to its owner, or a file with any content.
        with contextlib.suppress(OSError, ValueError):
            for line in _read_lines(git)[:1]:  # In a submodule or worktree, it names the directory.
                git = directory / line.removeprefix("gitdir: ")
            for line in _read_lines(git / "commondir")[:1]:
                git /= line
            lines += _read_lines(git / "info" / "exclude")
    patterns = Patterns(lines + _read_lines(directory / ".gitignore"))
    return (_IgnoreFile(len(directory.parts), patterns),) if patterns else ()


def _outer_ignore_files(folder):
    """Returns the rules from the directories between `folder` and the root of its repository."""
    rules = ()
    for directory in (folder, *folder.parents):
        if directory != folder:
            rules = _ignore_files(directory) + rules
        if os.path.exists(directory / ".git"):
            return rules
    return ()


def _is_ignored_by_git(ignore_files, names, is_directory):
    for depth, patterns in reversed(ignore_files):
        if pattern := patterns.find(names[depth:], is_directory):
            return not pattern.is_negated
    return False


def _failure(error, location):
    """Describes an OSError. It names the file only if that is not `location` itself."""
    other = pathlib.Path(os.fsdecode(error.filename or location))
    prefix = "" if other == location else f"{to_unicode(other.name)}: "
    return Skip(Cause.FAILED, prefix + error.strerror)


class _Walk:
    """One traversal of a directory tree. It follows no link to a directory, so it ends."""

    def __init__(self, root, include, exclude):
        self._root = root
        self._include = include
        self._exclude = exclude
        self._listing = Listing()
        # (directory, the ignore files above it, whether `include` selects its contents)
        self._pending = [(root, _outer_ignore_files(root), not include)]

    def run(self):
        self._visit_directory(*self._pending.pop())
        while self._pending:
            directory, *inherited = self._pending.pop()
            try:
                self._visit_directory(directory, *inherited)
            except OSError as error:
                self._skip(directory, True, _failure(error, directory))
        self._listing.files.sort()
        return self._listing

    def _visit_directory(self, directory, ignore_files, is_included):
        with os.scandir(directory) as scan:
            entries = {entry.name: entry for entry in scan}
        for markers, reason in _DIRECTORY_MARKERS.items():
            if directory != self._root and all(name in entries for name in markers):
                request = self._exclude.find(self._relative(directory), True)
                if not (request and request.is_specific):
                    return self._skip(directory, True, Skip(Cause.IGNORED, reason))
        # If the rules cannot be read, the directory is skipped: they may be what hides a secret.
        if ".gitignore" in entries or ".git" in entries:
            ignore_files += _ignore_files(directory)
        for name, entry in entries.items():
            location, is_directory = directory / name, False
            try:
                is_directory = entry.is_dir(follow_symlinks=False)
                skip = self._visit(entry, location, is_directory, ignore_files, is_included)
            except OSError as error:
                skip = _failure(error, location)
            if skip:
                self._skip(location, is_directory, skip)

    def _visit(self, entry, location, is_directory, ignore_files, is_included):
        """Lists a file or queues a directory, or returns a Skip."""
        names = self._relative(location)
        request = self._exclude.find(names, is_directory)
        if request and not request.is_negated:
            return Skip(Cause.IGNORED, "excluded")
        if not request and _is_ignored_by_git(ignore_files, location.parts, is_directory):
            return Skip(Cause.IGNORED, "ignored by Git")
        is_named = bool(request and request.is_specific)
        if not is_named:
            for reason, patterns in _DEFAULT_RULES.items():
                pattern = patterns.find([entry.name.lower()], is_directory)
                if pattern and not pattern.is_negated:
                    return Skip(Cause.IGNORED, reason)
        if selection := self._include.find(names, is_directory):
            is_included = not selection.is_negated
        if is_directory:
            self._pending.append((location, ignore_files, is_included))
            return None
        if not is_included:
            return Skip(Cause.IGNORED, "not included")
        if entry.is_symlink() and not is_named:  # It can lead out of the folder, or to a secret.
            return Skip(Cause.UNSUPPORTED, "a symbolic link")
        is_type_wanted = is_named or (selection and selection.is_specific)
        if location.suffix.lower() in _UNSUPPORTED_SUFFIXES and not is_type_wanted:
            return Skip(Cause.UNSUPPORTED, "unsupported type")
        status = entry.stat()
        if not stat.S_ISREG(status.st_mode):
            return Skip(Cause.UNSUPPORTED, "not a regular file")
        path = to_unicode("/".join(names))
        self._listing.files.append(_file(path, location, is_named, status))
        return None

    def _relative(self, location):
        return location.parts[len(self._root.parts) :]

    def _skip(self, location, is_directory, skip):
        path = to_unicode("/".join(self._relative(location)))
        self._listing.skipped[path + "/" * is_directory] = skip


def list_folder(folder, include=(), exclude=()):
    """Returns the Listing of a directory, or of one file.

    `include` and `exclude` are lists of patterns, as in `index_folder`. Raises TransferError if
    `folder` itself cannot be read.
    """
    include, exclude = (
        Patterns(pattern.replace("./", "/", pattern.startswith(("./", "!./"))) for pattern in each)
        for each in (include, exclude)
    )
    try:
        if not folder.is_file():
            return _Walk(pathlib.Path(os.path.realpath(folder)), include, exclude).run()
        path = to_unicode(folder.name)
        request, selection = (each.find([folder.name], False) for each in (exclude, include))
        if request and not request.is_negated:
            return Listing(skipped={path: Skip(Cause.IGNORED, "excluded")})
        if include and (not selection or selection.is_negated):
            return Listing(skipped={path: Skip(Cause.IGNORED, "not included")})
        return Listing([_file(path, folder.absolute(), True, folder.stat())])
    except OSError as error:
        raise TransferError(f"cannot read {error.filename or folder}: {error.strerror}") from None
