"""A generator of gRPC calls for servers that Python's own client is too slow to saturate."""

import pathlib
import struct
import subprocess
import tempfile

from bench.harness import BenchError
from bench.harness.load import Sample

_CALL = struct.Struct("=qqqII")  # See bench/load_generator/replay.h.


def replay(program, addresses, method, requests, *, clients, count, measurement, rate=None):
    """Sends `count` of the serialized `requests`, cyclically, and returns their samples.

    `program` is the path of vectron-bench. The context manager `measurement` is open while it runs.
    `rate` makes the loop open, as in Load. A call times out after 10 s.
    """
    with tempfile.TemporaryDirectory() as directory:
        source, result = (pathlib.Path(directory, name) for name in ("requests", "calls"))
        source.write_bytes(b"".join(struct.pack("=I", len(r)) + r for r in requests[:count]))
        command = [program, "replay", f"--method={method}", f"--input={source}", f"--out={result}"]
        command += [f"--clients={clients}", f"--count={count}", "--server", *addresses]
        if rate:
            command.append(f"--rate={rate}")
        with measurement:
            process = subprocess.run(command, capture_output=True, text=True)
        if process.returncode != 0:
            raise BenchError(f"vectron-bench failed: {process.stderr}")
        with open(result, "rb") as file:
            return [_read_sample(file, index) for index in range(count)]


def _read_sample(file, index):
    due_ns, end_ns, lag_ns, code, size = _CALL.unpack(file.read(_CALL.size))
    content = file.read(size)
    error = f"gRPC status {code}: {content.decode(errors='replace')}" if code else None
    response = None if error else content
    return Sample(index, due_ns / 1e9, end_ns / 1e9, response, error, lag_ns / 1e9)
