"""`make check-release` repeats only the steps that have not passed on the present sources."""

import subprocess

import pytest

from vectron_tools import ROOT, check_release

# Each target logs that it ran, and fails if there is a file with its name and the suffix ".broken".
MAKEFILE = """
%: FORCE
\t@echo $@ >> ../ran
\t@test ! -e ../$@.broken
Makefile FORCE: ;
"""


@pytest.fixture
def check(tmp_path):
    """check(*steps) returns (the exit status, the targets that ran, the table by step)."""
    root, ran = tmp_path / "checkout", tmp_path / "ran"
    subprocess.run(["git", "init", "--quiet", root], check=True)
    (root / "Makefile").write_text(MAKEFILE)

    def run(*steps):
        ran.write_text("")
        command = [ROOT / "scripts/run-tool", "check_release", "--root", root]
        process = subprocess.run(
            [*command, "--out", tmp_path / "out", *steps], capture_output=True, text=True
        )
        rows = process.stdout.splitlines()[-len(check_release.STEPS) :]
        return process.returncode, ran.read_text().split(), dict(r.split(maxsplit=1) for r in rows)

    return run


def test_continues_after_a_failure_and_then_repeats_only_that_step(check, tmp_path):
    (tmp_path / "asan.broken").touch()
    status, ran, table = check()
    assert status == 1 and ran[0] == "lint" and ran[-1] == "simulate"
    assert table["asan"].startswith("FAILED") and table["asan"].endswith("asan.log")
    assert table["tsan"].startswith("passed")

    (tmp_path / "asan.broken").unlink()
    assert check()[:2] == (0, ["asan"])
    assert check()[:2] == (0, [])


def test_a_result_counts_only_for_the_sources_that_it_checked(check, tmp_path):
    assert check("lint", "tsan", "wheel")[0] == 0
    (tmp_path / "checkout" / "README.md").write_text("New figures")
    assert check("lint", "tsan", "wheel")[:2] == (0, ["wheel", "test-wheel"])

    assert check("s3")[:2] == (0, ["test-s3"])
    (tmp_path / "checkout" / "test_s3.py").write_text("assert True")
    assert check("s3", "tsan")[:2] == (0, ["test-s3"])

    assert check("planted-bugs", "simulate-1")[0] == 0
    (tmp_path / "checkout/tests/simulation").mkdir(parents=True)
    (tmp_path / "checkout/tests/simulation/faults.py").write_text("pass")
    assert check("s3", "planted-bugs", "simulate-1")[:2] == (0, ["planted-bugs", "simulate"])

    (tmp_path / "checkout" / "shard_test.cc").write_text("TEST(Shard, Opens) {}")
    assert check("s3", "tsan", "simulate-1")[:2] == (0, ["tsan"])

    assert check("fuzz", "chaos")[0] == 0
    (tmp_path / "checkout/fuzz").mkdir()
    (tmp_path / "checkout/fuzz/CMakeLists.txt").write_text("return()")
    assert check("s3", "fuzz", "chaos", "simulate-1")[:2] == (0, ["fuzz"])

    (tmp_path / "checkout/tests/cluster").mkdir()
    (tmp_path / "checkout/tests/cluster/chaos.py").write_text("pass")
    assert check("s3", "fuzz", "chaos", "simulate-1")[:2] == (0, ["chaos"])

    assert check("disk-faults")[0] == 0
    (tmp_path / "checkout/tests/cluster/test_disk_faults.py").write_text("pass")
    (tmp_path / "checkout/tests/costs").mkdir()
    (tmp_path / "checkout/tests/costs/budgets.toml").write_text("[search]")
    assert check("s3", "fuzz", "chaos", "disk-faults")[:2] == (0, ["test-disk-faults"])

    (tmp_path / "checkout" / "main.cc").write_text("int main() {}")
    status, ran, table = check("lint")
    assert (status, ran) == (0, ["lint"])
    assert table["tsan"].startswith("passed on other sources") and table["asan"] == "not run"


def test_every_step_is_a_make_target():
    help_text = subprocess.check_output(["make", "help"], cwd=ROOT, text=True)
    targets = {line.split()[1] for line in help_text.splitlines()}
    used = {word for words in check_release.STEPS.values() for word in words if "=" not in word}
    assert used <= targets
