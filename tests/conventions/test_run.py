"""``./run`` says what it can do, and says no with exit code 2; CI calls it, and its smaller lock is enough."""

import fcntl
import importlib.metadata
import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest
from packaging.utils import canonicalize_name

from tests.support import durations, event_source, shells
from tests.support.processes import TIME_LIMIT
from tests.support.programs import need_program
from tests.support.tiers import REAL
from tests.support.tree import ROOT

#: In the order of their output; the linters run beside the quick tests.
STAGES = ["setup", "test", "lint", "test rest", "coverage-of-spec"]
FORKING_TEST = """
import multiprocessing, time
def compute():
    while time.process_time() < 0.6:
        pass
def test_fork():
    process = multiprocessing.get_context("forkserver").Process(target=compute)
    process.start()
    process.join()
"""
#: The programs that each Debian has, and the packages of those that have another name.
ESSENTIAL = {"apt-config", "apt-get", "awk", "bash", "dash", "dpkg", "dpkg-deb", "dpkg-query", "grep", "mawk", "setsid"}
PACKAGE_OF = {
    "busybox": "busybox-static",
    "ip": "iproute2",
    "ssh": "openssh-client",
    "ssh-keygen": "openssh-client",
    "systemd-analyze": "systemd",
    "xz": "xz-utils",
}
IMPORT = re.compile(r"^(?:from|import) (\w[\w.]*)(?: import (\([^)]*\)|.*))?", re.MULTILINE)


def _run(*words: str, cwd: Path = ROOT) -> "subprocess.CompletedProcess[str]":
    return subprocess.run(
        [ROOT / "run", *words], cwd=cwd, capture_output=True, text=True, timeout=TIME_LIMIT, check=False
    )


def test_run_without_arguments_lists_its_commands(tmp_path: Path) -> None:
    done = _run(cwd=tmp_path)
    assert done.returncode == 0
    for command in (
        "setup",
        "demo",
        "test",
        "lint",
        "bench",
        "package",
        "wheelhouse",
        "molecule",
        "coverage [",
        "coverage-of-spec",
        "lock",
    ):
        assert f"  {command}" in done.stdout


@pytest.mark.parametrize("words", [("paint",), ("molecule", "nowhere")])
def test_run_script_exits_2_on_an_unknown_command_or_scenario(words: tuple[str, ...]) -> None:
    done = _run(*words)
    assert done.returncode == 2
    assert "./run" in done.stderr


def _ci(tmp_path: Path, failing: str, work: str = "") -> tuple["subprocess.CompletedProcess[str]", list[str]]:
    """Run ``.ci/run`` beside a ``./run`` that only notes its calls, and return those, without the one of images."""
    shutil.copytree(ROOT / ".ci", tmp_path / ".ci")
    (tmp_path / "run").write_text(f'#!/bin/sh\necho "$*" >>calls\n{work}\n[ "$*" != "{failing}" ]\n')
    (tmp_path / "run").chmod(0o755)
    done = subprocess.run(["sh", tmp_path / ".ci/run"], capture_output=True, text=True, timeout=TIME_LIMIT, check=False)
    return done, [call for call in (tmp_path / "calls").read_text().splitlines() if call != "images"]


@pytest.mark.parametrize("failing", ["nothing", *STAGES[1:]])
def test_ci_runs_and_times_every_stage_and_fails_if_one_does(tmp_path: Path, failing: str) -> None:
    done, calls = _ci(tmp_path, failing)
    assert [calls[0], *sorted(calls[1:3], reverse=True), *calls[3:]] == STAGES
    assert done.returncode == (0 if failing == "nothing" else 1)
    assert sorted(re.findall(r"(?m) min  (.*)$", done.stdout)) == sorted([*STAGES, "in all"])
    assert re.findall(r"(?m)^== ./run (.*)$", done.stdout) == STAGES


def test_ci_ends_with_the_tests_that_have_failed(tmp_path: Path) -> None:
    (tmp_path / "test_sum.py").write_text("def test_right():\n    pass\ndef test_wrong():\n    assert 1 + 1 == 3\n")
    plugins = "-p tests.support.stopwatch -p tests.support.failure_list"
    tests = f"PYTHONPATH='{ROOT}' PYTEST_DISABLE_PLUGIN_AUTOLOAD=1 '{sys.executable}' -m pytest {plugins}"
    done, _calls = _ci(tmp_path, "test", f'[ "$*" != test ] || {tests} --measure=.cache/durations test_sum.py')
    assert done.stdout.endswith("test_sum.py::test_wrong\n    E       assert (1 + 1) == 3\nFailed: 'test'\n")


@pytest.mark.process
def test_the_stopwatch_counts_a_program_that_the_fork_server_has_started(tmp_path: Path) -> None:
    (tmp_path / "test_fork.py").write_text(FORKING_TEST)
    argv = [sys.executable, "-m", "pytest", "-p", "tests.support.stopwatch", "--measure=times", "test_fork.py"]
    variables = {"PYTHONPATH": str(ROOT), "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
    subprocess.run(argv, cwd=tmp_path, env=variables, capture_output=True, timeout=TIME_LIMIT, check=True)
    assert durations.read_measured(tmp_path / "times").files["test_fork.py"].cpu >= 0.5


def test_ci_ends_if_it_cannot_be_set_up(tmp_path: Path) -> None:
    done, calls = _ci(tmp_path, "setup")
    assert (done.returncode, calls) == (1, ["setup"])


def _locked(name: str) -> set[str]:
    return set(re.findall(r"(?m)^[a-z][\w.-]*==\S+", (ROOT / "requirements" / f"{name}.txt").read_text()))


def test_the_quick_lock_has_the_versions_of_development() -> None:
    assert _locked("demo") < _locked("quick") < _locked("dev")


def _libraries_of(files: set[Path]) -> dict[str, Path]:
    """Return what files import as they load, also through other files of tests and tools, and one file that does."""
    found, waiting = {}, list(files)
    while waiting:
        file = waiting.pop()
        for module, names in IMPORT.findall(file.read_text()):
            found[module.partition(".")[0]] = file
            place = ROOT / module.replace(".", "/")
            for path in (place, *(place / name for name in re.findall(r"\w+", names))):
                source = path.with_suffix(".py")
                if not module.startswith("nanny_ops") and source not in files and source.exists():
                    files.add(source)
                    waiting.append(source)
    return found


def test_the_quick_lock_has_every_library_that_the_quick_tests_import() -> None:
    """CI has all libraries, so it would not notice that a new user lacks one."""
    files = {file for folder in durations.UNITS for file in (ROOT / folder).rglob("*.py")}
    files |= {ROOT / "tests/conftest.py", ROOT / "tests/e2e/conftest.py", event_source.SOURCE}
    files |= {ROOT / durations.file_of(test) for test in REAL}
    locked = {canonicalize_name(line.partition("==")[0]) for line in _locked("quick")}
    owners = importlib.metadata.packages_distributions()
    libraries = _libraries_of(files)
    assert "hypothesis" in libraries
    for name, file in libraries.items():
        if name in owners and not (ROOT / name).exists() and name != "ansible_collections":
            assert not locked.isdisjoint(map(canonicalize_name, owners[name])), f"{file} imports {name}"


def _packages(name: str) -> set[str]:
    return set(re.findall(r"(?m)^[a-z]\S+", (ROOT / "requirements" / f"{name}.txt").read_text()))


def test_the_quick_packages_have_every_program_that_unit_tests_need() -> None:
    """CI has all programs, so it would not notice that a new machine skips tests."""
    sources = "".join(file.read_text() for folder in durations.UNITS for file in (ROOT / folder).rglob("*.py"))
    needed = {*re.findall(r'need_program\("([\w-]+)"\)', sources), *shells.AWK_OF, *shells.AWK_OF.values()}
    assert {PACKAGE_OF.get(program, program) for program in needed - ESSENTIAL} <= _packages("debian-quick")
    assert _packages("debian-quick") <= _packages("debian")


@pytest.mark.process
@pytest.mark.parametrize("lock", ["dpkg/lock-frontend", "apt/lists/lock"])
def test_setup_waits_while_another_program_holds_a_lock_of_apt_and_says_so(tmp_path: Path, lock: str) -> None:
    """The real apt works on a root of its own. Its database has the package already, so it has nothing to do."""
    need_program("apt-get")
    for folder in ("requirements", "bin", "dpkg", "apt/lists/partial", "apt/archives/partial", "etc/apt/apt.conf.d"):
        (tmp_path / folder).mkdir(parents=True)
    shutil.copy(ROOT / "run", tmp_path)
    (tmp_path / "dpkg/status").write_text(
        "Package: nanny-absent\nStatus: install ok installed\nVersion: 1\nArchitecture: all\n"
    )
    (tmp_path / ".venv/bin").mkdir(parents=True)
    (tmp_path / ".venv/bin/pip").write_text(f"#!{tmp_path}/.venv/bin/python\n")
    (tmp_path / ".venv/bin/python").symlink_to(shutil.which("true"))
    for name in ("pyproject.toml", "requirements/dev.txt"):
        (tmp_path / name).touch()
    (tmp_path / "requirements/debian.txt").write_text("nanny-absent\n")
    (tmp_path / "bin/id").write_text("#!/bin/sh\necho 0\n")
    (tmp_path / "bin/id").chmod(0o755)
    (tmp_path / "apt.conf").write_text(
        f'Dir "{tmp_path}"; Dir::State "apt"; Dir::Cache "apt"; Dir::State::status "{tmp_path}/dpkg/status";'
    )
    variables = {"PATH": f"{tmp_path}/bin:/usr/bin:/bin", "APT_CONFIG": str(tmp_path / "apt.conf")}
    with (tmp_path / lock).open("w") as held:
        fcntl.lockf(held, fcntl.LOCK_EX)
        with subprocess.Popen([tmp_path / "run", "setup"], env=variables, stderr=subprocess.PIPE, text=True) as setup:
            said = next((line for line in setup.stderr if line.startswith("Waiting")), "")
            fcntl.lockf(held, fcntl.LOCK_UN)
            later = setup.communicate(timeout=TIME_LIMIT)[1]
    assert f"{lock}. It is held by process {os.getpid()}" in said
    assert setup.returncode == 0, later
    assert "locked in requirements/dev.txt" in later
