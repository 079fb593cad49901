"""Generates the module `vectron.api` from the OpenAPI document (docs/adr/0098).

Each schema becomes a TypedDict or an alias, and each operation a method of `Api` and `AsyncApi`.
python/CMakeLists.txt runs this when a wheel is built, so it uses only the standard library and protoc.
"""

import argparse
import json
import keyword
import pathlib
import re
import sys
import textwrap
from typing import NamedTuple

from vectron_tools import openapi

_HEADER = '''"""Every route of Vectron's REST API, as `client.api` offers it, and the types of its JSON.

This file is generated from the OpenAPI document. See docs/guides/python.md.
"""

from collections.abc import AsyncIterator, Iterator
from typing import Any, BinaryIO, Literal, Required, TypedDict

from vectron.transport import AsyncTransport, Call, Convertible, Transport
'''
_SCALARS = {"string": "str", "integer": "int", "number": "float", "boolean": "bool"}
_JSON = "application/json"
_BINARY = "application/octet-stream"
_SESSION = {"type": "string", "description": "The header `Vectron-Session`, for later reads."}
_RAISES = "Raises:\n    RequestFailed: The server returned an error, or did not respond."


class _Argument(NamedTuple):
    name: str  # in Python
    key: str  # in the request
    place: str  # the field of `Call` that it goes to
    annotation: str
    is_required: bool
    description: str


def _capitalized(name):
    return "".join(word[:1].upper() + word[1:] for word in re.split(r"[\W_]+", name))


def _alternatives(schema):
    return [each for key in ("oneOf", "anyOf", "allOf") for each in schema.get(key, ())]


def _union(annotations):
    text = " | ".join(annotations)
    members, depth, start = {}, 0, 0  # A member may be a union itself, or have one in brackets.
    for match in re.finditer(r"[\[\]]| \| |$", text):
        depth += {"[": 1, "]": -1}.get(match[0], 0)
        if not depth and match[0] != "]":
            members[text[start : match.start()]], start = None, match.end()
    return "Any" if "Any" in members else " | ".join(sorted(members, key="None".__eq__))


def _wrapped(text, indent="", hanging=""):
    paragraphs = (
        textwrap.fill(line, 92, initial_indent=indent, subsequent_indent=indent + hanging)
        for line in text.splitlines()
    )
    return "\n".join(paragraphs)


def _section(title, descriptions):
    lines = [
        _wrapped(f"{name}: {' '.join(text.split())}", "    ", "    ")
        for name, text in descriptions.items()
        if text
    ]
    return "\n".join([f"{title}:", *lines]) if lines else ""


def _docstring(*paragraphs):
    text = "\n\n".join(filter(None, paragraphs)).replace("\\", "\\\\").replace('"""', r"\"\"\"")
    return f'"""{text}\n"""'


class _Generator:
    def __init__(self, document):
        self._document = document
        self._schemas = document["components"]["schemas"]
        self._classes = {}  # by name, the schema of each TypedDict
        self._aliases = {}  # by name

    def source(self):
        for name in self._schemas:
            self._named(name)
        operations = [
            (method.upper(), path, operation)
            for path, methods in self._document["paths"].items()
            for method, operation in methods.items()
        ]
        methods = [self._methods(*each) for each in operations]
        blocks = []
        while len(blocks) < len(self._classes):  # Defining one can add others.
            blocks.append(self._class(list(self._classes)[len(blocks)]))
        blocks += (f"type {name} = {value}" for name, value in self._aliases.items())
        for prefix, bodies in zip(("", "Async"), zip(*methods)):
            members = [
                '"""One method for each operation. It returns the whole JSON of the response."""',
                f"def __init__(self, transport: {prefix}Transport):\n    self._transport = transport",
                *bodies,
            ]
            blocks.append(f"class {prefix}Api:\n" + textwrap.indent("\n\n".join(members), "    "))
        return "\n\n\n".join([_HEADER.rstrip(), *blocks]) + "\n"

    def _resolve(self, node):
        if "$ref" not in node:
            return node
        *_, kind, name = node["$ref"].split("/")
        return self._document["components"][kind][name]

    def _description(self, schema):
        schema = self._resolve(schema)
        inherited = map(self._description, schema.get("allOf", ()))
        text = schema.get("description") or next(inherited, "")
        if "default" in schema and "default" not in text.lower():
            text += f" The default is {schema['default']!r}."
        return text

    def _named(self, name):
        schema = self._schemas[name]
        if "properties" in schema:
            self._classes[name] = schema
            return f"{name} | None" if schema.get("nullable") else name
        if name not in self._aliases:
            self._aliases[name] = None  # It may refer to itself.
            self._aliases[name] = self._annotation(schema, name)
        return name

    def _annotation(self, schema, name):
        """Returns the type of `schema`. An object in it that has no name gets one from `name`."""
        if "$ref" in schema:
            return self._named(schema["$ref"].rpartition("/")[2])
        if schema.get("properties"):
            while name in self._schemas or self._classes.get(name, schema) is not schema:
                name += _capitalized(list(schema["properties"])[0])
            self._classes[name] = schema
            members = [name]
        elif alternatives := _alternatives(schema):
            members = [self._annotation(each, name) for each in alternatives]
        elif "enum" in schema:
            values = [repr(value) for value in schema["enum"] if value is not None]
            members = [f"Literal[{', '.join(values) or None}]"]
        elif schema.get("type") == "array":
            members = [f"list[{self._annotation(schema.get('items', {}), name + 'Item')}]"]
        elif schema.get("type") == "object":
            values = schema.get("additionalProperties")
            values = values if isinstance(values, dict) else {}
            members = [f"dict[str, {self._annotation(values, name + 'Value')}]"]
        else:
            members = [_SCALARS.get(schema.get("type"), "Any")]
        return _union(members + ["None"] * schema.get("nullable", False))

    def _class(self, name):
        schema, members = self._classes[name], {}
        for key, member in schema["properties"].items():
            annotation = self._annotation(member, name + _capitalized(key))
            is_required = key in schema.get("required", ())
            members[key] = f"Required[{annotation}]" if is_required else annotation
        descriptions = {key: self._description(each) for key, each in schema["properties"].items()}
        docstring = _docstring(
            _wrapped(schema.get("description", "A JSON object.")),
            _section("Attributes", descriptions),
        )
        if any(keyword.iskeyword(key) or not key.isidentifier() for key in members):
            return f"{name} = TypedDict({name!r}, {members}, total=False)\n{name}.__doc__ = {docstring}"
        lines = [docstring, *(f"{key}: {annotation}" for key, annotation in members.items())]
        return f"class {name}(TypedDict, total=False):\n" + textwrap.indent(
            "\n".join(lines), "    "
        )

    def _is_scalar(self, schema):
        schema = self._resolve(schema)
        is_container = schema.get("type") in ("object", "array")
        return not is_container and all(map(self._is_scalar, _alternatives(schema)))

    def _body_members(self, schema, name):
        """Returns {key: (schema, name of its type)} for all forms of a body, and the required keys."""
        name = schema.get("$ref", name).rpartition("/")[2]
        schema = self._resolve(schema)
        if "properties" in schema:
            members = schema["properties"].items()
            named = {key: (member, name + _capitalized(key)) for key, member in members}
            return named, set(schema.get("required", ()))
        forms = [self._body_members(each, name) for each in _alternatives(schema)]
        if not forms:
            raise ValueError(f"the body {name} must be an object with properties")
        members = {key: member for named, _ in forms for key, member in named.items()}
        return members, set.intersection(*(required for _, required in forms))

    def _arguments(self, operation):
        prefix, arguments = _capitalized(operation["operationId"]), {}

        def add(name, *fields):
            while keyword.iskeyword(name) or name in arguments:
                name += "_"
            arguments[name] = _Argument(name, *fields)

        for parameter in map(self._resolve, operation.get("parameters", ())):
            key, is_required = parameter["name"], parameter.get("required", False)
            annotation = self._annotation(parameter["schema"], prefix + _capitalized(key))
            name = key.lower().removeprefix("vectron-").replace("-", "_")
            # The transport does the encoding.
            description = parameter.get("description", "").replace(", percent-encoded", "")
            add(name, key, parameter["in"], annotation, is_required, description)
        content = operation.get("requestBody", {}).get("content", {})
        if _JSON in content:
            members, required = self._body_members(content[_JSON]["schema"], prefix)
            for key, (schema, name) in members.items():
                annotation = self._annotation(schema, name)
                if not self._is_scalar(schema):
                    annotation = _union([annotation, "Convertible"])
                add(key, key, "body", annotation, key in required, self._description(schema))
        elif _BINARY in content:
            add("file", "", "file", "BinaryIO", True, "The file to send, open for reading.")
        elif content:
            raise ValueError(f"{operation['operationId']} takes neither JSON nor binary data")
        return list(arguments.values())

    def _result(self, operation):
        """Returns the name of the transport's method, and the type that it returns or yields."""
        [(media_type, content)] = operation["responses"]["200"]["content"].items()
        schema, name = (
            content.get("schema", {}),
            _capitalized(operation["operationId"]) + "Response",
        )
        if "result" in schema.get("properties", ()):
            schema = schema | {"properties": schema["properties"] | {"session": _SESSION}}
        if media_type == _JSON:
            return "json", self._annotation(schema, name)
        if media_type.endswith("/jsonl"):
            return "json_lines", self._annotation(schema, name)
        return ("text", "str") if media_type.startswith("text/") else ("chunks", "bytes")

    def _methods(self, method, path, operation):
        """Returns the source of the blocking method, and that of the asynchronous one."""
        arguments = self._arguments(operation)
        positional, named, places = ["self"], [], {}
        for each in arguments:
            annotation = each.annotation
            if not each.is_required:
                annotation = f"{_union([annotation, 'None'])} = None"
            (positional if each.place == "path" else named).append(f"{each.name}: {annotation}")
            places.setdefault(each.place, []).append(f"{each.key!r}: {each.name}")
        call = [repr(method), repr(path)]
        for place, items in places.items():
            call.append("file=file" if place == "file" else f"{place}={{{', '.join(items)}}}")
        parameters = "".join(f"\n    {each}," for each in positional + ["*"] * bool(named) + named)
        reader, result = self._result(operation)
        docstring = _docstring(
            f"{operation['summary']}: `{method} {path}`.",
            "Deprecated." if operation.get("deprecated") else "",
            _wrapped(operation.get("description", "")),
            _section("Args", {each.name: each.description for each in arguments}),
            "Returns:\n" + _wrapped(operation["responses"]["200"]["description"], "    "),
            _RAISES,
        )
        send = f"self._transport.{reader}(Call({', '.join(call)}))"

        def define(keywords, returned, expression):
            body = textwrap.indent(f"{docstring}\nreturn {expression}", "    ")
            return f"{keywords} {operation['operationId']}({parameters}\n) -> {returned}:\n{body}"

        if reader in ("json_lines", "chunks"):
            return [define("def", f"{kind}Iterator[{result}]", send) for kind in ("", "Async")]
        return define("def", result, send), define("async def", result, f"await {send}")


def generate(document=None):
    """Returns the module's source. The default document is that of this checkout."""
    return _Generator(json.loads(document or openapi.generate())).source()


def main():
    parser = argparse.ArgumentParser(description="Writes the module vectron.api.")
    parser.add_argument("output", type=pathlib.Path)
    parser.add_argument("--grpc-tools", action="store_true", help="use that package's protoc")
    arguments = parser.parse_args()
    protoc = [sys.executable, "-m", "grpc_tools.protoc"] if arguments.grpc_tools else []
    arguments.output.write_text(generate(openapi.generate(*protoc)), encoding="utf-8")


if __name__ == "__main__":
    main()
