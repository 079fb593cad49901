"""Renders a .proto file and its comments as Markdown blocks."""

import pathlib
import tempfile
import textwrap

from google.protobuf import descriptor_pb2
from grpc_tools import protoc

from vectron_tools.docs.tables import table

INTRODUCTION = """\
# gRPC API

This page is generated from `proto/vectron/v1/vectron.proto`. The default port is 6334. See also
[Errors](errors.md) and [Limits](limits.md)."""


def render(path):
    file = _compile(path)
    comments = {
        tuple(location.path): textwrap.dedent(
            location.leading_comments + location.trailing_comments
        ).strip()
        for location in file.source_code_info.location
    }
    return _Page(file, comments).blocks()


def _compile(path):
    with tempfile.TemporaryDirectory() as directory:
        output = pathlib.Path(directory) / "descriptors"
        flags = [f"-I{path.parent}", "--include_source_info", f"--descriptor_set_out={output}"]
        if protoc.main(["protoc", *flags, str(path)]) != 0:
            raise RuntimeError(f"protoc failed on {path}")
        return descriptor_pb2.FileDescriptorSet.FromString(output.read_bytes()).file[0]


class _Page:
    """Comments are keyed by location: the field numbers and indexes that lead to a definition."""

    def __init__(self, file, comments):
        self.file = file
        self.comments = comments

    def blocks(self):
        yield from (INTRODUCTION, self.comments[(self.file.PACKAGE_FIELD_NUMBER,)])
        for service, at in _children(self.file, "service", ()):
            yield from (f"## Service {self.file.package}.{service.name}", self.comments[at])
            for method, method_at in _children(service, "method", at):
                request = "stream " * method.client_streaming + self._link(method.input_type)
                response = "stream " * method.server_streaming + self._link(method.output_type)
                yield f"### {method.name} {{#rpc-{method.name}}}"
                yield f"**Request:** {request}. **Response:** {response}."
                yield self.comments[method_at]
        yield "## Messages and enums"
        for _, blocks in sorted(self._definitions(self.file, "message_type", (), "")):
            yield from blocks

    def _definitions(self, parent, messages, parent_at, prefix):
        """Yields (name, blocks) for the messages and enums in `parent`, recursively."""
        for enum, at in _children(parent, "enum_type", parent_at):
            rows = (
                [f"`{value.name}`", str(value.number), self.comments[value_at]]
                for value, value_at in _children(enum, "value", at)
            )
            yield self._section(prefix + enum.name, at, ["Value", "Number", "Description"], rows)
        for message, at in _children(parent, messages, parent_at):
            if message.options.map_entry:
                continue
            name = prefix + message.name
            header = ["Field", "Type", "Description"]
            yield self._section(name, at, header, self._fields(message, at))
            yield from self._definitions(message, "nested_type", at, name + ".")

    def _section(self, name, at, header, rows):
        return name, [f"### {name} {{#{name}}}", self.comments[at], table(header, rows)]

    def _fields(self, message, at):
        oneofs = dict(enumerate(_children(message, "oneof_decl", at)))
        for field, field_at in _children(message, "field", at):
            name = f"`{field.name}`"
            if field.HasField("oneof_index") and not field.proto3_optional:
                if field.oneof_index in oneofs:  # The first member introduces its oneof.
                    oneof, oneof_at = oneofs.pop(field.oneof_index)
                    yield [f"`{oneof.name}`", "oneof", self.comments[oneof_at]]
                name += f" (in `{message.oneof_decl[field.oneof_index].name}`)"
            yield [name, self._type(field, message), self.comments[field_at]]

    def _type(self, field, message):
        for entry in message.nested_type:
            if entry.options.map_entry and field.type_name.endswith("." + entry.name):
                return "map from {} to {}".format(*(self._type(f, entry) for f in entry.field))
        label = "repeated " * (field.label == field.LABEL_REPEATED)
        label += "optional " * field.proto3_optional
        if field.type_name:
            return label + self._link(field.type_name)
        return label + field.Type.Name(field.type).removeprefix("TYPE_").lower()

    def _link(self, type_name):
        name = type_name.removeprefix(f".{self.file.package}.")
        return f"[{name}](#{name})"


def _children(parent, field, at):
    """Returns the elements of a repeated descriptor field, each with its location."""
    number = parent.DESCRIPTOR.fields_by_name[field].number
    return [(child, (*at, number, index)) for index, child in enumerate(getattr(parent, field))]
