"""Completes src/api/rest/openapi.json with the settings that .proto files declare.

A schema with `"x-generated": "SearchParams.params"` gets the schema of that JSON path in that
message. proto/vectron/model/options.proto explains how a field is declared.

The build runs this file as a script, so it uses only the standard library and protoc.
"""

import argparse
import ast
import collections
import json
import pathlib
import subprocess
import tempfile

CHECKOUT = pathlib.Path(__file__).resolve().parents[2]
PROTOS = ["vectron/model/index.proto", "vectron/model/search.proto"]
MARKER = "x-generated"
# This matches JsonPathOf in src/model/settings_reflection.cc.
FIRST_HIDDEN_FIELD_NUMBER = 100
HINT = "A tuning hint for Qdrant. It is stored and shown, but has no effect."
TYPES = {
    "TYPE_BOOL": {"type": "boolean"},
    "TYPE_UINT32": {"type": "integer", "minimum": 0},
    "TYPE_UINT64": {"type": "integer", "minimum": 0},
    "TYPE_FLOAT": {"type": "number", "format": "float"},
    "TYPE_DOUBLE": {"type": "number"},
    "TYPE_ENUM": {"type": "string"},
}
CPP = """#include <string_view>

namespace vectron::api::rest {

std::string_view OpenApiJson() { return R"openapi(%s)openapi"; }

}  // namespace vectron::api::rest
"""


def generate(*protoc):
    """Returns the text of the document that the server serves at /openapi.json.

    The arguments are the command that runs the protobuf compiler. The default is `protoc`.
    """
    fields = dict(_fields(_compile(protoc or ["protoc"])))
    used = set()

    def complete(schema):
        if (root := schema.pop(MARKER, None)) is None:
            return schema
        paths = [path for path in fields if f"{path}.".startswith(f"{root}.")]
        if not paths:
            raise ValueError(f"openapi.json refers to {root}, which is not declared")
        used.update(paths)
        generated = {}
        for path in paths:
            parent = generated
            for key in path.removeprefix(root).split(".")[1:]:
                parent = parent.setdefault("properties", {}).setdefault(key, {})
            parent.update(fields[path])
        return _merge(generated, schema)

    source = (CHECKOUT / "src/api/rest/openapi.json").read_text(encoding="utf-8")
    document = json.loads(source, object_hook=complete)
    if unused := sorted(fields.keys() - used):
        raise ValueError(f"no schema in openapi.json includes {', '.join(unused)}")
    return json.dumps(document, indent=2) + "\n"


def _merge(generated, written):
    merged = generated | written
    for key in generated.keys() & written.keys():
        if isinstance(written[key], dict):
            merged[key] = _merge(generated[key], written[key])
    return merged


def _compile(protoc):
    """Returns the descriptors of PROTOS, with their comments."""
    command = [*protoc, f"--proto_path={CHECKOUT / 'proto'}", *PROTOS]
    with tempfile.TemporaryDirectory() as directory:
        path = pathlib.Path(directory) / "descriptors"
        flags = ["--include_source_info", f"--descriptor_set_out={path}"]
        subprocess.run(command + flags, check=True)
        decode = [*command, "--decode=google.protobuf.FileDescriptorSet"]
        text = subprocess.check_output(decode, input=path.read_bytes()).decode()
    return _parse_text_format(text)["file"]


def _parse_text_format(text):
    """Parses protoc's output. A message becomes a dict with a list of strings or dicts per field."""
    stack = [collections.defaultdict(list)]
    for line in map(str.strip, text.splitlines()):
        name, _, value = line.partition(" ")
        if name == "}":
            stack.pop()
        elif value == "{":
            stack.append(collections.defaultdict(list))
            stack[-2][name].append(stack[-1])
        else:
            value = ast.literal_eval(f"b{value}").decode() if value.startswith('"') else value
            stack[-1][name.removesuffix(":")].append(value)
    return stack[0]


def _one(message, *names):
    """Returns the value at a path of singular fields, or None."""
    for name in names:
        if not message[name]:
            return None
        [message] = message[name]
    return message


def _fields(files):
    """Yields ("Message.json.path", schema) for each field that has a JSON form."""
    scopes = files + [message for file in files for message in file["message_type"]]
    enums = {_one(enum, "name"): enum for scope in scopes for enum in scope["enum_type"]}
    for file in files:
        comments = {
            tuple(map(int, location["path"])): _one(location, "leading_comments")
            for location in _one(file, "source_code_info")["location"]
        }
        for i, message in enumerate(file["message_type"]):
            for j, field in enumerate(message["field"]):
                if int(_one(field, "number")) >= FIRST_HIDDEN_FIELD_NUMBER:
                    continue
                setting = _one(field, "options", "[vectron.model.setting]") or {}
                options = {name: value for name, [value] in setting.items()}
                path = f"{_one(message, 'name')}.{options.get('json', _one(field, 'name'))}"
                # 4 and 2 are the numbers of `message_type` and `field` in descriptor.proto.
                comment = HINT if options.get("effect") == "HINT" else comments[4, i, 2, j]
                if not comment:
                    raise ValueError(f"{path} needs a comment, which is its description")
                description = {"nullable": True, "description": " ".join(comment.split())}
                yield path, _schema(field, options, enums) | description


def _schema(field, options, enums):
    schema = dict(TYPES[_one(field, "type")])
    bounds = {"minimum": "min", "maximum": "max"}
    if "qdrant_min" in options:
        bounds = {"minimum": "qdrant_min"}
    schema |= {key: json.loads(options[name]) for key, name in bounds.items() if name in options}
    default = _one(field, "default_value")
    if type_name := _one(field, "type_name"):
        enum = type_name.rpartition(".")[2]
        values = [_one(value, "name") for value in enums[enum]["value"]]
        schema["enum"] = [_enum_value(enum, value) for value in values] + [None]
        if default:
            schema["default"] = _enum_value(enum, default)
    elif default:
        schema["default"] = json.loads(default)
    return schema


def _enum_value(enum, value):
    """Returns "binary" for the value QUERY_ENCODING_BINARY of the enum QueryEncoding."""
    word_count = sum(map(str.isupper, enum))
    return value[len(enum) + word_count :].lower()


def main():
    parser = argparse.ArgumentParser(description="Prints the REST API's OpenAPI document.")
    parser.add_argument("--protoc", default="protoc", help="the protobuf compiler")
    parser.add_argument("--cpp", type=pathlib.Path, help="write it to this C++ file instead")
    arguments = parser.parse_args()
    document = generate(arguments.protoc)
    if arguments.cpp:
        arguments.cpp.write_text(CPP % document, encoding="utf-8")
    else:
        print(document, end="")


if __name__ == "__main__":
    main()
