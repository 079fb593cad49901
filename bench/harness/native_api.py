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


def decode(method, response):
    descriptor = _service().methods_by_name[method].output_type
    return message_factory.GetMessageClass(descriptor).FromString(response)


def enum_value(enum, name):
    return _service().file.enum_types_by_name[enum].values_by_name[name].number
