"""The `vectron` command. It runs the commands that are written in Python, and execs the server
binary for all others."""

import importlib
import os
import signal
import subprocess
import sys

from vectron import binary
from vectron.errors import EmbeddedError

# Each module has a function main(argv) that returns the exit code. argv[0] is the command's name.
_COMMANDS = {
    "import": ("vectron.data.cli", "Load files or a folder of documents into a collection"),
    "search": ("vectron.data.cli", "Search a collection by text"),
    "mcp": ("vectron.data.cli", "Offer search over the Model Context Protocol"),
    "duplicates": ("vectron.data.cli", "List the groups of nearly equal vectors"),
    "model": ("vectron.data.cli", "Change the embedding model of a collection"),
    "export": ("vectron.data.cli", "Write a collection to a directory"),
    "migrate": ("vectron.data.cli", "Copy collections from Qdrant"),
    "serve-embeddings": ("vectron.embedding_server", "Serve local embedding and reranking models"),
}


def _print_help(server):
    text = subprocess.run([server, "--help"], stdout=subprocess.PIPE, text=True).stdout
    head, heading, rest = text.partition("Subcommands:\n")
    commands, separator, footer = rest.partition("\n\n")
    added = "".join(f"\n  {name:<28}{summary}" for name, (_, summary) in _COMMANDS.items())
    print(head + heading + commands + added + separator + footer, end="")


def main():
    argv = sys.argv[1:]
    if argv and argv[0] in _COMMANDS:
        return importlib.import_module(_COMMANDS[argv[0]][0]).main(argv)
    try:
        server = binary.find()
    except EmbeddedError as error:
        return f"vectron: {error}. These commands work without it: {', '.join(_COMMANDS)}"
    if argv in ([], ["-h"], ["--help"]):
        _print_help(server)
        return 0 if argv else 2
    # Python ignores these signals, and the binary would inherit that.
    for number in (signal.SIGPIPE, signal.SIGXFSZ):
        signal.signal(number, signal.SIG_DFL)
    os.environ.pop("VECTRON_BINARY", None)  # The server would warn about an unknown setting.
    os.execv(server, [server, *argv])


if __name__ == "__main__":
    sys.exit(main())
