"""Counts what the threads of a running process do, with Valgrind's callgrind tool."""

import collections
import pathlib
import re
import subprocess

ALLOCATORS = {"malloc", "calloc", "realloc", "aligned_alloc", "memalign", "posix_memalign"}
# These enter the kernel only under Valgrind.
VIRTUAL_SYSTEM_CALL = re.compile("clock_gettime|gettimeofday|getcpu|^time$")


class Callgrind:
    """One process under callgrind. Its profiles are written to `directory`."""

    def __init__(self, directory):
        self.directory = directory
        self.pid = None
        self.dump_count = 0

    @property
    def launcher(self):
        """The prefix of the process's command. Nothing is counted until start()."""
        return [
            "valgrind",
            "--tool=callgrind",
            "--quiet",
            "--fair-sched=yes",
            "--instr-atstart=no",
            "--collect-systime=yes",
            "--separate-threads=yes",
            "--compress-strings=no",
            f"--callgrind-out-file={self.directory}/callgrind.out",
            f"--vgdb-prefix={self.directory}/vgdb",
        ]

    def start(self, pid):
        self.pid = pid
        self._send("instrumentation", "on")

    def take(self, threads):
        """Returns what parse() counts since the last call.

        Counts only the threads whose names start with an element of the tuple `threads`.
        """
        self._send("dump")
        self.dump_count += 1
        counts = collections.Counter()
        scheduler = self._send("v.info", "scheduler")
        for number, task in re.findall(r"Thread (\d+): .*\(lwpid (\d+)\)", scheduler):
            profile = self.directory / f"callgrind.out.{self.dump_count}-{int(number):02}"
            name = pathlib.Path(f"/proc/{self.pid}/task/{task}/comm")
            if profile.exists() and name.read_text().startswith(threads):
                counts.update(parse(profile.read_text(errors="replace")))
        return counts

    def _send(self, *command):
        # With 0, vgdb waits until the process runs instead of interrupting it, which needs ptrace.
        options = [f"--pid={self.pid}", f"--vgdb-prefix={self.directory}/vgdb", "--max-invoke-ms=0"]
        return subprocess.check_output(
            ["vgdb", *options, *command], stderr=subprocess.STDOUT, text=True, timeout=300
        )


def parse(profile):
    """Returns a Counter of the instructions, allocations and system calls in a profile."""
    counts = collections.Counter()
    lines = iter(profile.splitlines())
    for line in lines:
        key, _, value = line.partition("=")
        if key == "fn":
            function = re.split("[@']", value)[0]
        elif key == "cfn":
            callee = re.split("[@']", value)[0]
        elif key == "calls":
            next(lines)  # the callee's costs, which are also listed under its own name
            if callee in ALLOCATORS and function not in ALLOCATORS:
                counts["allocations"] += int(value.split()[0])
        elif re.match(r"[-+*\d]", line):
            _, instructions, system_calls, *_ = *line.split(), 0, 0
            counts["instructions"] += int(instructions)
            if not VIRTUAL_SYSTEM_CALL.search(function):
                counts["system_calls"] += int(system_calls)
    return counts
