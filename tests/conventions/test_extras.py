"""What is installed with an extra is enough for the process it is for: no import comes from another's extra."""

import ast
import re
import subprocess
import sys
import tomllib
from collections.abc import Iterator

import pytest

from tests.support.processes import TIME_LIMIT
from tests.support.tree import PACKAGE, ROOT, Module, module_at

#: Import name of a distribution, where they differ.
IMPORTED_AS = {
    "argon2-cffi": "argon2",
    "prometheus-client": "prometheus_client",
    "pyjwt": "jwt",
    "python-multipart": "python_multipart",
    "annotated-types": "annotated_types",
    "markdown-it-py": "markdown_it",
    "python-dateutil": "dateutil",
    "pyyaml": "yaml",
}
#: Distributions that come with another and are part of what it offers.
BROUGHT = {"fastapi": {"starlette"}, "jinja2": {"markupsafe"}, "pydantic": {"pydantic_core"}, "typer": {"shellingham"}}
#: Files, or functions in them, that are used only where another library is, too.
LOADED_BY = {
    "nanny_ops/lab/pytest_plugin.py": "pytest",
    # Imported only by the schedulers of agent and control plane.
    "nanny_ops/protocol/logic/timers.py": "apscheduler",
    # Run by the system's Python.
    "nanny_ops/machine/ebpf/bcc_runner.py": "bcc",
    # Imported where a playbook is run or looked at, which needs the extra "ansible".
    "nanny_ops/control/playbooks/runner.py": "ansible_runner",
    "nanny_ops/control/playbooks/catalogue.py": "yaml",
}
#: Which files each extra must be enough for.
ENOUGH_FOR = {
    "agent": ["agent", "helper", "machine", "protocol", "errors", "cli/node/main.py"],
    "control": ["control", "protocol", "errors"],
    "lab": ["lab"],
    "client": ["client", "protocol", "errors"],
    "cli": [
        *("client", "cli/launch.py", "cli/missing_extra.py", "cli/terminal", "cli/operator/main.py"),
        *(f"cli/operator/{name}" for name in ("agents", "patching", "scripts", "support", "accounts/login.py")),
        "cli/operator/accounts/second_factor.py",
    ],
}


@pytest.mark.parametrize("extra", sorted(ENOUGH_FOR))
def test_an_extra_is_enough_for_its_process(extra: str) -> None:
    allowed = offered(extra) | set(sys.stdlib_module_names) | {"nanny_ops"}
    wanted = {(name, str(file.path.relative_to(ROOT))) for file in files(extra) for name in imports(file)}
    assert {use for use in wanted if use[0] not in allowed and LOADED_BY.get(use[1]) != use[0]} == set()


@pytest.mark.parametrize("extra", sorted(ENOUGH_FOR))
def test_an_extra_brings_nothing_that_is_not_used(extra: str) -> None:
    used = {name for file in files(extra) for name in imports(file)}
    # Loaded by name, by the library that is imported: a driver, a server's loop and parser, a form parser, templates.
    by_name = {"psycopg", "uvloop", "httptools", "python_multipart", "uvicorn"}
    by_name |= {"tzdata", "websockets"}  # by zoneinfo and uvicorn
    assert offered(extra, deep=False) - used - by_name == set()


def test_the_installer_needs_no_library() -> None:
    asked = "import nanny_ops.installer.__main__"
    subprocess.run([sys.executable, "-S", "-E", "-c", asked], cwd=ROOT, timeout=TIME_LIMIT, check=True)


def files(extra: str) -> list[Module]:
    parts = [PACKAGE / part for part in ENOUGH_FOR[extra]]
    return [module_at(file) for path in parts for file in ([path] if path.is_file() else path.rglob("*.py"))]


def imports(file: Module) -> Iterator[str]:
    for node in file.statements:
        if isinstance(node, ast.Import):
            yield from (alias.name.partition(".")[0] for alias in node.names)
        elif isinstance(node, ast.ImportFrom) and node.level == 0 and node.module:
            yield node.module.partition(".")[0]


def offered(extra: str, *, deep: bool = True) -> set[str]:
    project = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]
    wanted = project["optional-dependencies"][extra] + (project["dependencies"] if deep else [])
    wanted += [
        line
        for part in re.findall(r"nanny-ops\[(.*)\]", wanted[0])
        for name in part.split(",")
        for line in project["optional-dependencies"][name]
        if deep
    ]
    names = {re.split(r"[\[<>=; ]", line, maxsplit=1)[0] for line in wanted}
    brought = set().union(*(BROUGHT.get(name, set()) for name in names)) if deep else set()
    names.discard("nanny-ops")
    return {IMPORTED_AS.get(name, name.replace("-", "_")) for name in names} | brought
