"""Encodes the requests and decodes the responses of Vectron's gRPC API, by method name."""

import functools
import subprocess
import sys
import tempfile

from google.protobuf import descriptor_pb2, descriptor_pool, message_factory

from vectron_tools import ROOT


@functools.cache
def _service():
    """Compiles vectron.proto and returns the service descriptor.

    Uses its own descriptor pool, so that the types cannot clash with those of generated stubs.
    """
    pool = descriptor_pool.DescriptorPool()
    with tempfile.NamedTemporaryFile() as output:
        command = [sys.executable, "-m", "grpc_tools.protoc", f"-I{ROOT / 'proto'}"]
        command += ["--include_imports", f"-o{output.name}", "vectron/v1/vectron.proto"]
        subprocess.run(command, check=True)
        for file in descriptor_pb2.FileDescriptorSet.FromString(output.read()).file:
            pool.Add(file)
    return pool.FindServiceByName("vectron.v1.Vectron")


def encode(method, **fields):
    descriptor = _service().methods_by_name[method].input_type
    return message_factory.GetMessageClass(descriptor)(**fields).SerializeToString()


def encode_message(type_name, **fields):
    descriptor = _service().file.message_types_by_name[type_name]
    return message_factory.GetMessageClass(descriptor)(**fields).SerializeToString()


def _varint(number):
    return bytes([number]) if number < 128 else bytes([number & 127 | 128]) + _varint(number >> 7)


def field(number, content):
    """Encodes the bytes of a string, message or packed field. Fields can be concatenated.

    For vectors, this is many times faster than the protobuf library, which takes lists of floats.
    """
    return bytes([number << 3 | 2]) + _varint(len(content)) + content


def id_field(number):
    """Encodes the `id` of a Point."""
    return field(1, b"\x08" + _varint(number))


def decode(method, response):
    descriptor = _service().methods_by_name[method].output_type
    return message_factory.GetMessageClass(descriptor).FromString(response)


def enum_value(enum, name):
    return _service().file.enum_types_by_name[enum].values_by_name[name].number
