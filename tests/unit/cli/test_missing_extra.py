"""With the extra ``cli`` alone everything is listed, and what needs another extra says which."""

import json
import os
import re
import subprocess
import sys
from importlib import metadata

import pytest

from nanny_ops.cli.missing_extra import advice
from nanny_ops.cli.operator.main import NOUNS

pytestmark = pytest.mark.process
#: Hides what is not installed with an extra, and imports what the program's script does.
HIDE = """
import importlib, sys
class Hidden:
    def find_spec(self, name, path=None, target=None):
        if name.partition(".")[0] in HIDDEN:
            raise ModuleNotFoundError(f"No module named {name!r}", name=name)
HIDDEN = set(sys.argv.pop(1).split(","))
sys.meta_path.insert(0, Hidden())
from nanny_ops.cli import launch
"""
#: Calls the help of each noun in a process of its own, forked after the imports that nearly all of them share.
EACH_NOUN = """
import contextlib, io, json, os
import nanny_ops.cli.operator.main, nanny_ops.client
for noun in sys.argv[1:]:
    if os.fork() == 0:
        sys.argv[1:] = [noun, "--help"]
        with contextlib.redirect_stdout(io.StringIO()), contextlib.redirect_stderr(io.StringIO()) as errors:
            try:
                launch.operator()
            except SystemExit as end:
                code = end.code or 0
        print(json.dumps([noun, code, errors.getvalue()]), flush=True)
        os._exit(0)
    os.wait()
"""
BY_MODULE = metadata.packages_distributions()


def installed(*names: str) -> set[str]:
    """Return these distributions and all that they require."""
    found, left = set[str](), list(names)
    while left:
        name = re.split(r"[^\w.-]", left.pop(), maxsplit=1)[0].lower().replace("_", "-")
        if name in found:
            continue
        found.add(name)
        try:
            wanted = metadata.requires(name) or []
        except metadata.PackageNotFoundError:  # for another system or Python
            continue
        left += [one for one in wanted if "extra ==" not in one]
    return found


def hidden(*names: str) -> str:
    """Return the import names of all that would not be there if only these distributions were installed."""
    kept = installed(*names) | {"nanny-ops", "pip", "setuptools"}
    return ",".join(
        module
        for module, owners in BY_MODULE.items()
        if not {owner.lower().replace("_", "-") for owner in owners} & kept and not module.startswith("_")
    )


CLI = hidden("cryptography", "httpx", "msgspec", "pyyaml", "rich", "typer")


def run(without: str, program: str, *arguments: str) -> "subprocess.CompletedProcess[str]":
    return run_code(without, f"launch.{program}()", *arguments)


def run_code(without: str, code: str, *arguments: str) -> "subprocess.CompletedProcess[str]":
    env = {key: value for key, value in os.environ.items() if not key.startswith("NANNY_")} | {"HOME": "/nonexistent"}
    argv = [sys.executable, "-c", HIDE + code, without, *arguments]
    return subprocess.run(argv, capture_output=True, text=True, env=env, check=False)


def test_the_whole_help_lists_all_commands() -> None:
    done = run(CLI, "operator", "--help-all")
    assert done.returncode == 0, done.stderr
    rows = re.findall(r"^(?:\w+:)? +([a-z][a-z-]*(?:, [a-z-]+)*)(?:  |$)", done.stdout, re.MULTILINE)
    assert ", ".join(rows).split(", ") == list(NOUNS)


def test_a_command_works_or_names_its_extra() -> None:
    done = run_code(CLI, EACH_NOUN, *NOUNS)
    ends = {noun: (code, errors) for noun, code, errors in map(json.loads, done.stdout.splitlines())}
    assert list(ends) == list(NOUNS), done.stderr
    for code, errors in (ends.pop("serve"), ends.pop("db")):
        assert code == 2
        assert "pip install 'nanny-ops[control]'" in errors
        assert "Traceback" not in errors
    assert {noun: errors for noun, (code, errors) in ends.items() if code} == {}


def test_a_call_that_needs_another_extra_names_it() -> None:
    done = run(CLI, "operator", "user", "list", "--local")
    assert (done.returncode, done.stderr.count("\n")) == (2, 1)
    assert "pip install 'nanny-ops[control]'" in done.stderr


def test_a_missing_module_of_our_own_is_a_fault() -> None:
    with pytest.raises(ModuleNotFoundError):
        advice(ModuleNotFoundError("gone", name="nanny_ops.gone"), "cli")
