"""With the extra ``cli`` alone everything is listed, and what needs another extra says which."""

import os
import re
import subprocess
import sys
from importlib import metadata

import pytest

from nanny_ops.cli.missing_extra import advice
from nanny_ops.cli.operator import NOUNS

#: Hides what is not installed with an extra, and runs a program's function as its script does.
PROGRAM = """
import importlib, sys
class Hidden:
    def find_spec(self, name, path=None, target=None):
        if name.partition(".")[0] in HIDDEN:
            raise ModuleNotFoundError(f"No module named {name!r}", name=name)
HIDDEN = set(sys.argv.pop(1).split(","))
sys.meta_path.insert(0, Hidden())
from nanny_ops.cli import launch
getattr(launch, sys.argv.pop(1))()
"""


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
    by_module = metadata.packages_distributions()
    return ",".join(
        module
        for module, owners in by_module.items()
        if not {owner.lower().replace("_", "-") for owner in owners} & kept and not module.startswith("_")
    )


CLI = hidden("cryptography", "httpx", "msgspec", "pyyaml", "rich", "typer")


def run(without: str, program: str, *arguments: str) -> "subprocess.CompletedProcess[str]":
    env = {key: value for key, value in os.environ.items() if not key.startswith("NANNY_")} | {"HOME": "/nonexistent"}
    argv = [sys.executable, "-c", PROGRAM, without, program, *arguments]
    return subprocess.run(argv, capture_output=True, text=True, timeout=60, env=env, check=False)


def test_the_help_lists_all_commands() -> None:
    done = run(CLI, "operator", "--help")
    assert done.returncode == 0, done.stderr
    rows = re.findall(r"^(?:\w+:)? +([a-z][a-z-]*(?:, [a-z-]+)*)(?:  |$)", done.stdout, re.MULTILINE)
    assert ", ".join(rows).split(", ") == list(NOUNS)
    assert len(done.stdout.splitlines()) <= 40, "it fits a screen"


@pytest.mark.parametrize("noun", NOUNS)
def test_a_command_works_or_names_its_extra(noun: str) -> None:
    done = run(CLI, "operator", noun, "--help")
    if noun in {"serve", "db"}:
        assert done.returncode == 2
        assert "pip install 'nanny-ops[control]'" in done.stderr
        assert "Traceback" not in done.stderr
    else:
        assert done.returncode == 0, done.stderr


def test_a_call_that_needs_another_extra_names_it() -> None:
    done = run(CLI, "operator", "user", "list", "--local")
    assert (done.returncode, done.stderr.count("\n")) == (2, 1)
    assert "pip install 'nanny-ops[control]'" in done.stderr


def test_a_missing_module_of_our_own_is_a_fault() -> None:
    with pytest.raises(ModuleNotFoundError):
        advice(ModuleNotFoundError("gone", name="nanny_ops.gone"), "cli")
