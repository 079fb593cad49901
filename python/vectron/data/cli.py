"""The command line of `vectron import`, `export`, `migrate`, `search`, `mcp`, `duplicates` and `model`.

This module imports only the standard library, so that help and usage errors appear at once.
"""

import argparse
import json
import os
import pathlib
import sys
import urllib.parse

_TEXT_TYPES = ("string", "integer", "number", "boolean", "json", "string[]", "number[]")
_EXTRAS = {"pyarrow": "Parquet needs it", "mcp": "It is the extra `mcp`"}


def _integer_in_range(low, high):
    def integer(text):
        if not low <= int(text) <= high:
            raise argparse.ArgumentTypeError(f"must be from {low} to {high}")
        return int(text)

    return integer


def _url(text):
    url = urllib.parse.urlsplit(text)
    if url.scheme not in ("http", "https") or not url.hostname or url.port == 0:
        raise argparse.ArgumentTypeError(f"expected a URL such as http://localhost:6333: {text}")
    return text


def _column_type(text):
    column, _, type_name = text.rpartition("=")
    if not column or type_name not in _TEXT_TYPES:
        raise argparse.ArgumentTypeError(f"expected COLUMN={'|'.join(_TEXT_TYPES)}")
    return column, type_name


def _json_object(text):
    try:
        value = json.loads(text)
    except ValueError as error:
        raise argparse.ArgumentTypeError(f"expected JSON: {error}") from None
    if not isinstance(value, dict):
        raise argparse.ArgumentTypeError("expected a JSON object")
    return value


def _add_credentials(group, prefix, variable):
    keys = group.add_mutually_exclusive_group()
    keys.add_argument(
        f"--{prefix}api-key",
        metavar="KEY",
        default=os.environ.get(variable),
        help=f"API key (default: ${variable}). Other users can see this flag in the process list.",
    )
    keys.add_argument(
        f"--{prefix}api-key-file", metavar="FILE", type=pathlib.Path, help="file with the API key"
    )
    group.add_argument(
        f"--{prefix}ca-cert", metavar="FILE", type=pathlib.Path, help="CA certificates for https"
    )


def _add_command(commands, name, description, retry_s):
    """Returns the parser, and its group of options for the server."""
    parser = commands.add_parser(name, help=description, description=description)
    server = parser.add_argument_group("Vectron server")
    target = server.add_mutually_exclusive_group()
    target.add_argument(
        "--data-dir",
        metavar="DIR",
        type=pathlib.Path,
        help="use the embedded server of this directory, as vectron.open does; export also reads "
        "a stopped node of a cluster, a damaged directory, and a quarantined replica",
    )
    target.add_argument(
        "--url",
        type=_url,
        default=os.environ.get("VECTRON_URL", "http://localhost:6333"),
        help="REST address (default: $VECTRON_URL or http://localhost:6333)",
    )
    _add_credentials(server, "", "VECTRON_API_KEY")
    server.add_argument(
        "--retry-seconds",
        metavar="N",
        type=_integer_in_range(0, 86_400),
        default=retry_s,
        help="how long to retry a request after transient errors (default: %(default)s)",
    )
    return parser, server


def _add_search_command(commands, name, description):
    parser, _ = _add_command(commands, name, description, retry_s=5)
    parser.set_defaults(grpc=None)
    add = parser.add_argument
    add("--tenant", metavar="NAME", help="search only this tenant")
    add("--filter", metavar="JSON", type=_json_object, help="search only the points that match")
    add(
        "--mode",
        choices=("hybrid", "dense", "keyword"),
        default="hybrid",
        help="search by meaning (dense), by keyword, or both (default)",
    )
    add("--rerank", metavar="MODEL", help="reorder the best hits with this reranking model")
    add(
        "--rerank-count",
        metavar="N",
        type=_integer_in_range(1, 10_000),
        help="number of hits to rerank (default: 20, or the limit if that is larger)",
    )
    return parser


def _add_transfer_command(commands, name, description):
    parser, server = _add_command(commands, name, description, retry_s=300)
    server.add_argument(
        "--grpc",
        metavar="HOST:PORT",
        default=os.environ.get("VECTRON_GRPC"),
        help="gRPC address (default: $VECTRON_GRPC, or port 6334 if --url has port 6333)",
    )
    parser.add_argument(
        "--batch-size",
        metavar="N",
        type=_integer_in_range(1, 10_000),
        help="maximum number of points per request (default: 1000, or 64 with text to embed)",
    )
    parser.add_argument(
        "--no-verify", action="store_true", help="skip the final comparison of copy and source"
    )
    return parser


def _add_load_options(parser):
    add = parser.add_argument
    add("--append", action="store_true", help="write into an existing collection")
    add(
        "--tenant",
        metavar="NAME",
        help="column or payload field that names each point's tenant (default: a column "
        "shard_key); for documents, the tenant itself",
    )
    add("--skip-bad-rows", action="store_true", help="log bad rows instead of stopping")
    add("--restart", action="store_true", help="start over instead of resuming from the checkpoint")
    add(
        "--state-dir",
        metavar="DIR",
        type=pathlib.Path,
        help="directory for the checkpoint and the log of skipped rows (default: .)",
    )
    add(
        "--parallel",
        metavar="N",
        type=_integer_in_range(1, 64),
        help="number of requests in flight (default: 4)",
    )
    add("--shards", metavar="N", type=_integer_in_range(1, 1024), help="shards of a new collection")
    add(
        "--replication-factor",
        metavar="N",
        type=_integer_in_range(1, 7),
        help="replicas per shard of a new collection",
    )


def _add_row_options(group):
    add = group.add_argument
    ids = group.add_mutually_exclusive_group().add_argument
    ids("--id", metavar="COLUMN", help="id column (default: id, or a named pandas index)")
    ids(
        "--first-id",
        metavar="N",
        type=_integer_in_range(0, 2**63),
        help="number the rows from N (default without an id column: 0)",
    )
    add("--allow-duplicate-ids", action="store_true", help="keep the last row with each id")
    add(
        "--vector",
        metavar="[NAME=]COLUMN",
        action="append",
        help="vector column, or FIRST..LAST for one column per dimension; can be repeated",
    )
    add("--text", metavar="COLUMN", help="column to index for keyword search, and to embed")
    payload = group.add_mutually_exclusive_group().add_argument
    payload("--flatten", metavar="COLUMN", help="store this column's members as payload fields")
    payload("--no-flatten", action="store_true", help="store the column payload as one field")
    add(
        "--type",
        metavar="COLUMN=TYPE",
        type=_column_type,
        action="append",
        help=f"type of a CSV or partition column: {', '.join(_TEXT_TYPES)}; can be repeated",
    )
    add(
        "--null",
        metavar="TEXT",
        action="append",
        help="CSV cell that is null in every column; can be repeated (default: NA, null and the "
        "like, except among strings)",
    )
    add("--non-finite-as-null", action="store_true", help="store NaN and infinity as null")
    add(
        "--distance",
        choices=("Cosine", "Dot", "Euclid", "Manhattan"),
        help="metric of a new collection (default: Cosine)",
    )
    add(
        "--payloads",
        metavar="FILE",
        type=pathlib.Path,
        help="file with the other columns of each row of a .npy file",
    )


def _add_document_options(group):
    add = group.add_argument
    add(
        "--include",
        metavar="PATTERN",
        action="append",
        help="index only the files that match, such as '*.md' or docs/; can be repeated",
    )
    add("--watch", action="store_true", help="keep running, and index files as they change")
    add(
        "--chunk-size",
        metavar="N",
        type=_integer_in_range(1, 100_000),
        help="maximum number of characters in a chunk (default: 1000 bytes)",
    )
    add("--source", metavar="NAME", help="identifies the folder (default: its absolute path)")


def _add_model_command(commands):
    description = "Change the embedding model of a collection, or show its progress"
    command, _ = _add_command(commands, "model", description, retry_s=300)
    command.set_defaults(grpc=None)
    add = command.add_argument
    add("collection")
    add("--using", metavar="NAME", help="vector field (default: the only dense one)")
    action = command.add_mutually_exclusive_group().add_argument
    action("model", nargs="?", help="the new model, as the server names it")
    action("--switch", action="store_true", help="switch to a held model, or back to a kept one")
    action(
        "--cancel", action="store_true", help="remove the vectors of the model that is not in use"
    )
    action(
        "--retry",
        action="store_true",
        help="embed the points that have no vector, and list those that the model rejects",
    )
    add(
        "--accept-loss", action="store_true", help="with --switch: even if points lose their vector"
    )
    add("--no-wait", action="store_true", help="return at once; the server finishes the change")
    add = command.add_argument_group("with a new model").add_argument
    add("--dry-run", action="store_true", help="print how many texts would be embedded, and stop")
    add("--hold", action="store_true", help="do not switch until --switch is passed")
    add(
        "--keep-days",
        metavar="N",
        type=_integer_in_range(1, 3650),
        help="keep the old model's vectors up to date for this long, to be able to switch back",
    )
    add(
        "--source",
        metavar="FIELD",
        action="append",
        help="payload field with the text; can be repeated (default: the current source)",
    )
    add("--template", metavar="TEXT", help="arranges those fields, as in '{title}: {body}'")


def _parser():
    parser = argparse.ArgumentParser(
        prog="vectron",
        description="Moves data into and out of Vectron. Repeat an interrupted command to resume.",
    )
    commands = parser.add_subparsers(dest="command", required=True, metavar="COMMAND")

    command = _add_transfer_command(commands, "import", "Load files into a collection")
    command.add_argument("collection")
    command.add_argument(
        "paths",
        metavar="PATH",
        nargs="+",
        type=pathlib.Path,
        help="Parquet, JSONL, CSV or NumPy files or directories of them, a folder of documents "
        "or source code, or a directory written by the export command",
    )
    command.add_argument(
        "--as",
        dest="kind",
        choices=("rows", "documents"),
        help="which files to import from a directory that has both kinds",
    )
    command.add_argument(
        "--model",
        metavar="NAME",
        help="embedding model for documents and --text (default: the collection's, or none)",
    )
    command.add_argument(
        "--dry-run",
        action="store_true",
        help="print what each column becomes, or which documents would change, and stop",
    )
    command.add_argument(
        "--exclude",
        metavar="COLUMN|PATTERN",
        action="append",
        help="column to leave out, or documents to leave out, as in .gitignore: '!PATTERN' brings "
        "back ignored files; can be repeated",
    )
    command.add_argument(
        "--sync",
        action="store_true",
        help="make the collection equal to the rows: write those that differ, and delete the points "
        "that have no row",
    )
    command.add_argument(
        "--allow-mass-delete",
        action="store_true",
        help="allow removing most of a folder's chunks, or with --sync most of the points",
    )
    _add_load_options(command)
    _add_row_options(command.add_argument_group("rows"))
    _add_document_options(command.add_argument_group("documents"))

    command = _add_transfer_command(commands, "export", "Write a collection to a directory")
    command.add_argument("collection")
    command.add_argument("directory", type=pathlib.Path)
    command.add_argument("--format", choices=("parquet", "jsonl", "npy"), default="parquet")
    command.add_argument(
        "--part-bytes",
        metavar="N",
        type=_integer_in_range(1, 1 << 30),
        default=128 << 20,
        help="approximate size of the points in one file, before compression (default: 128 MiB)",
    )

    command = _add_transfer_command(commands, "migrate", "Copy collections from Qdrant")
    command.add_argument("source_url", metavar="QDRANT_URL", type=_url)
    command.add_argument("collections", metavar="COLLECTION", nargs="*", help="default: all")
    command.add_argument("--rename", metavar="NAME", help="new name, for a single collection")
    _add_load_options(command)
    _add_credentials(command.add_argument_group("Qdrant server"), "source-", "QDRANT_API_KEY")

    command = _add_search_command(commands, "search", "Search a collection by text")
    command.add_argument("collection")
    command.add_argument("words", metavar="QUESTION", nargs="+", help="a question or keywords")
    command.add_argument(
        "--limit",
        metavar="N",
        type=_integer_in_range(1, 10_000),
        default=5,
        help="number of hits (default: %(default)s)",
    )
    command.add_argument("--json", action="store_true", help="print each hit as a line of JSON")

    command = _add_search_command(
        commands, "mcp", "Offer search over the Model Context Protocol, on stdin and stdout"
    )
    command.add_argument("collections", metavar="COLLECTION", nargs="*", help="default: all")

    command, _ = _add_command(
        commands, "duplicates", "List the groups of nearly equal vectors", retry_s=300
    )
    command.set_defaults(grpc=None)
    add = command.add_argument
    add("collection")
    add(
        "--threshold",
        metavar="X",
        type=float,
        required=True,
        help="lowest similarity that links two points, such as 0.95; for Euclid and Manhattan, the "
        "largest distance",
    )
    add("--using", metavar="NAME", help="vector field (default: the only dense one)")
    add("--tenant", metavar="NAME", help="look in this tenant")
    add("--filter", metavar="JSON", type=_json_object, help="look only at the points that match")

    _add_model_command(commands)
    return parser


def main(argv=None):
    """Runs a command and returns its exit code. `argv` starts with the command's name."""
    args = _parser().parse_args(argv)
    try:
        from vectron.data import commands

        message = commands.run(args)
    except ModuleNotFoundError as error:
        package = error.name.partition(".")[0]
        hint = f" {_EXTRAS[package]}: pip install {package}" if package in _EXTRAS else ""
        message = f"the Python module {error.name} is not installed.{hint}"
    except KeyboardInterrupt:
        if args.command == "model":
            print("vectron model: interrupted. The server continues its work.", file=sys.stderr)
        elif args.command not in ("search", "mcp", "duplicates"):
            message = "interrupted. Repeat the command to resume."
            print(f"vectron {args.command}: {message}", file=sys.stderr)
        return 130
    if message:
        print(f"vectron {args.command}: {message}", file=sys.stderr)
    return 1 if message else 0
