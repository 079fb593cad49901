"""Installs the wheel and uses it as a new user would. scripts/test-wheel runs this in a chroot.

The working directory has the wheels, the tarball and README.md.
"""

import os
import pathlib
import re
import shutil
import subprocess
import sys
import time

WHEEL_BYTES_MAX = 50_000_000

FIRST_RESULT = """
import time
from qdrant_client import models
import vectron

with vectron.open("first") as client:
    client.create_collection("c", models.VectorParams(size=2, distance="Dot"))
    client.upsert("c", models.Batch(ids=[1, 2], vectors=[[1, 0], [0, 1]]))
    assert client.query_points("c", [0, 1], limit=1).points[0].id == 2
start = time.monotonic()
with vectron.open("first") as client:
    print(f"{time.monotonic() - start:.2f}")
    assert client.count("c").count == client.api.count_points("c")["result"]["count"] == 2
"""


def run(*command):
    return subprocess.run(command, stdout=subprocess.PIPE, text=True, check=True).stdout


def main():
    assert os.geteuid() != 0 and not any(map(shutil.which, ["cc", "make", "curl"]))
    [wheel] = pathlib.Path().glob("*manylinux*.whl")
    [tarball] = pathlib.Path().glob("*.tar.gz")
    print(f"{wheel}: {wheel.stat().st_size / 1e6:.1f} MB", flush=True)
    assert wheel.stat().st_size <= WHEEL_BYTES_MAX

    run(sys.executable, "-m", "venv", "venv")
    start = time.monotonic()
    run("venv/bin/pip", "install", f"./{wheel}")
    open_s = run("venv/bin/python", "-W", "error", "-c", FIRST_RESULT).strip()
    print(f"From `pip install` to the first result: {time.monotonic() - start:.0f} s")
    print(f"vectron.open on an existing directory: {open_s} s", flush=True)

    [site] = pathlib.Path("venv/lib").glob("python*/site-packages")
    assert not (site / "vectron_tools").exists()
    [notices] = site.glob("vectron-*.dist-info/licenses/third-party/doc")
    assert all(any(notices.glob(f"{name}*/copyright")) for name in ("libssl", "librocksdb"))

    run("venv/bin/vectron", "export", "c", "dump", "--data-dir", "first", "--format", "jsonl")
    run("venv/bin/vectron", "import", "c", "dump", "--data-dir", "second")
    run("tar", "xf", tarball)
    [unpacked] = pathlib.Path().glob("vectron-*/bin/vectron")
    assert run(unpacked, "version") == run("venv/bin/vectron", "version")
    print("The vectron command and the tarball work.", flush=True)

    [client_wheel] = pathlib.Path().glob("*-any.whl")
    run("venv/bin/pip", "install", "--no-deps", "--target", "client", f"./{client_wheel}")
    assert not pathlib.Path("client/vectron/bin").exists()
    run(
        "env", "PYTHONPATH=client", "venv/bin/python", "-c", "import vectron; vectron.connect().api"
    )

    run("venv/bin/pip", "install", f"./{wheel}[embed]")
    readme = pathlib.Path("README.md").read_text()
    code, expected = re.search(r"```python\n(.*?)```\s*```output\n(.*?)```", readme, re.S).groups()
    output = run("venv/bin/python", "-c", code)
    print(f"The README's example printed:\n{output}", end="")
    assert set(expected.splitlines()) - {"..."} <= set(output.splitlines())


if __name__ == "__main__":
    main()
