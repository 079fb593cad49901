"""scripts/check-style detects each kind of violation."""

import pathlib
import subprocess
import sys

SCRIPT = pathlib.Path(__file__).resolve().parents[2] / "scripts" / "check-style"


def run(root):
    return subprocess.run(
        [sys.executable, str(SCRIPT), str(root)],
        stdout=subprocess.PIPE,
        text=True,
        check=False,
        timeout=60,
    )


def write(root, name, text):
    path = root / "src" / name
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text)


def test_allowed_includes_pass(tmp_path):
    write(tmp_path, "gateway/a.cc", '#include "base/error.h"\n#include "cluster/worker_api.h"\n')
    write(tmp_path, "shard/store/b.h", '#pragma once\n#include "consensus/state_machine.h"\n')
    result = run(tmp_path)
    assert result.returncode == 0, result.stdout


def test_forbidden_include_is_reported_with_its_location(tmp_path):
    write(tmp_path, "gateway/a.cc", '#include "consensus/host.h"\n')
    result = run(tmp_path)
    assert result.returncode == 1
    assert "src/gateway/a.cc:1: src/gateway must not include consensus/host.h" in result.stdout


def test_includes_between_server_roles_are_reported(tmp_path):
    """Each server role has its own directory, which must not include another role's headers."""
    roles = ["placement", "worker", "gateway"]
    for role in roles:
        for other in roles:
            if role != other:
                write(tmp_path, f"{role}/uses_{other}.cc", f'#include "{other}/x.h"\n')
    assert run(tmp_path).stdout.count("must not include") == 6


def test_coroutines_must_not_hold_what_belongs_to_a_thread(tmp_path):
    body = "() {\n  if (x) {\n  }\n  const BudgetScope scope(budget);\n}\n"
    write(tmp_path, "gateway/a.cc", f"Task<int> F();\nTask<> G{body}Status H{body}")
    assert run(tmp_path).stdout.splitlines() == [
        "src/gateway/a.cc:5: BudgetScope belongs in a function that is not a coroutine",
        "check-style: 1 finding",
    ]


def test_coroutines_need_their_compiler_flags(tmp_path):
    write(tmp_path, "worker/a.cc", "co_return 1;\n")
    assert "must depend on vectron_coroutines" in run(tmp_path).stdout
    write(tmp_path, "worker/CMakeLists.txt", "PRIVATE_DEPS vectron_coroutines")
    assert run(tmp_path).returncode == 0


def test_only_the_command_line_and_tests_may_obtain_the_system_runtime(tmp_path):
    for name in ["cli/a.cc", "worker/b_test.cc", "worker/testing/c.cc", "worker/d.cc"]:
        write(tmp_path, name, "auto now = SystemRuntime().Now();\n")
    output = run(tmp_path).stdout
    assert "src/worker/d.cc:1" in output
    assert "check-style: 1 finding\n" in output


def test_threads_and_sleeps_that_bypass_the_runtime_are_reported(tmp_path):
    banned = ['Thread t("t", p, f);', 'make_unique<Thread>("t", p, f);', "usleep(1);"]
    allowed = ['Thread t = runtime->StartThread("t", p, f);', "runtime->SleepFor(delay);"]
    write(tmp_path, "worker/a.cc", "\n".join(banned))
    write(tmp_path, "worker/b.cc", "\n".join(allowed))
    output = run(tmp_path).stdout
    assert output.count("src/worker/a.cc") == len(banned)
    assert "src/worker/b.cc" not in output


def test_std_clocks_std_threads_and_missing_pragma_once_are_reported(tmp_path):
    write(tmp_path, "index/a.cc", "auto t = std::chrono::steady_clock::now();\n")
    write(tmp_path, "worker/b.cc", "std::thread t;\n")
    write(tmp_path, "net/d.h", "int x;\n")
    output = run(tmp_path).stdout
    for expected in ["src/index/a.cc:1", "src/worker/b.cc:1", "src/net/d.h: no #pragma once"]:
        assert expected in output


def test_the_folders_of_a_shard_and_the_kinds_of_index_are_layers(tmp_path):
    write(tmp_path, "shard/store/a.cc", '#include "shard/apply/command.h"\n')
    write(tmp_path, "shard/read/b.cc", '#include "shard/shard.h"\n#include "shard/store/a.h"\n')
    write(tmp_path, "shard/other/c.cc", "")
    write(tmp_path, "index/ivf/d.cc", '#include "index/hnsw/hnsw.h"\n#include "index/ivf/e.h"\n')
    assert run(tmp_path).stdout.splitlines()[:-1] == [
        "src/index/ivf/d.cc:1: index/ivf must not include index/hnsw/hnsw.h",
        "src/shard/other/c.cc: other is not listed in LAYERS",
        "src/shard/read/b.cc:1: shard/read must not include shard/shard.h",
        "src/shard/store/a.cc:1: shard/store must not include shard/apply/command.h",
    ]
