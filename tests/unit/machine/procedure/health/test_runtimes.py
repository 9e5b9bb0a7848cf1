"""Virtual environments and native modules at the next start; ``runtimes.sh`` reads real files under each shell."""

import subprocess
from pathlib import Path

import pytest

from nanny_ops.machine.procedure import shell
from nanny_ops.machine.procedure.health.kinds import next_start
from nanny_ops.machine.procedure.health.sample import Sample
from nanny_ops.machine.procedure.health.sample_context import SampleContext
from nanny_ops.machine.procedure.health.sample_history import Course
from nanny_ops.patch_scripts.assembled import compact
from tests.support.processes import TIME_LIMIT
from tests.support.shells import SHELLS, path_for

pytestmark = [pytest.mark.process, pytest.mark.parametrize("its_shell", SHELLS, ids=lambda words: words[0])]


def write(path: Path, *words: str) -> Path:
    """Write an executable file whose words end with NUL, as the names in a compiled module do."""
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text("".join(f"{word}\0" for word in ("\x7fELF", *words)))
    path.chmod(0o755)
    return path


def link(path: Path, target: Path) -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    path.unlink(missing_ok=True)
    path.symlink_to(target)


def read(its_shell: list[str], program: Path, folder: Path, libraries: str = "libz.so.1", used: str = "") -> Sample:
    """Return the rows about a service whose processes have ``used``; only a folder "shared" is not root's."""
    text = (shell.FOLDER / "runtimes.sh").read_text().partition("# The daily check")[0]
    start = """tell() { printf 'check\\t%s\\t%s\\t%s\\n' "$@"; }; is_of_root() { [ "${1##*/}" != shared ]; }\n"""
    start += "until=9999999999 used=$4 libraries=$3\n"
    script = compact(f'{start}{text}\ntest_runtime app.service "$1" - "$2"')
    argv = [*its_shell, "-c", script, "test", str(program), str(folder), libraries, used]
    done = subprocess.run(argv, env={"PATH": path_for(its_shell)}, capture_output=True, timeout=TIME_LIMIT, check=True)
    return Sample(profile_rows=[], rows=["signs", *done.stdout.decode().splitlines()])


def problems(before: Sample, now: Sample) -> list[str]:
    return [finding.line for finding in next_start.KIND.find(SampleContext(Course(before), now))]


def environment(folder: Path) -> Path:
    """Make an environment of Python 3.11 with one package, and return a program in it."""
    link(folder / "usr/python3", write(folder / "usr/python3.11"))
    link(folder / "venv/bin/python", folder / "usr/python3")
    (folder / "venv/pyvenv.cfg").write_text(f"home = {folder}/usr\nversion_info = 3.11.2\n")
    write(folder / "venv/lib/python3.11/site-packages/shop/_fast.cpython-311-x86_64-linux-gnu.so", "libz.so.1")
    program = folder / "bin/shop"
    write(program).write_text(f"#!{folder}/venv/bin/python\n")
    return program


def test_environment_counts_when_its_python_changes_until_its_modules_follow(
    tmp_path: Path, its_shell: list[str]
) -> None:
    program = environment(tmp_path)
    before = read(its_shell, program, tmp_path)
    assert problems(before, before) == []
    link(tmp_path / "usr/python3", write(tmp_path / "usr/python3.13"))
    write(tmp_path / "venv/lib/python3.13/site-packages/pip/__init__.py")
    broken = read(its_shell, program, tmp_path)
    (problem,) = problems(before, broken)
    assert "for python3.11, but its interpreter is python3.13" in problem
    assert problems(broken, broken) == []
    write(tmp_path / "venv/lib/python3.13/site-packages/shop/_fast.cpython-313-x86_64-linux-gnu.so")
    assert problems(before, read(its_shell, program, tmp_path)) == []


def test_environment_behind_a_start_script_counts_when_its_python_is_gone(tmp_path: Path, its_shell: list[str]) -> None:
    environment(tmp_path)
    script = write(tmp_path / "start.sh")
    script.write_text("#!/bin/sh\n. venv/bin/activate\nexec python -m shop\n")
    before = read(its_shell, script, tmp_path)
    (tmp_path / "usr/python3.11").unlink()
    (problem,) = problems(before, read(its_shell, script, tmp_path))
    assert f"{tmp_path}/venv is missing" in problem


def test_module_counts_when_a_library_that_it_names_is_gone(tmp_path: Path, its_shell: list[str]) -> None:
    program = environment(tmp_path)
    write(tmp_path / "venv/lib/python3.11/site-packages/optional.so", "libtbb.so.12")
    before = read(its_shell, program, tmp_path)
    (problem,) = problems(before, read(its_shell, program, tmp_path, libraries="libz.so.2"))
    assert "libz.so.1 is missing" in problem


ADDONS = {
    "names its ABI": ({"sqlite/a.node": "node_register_module_v108"}, 1),
    "only uses V8": ({"sqlite/a.node": "_ZN2v87Isolate10GetCurrentEv"}, 1),
    "uses Node-API": ({"sqlite/a.node": "napi_create_object"}, 0),
    "has one for each ABI": ({"sqlite/node.abi108.node": "_ZN2v8", "sqlite/node.abi127.node": "_ZN2v8"}, 0),
    "never fitted": ({"sqlite/a.node": "node_register_module_v93"}, 0),
    "is optional": ({"cpu-features/a.node": "node_register_module_v108"}, 0),
}


@pytest.mark.parametrize("case", ADDONS)
def test_module_of_node_counts_if_it_is_bound_to_the_old_abi(tmp_path: Path, its_shell: list[str], case: str) -> None:
    files, count = ADDONS[case]
    for name, symbol in files.items():
        write(tmp_path / "app/node_modules" / name, symbol)
    node = write(tmp_path / "bin/node")
    node.write_text("#!/bin/sh\necho 108\n")
    before = read(its_shell, node, tmp_path / "app")
    node.write_text("#!/bin/sh\necho 127\n")
    assert len(problems(before, read(its_shell, node, tmp_path / "app"))) == count


@pytest.mark.parametrize(("is_loaded", "count"), [(True, 1), (False, 0)])
def test_module_of_a_running_service_counts_only_if_it_was_loaded(
    tmp_path: Path, its_shell: list[str], is_loaded: bool, count: int
) -> None:
    module = write(tmp_path / "app/node_modules/sqlite/a.node", "node_register_module_v108")
    used = "app.service mapped -" + (f"\napp.service module {module}" if is_loaded else "")
    node = write(tmp_path / "bin/node")
    node.write_text("#!/bin/sh\necho 108\n")
    before = read(its_shell, node, tmp_path / "app", used=used)
    node.write_text("#!/bin/sh\necho 127\n")
    assert len(problems(before, read(its_shell, node, tmp_path / "app", used=used))) == count


def test_node_below_a_folder_of_another_user_is_not_run(tmp_path: Path, its_shell: list[str]) -> None:
    write(tmp_path / "app/node_modules/sqlite/a.node", "node_register_module_v108")
    node = write(tmp_path / "shared/bin/node")
    node.write_text(f"#!/bin/sh\n: >{tmp_path}/ran\n")
    read(its_shell, node, tmp_path / "app")
    assert not (tmp_path / "ran").exists()


def test_leftover_environment_in_a_start_script_does_not_count(tmp_path: Path, its_shell: list[str]) -> None:
    environment(tmp_path / "old")
    environment(tmp_path / "new")
    script = write(tmp_path / "start.sh")
    script.write_text("#!/bin/sh\nnew/venv/bin/python -m shop || old/venv/bin/python -m shop\n")
    used = f"app.service path {tmp_path}/new/venv/bin/python"
    before = read(its_shell, script, tmp_path, used=used)
    (tmp_path / "old/usr/python3.11").unlink()
    assert problems(before, read(its_shell, script, tmp_path, used=used)) == []
