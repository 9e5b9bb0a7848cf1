"""Each shipped task that runs on the controller overrides what an inventory may set for all hosts.

Keywords such as ``become: false`` are not enough, because inventory variables outrank them. ``ansible_host`` and
``ansible_user`` need no override: the local connection ignores them.
"""

from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
import yaml

from tests.support.tree import ROOT

COLLECTION = ROOT / "ansible/collections/ansible_collections/nanny/ops"
FILES = sorted(
    path
    for folder, pattern in (
        (ROOT, "playbooks/**/*.yml"),
        (COLLECTION, "playbooks/**/*.yml"),
        (COLLECTION, "roles/*/tasks/**/*.yml"),
        (COLLECTION, "roles/*/handlers/*.yml"),
    )
    for path in folder.glob(pattern)
    if not path.name.endswith(".meta.yml")
)
REQUIRED = {
    "ansible_become": False,
    "ansible_connection": "local",
    "ansible_pipelining": True,
    "ansible_python_interpreter": "{{ ansible_playbook_python }}",
    "ansible_remote_tmp": "{{ lookup('ansible.builtin.config', 'DEFAULT_LOCAL_TMP') }}",
    "ansible_shell_executable": "/bin/sh",
    "ansible_shell_type": "sh",
}
SECTIONS = ("pre_tasks", "roles", "tasks", "post_tasks", "handlers", "block", "rescue", "always")
#: Actions that run nothing through a connection.
WITHOUT_CONNECTION = {
    f"ansible.builtin.{name}"
    for name in ("add_host", "assert", "debug", "fail", "group_by", "include_vars", "meta", "pause", "set_fact")
} | {"nanny.ops.once", "nanny.ops.patch_options"}
#: The only module of the collection that runs on the managed host.
ON_THE_HOST = "nanny.ops.patch"


def faults(entries: list[Any], inherited: dict[str, Any], place: str = "", folder: Path = ROOT) -> Iterator[str]:
    """Yield a line for each task that may run on the controller without the overrides, or elsewhere with them."""
    facts: dict[str, Any] = {}
    for entry in entries:
        variables = inherited | facts | entry.get("vars", {})
        where = str(entry.get("delegate_to", entry.get("hosts", place)))
        if "local_action" in entry or entry.get("connection") == "local":
            where = "localhost"
        if sections := [entry[name] for name in SECTIONS if name in entry]:
            for section in sections:
                tasks = [{"role": one} if isinstance(one, str) else one for one in section]
                yield from faults(tasks, variables, where, folder)
            continue
        is_local = "localhost" in where or "127.0.0.1" in where
        file = entry.get("ansible.builtin.include_tasks") or entry.get("ansible.builtin.import_tasks", "")
        if is_local and (included := folder / str(file)).is_file():
            yield from faults(yaml.safe_load(included.read_text()), variables, where, folder)
            continue
        if is_local and (given := entry.get("ansible.builtin.set_fact")):
            # As a fact, null cancels the inventory's value.
            facts |= {name: False if value is None else value for name, value in given.items()}
        if not WITHOUT_CONNECTION & entry.keys():
            yield from task_faults(entry, variables, where, is_local=is_local)


def task_faults(entry: dict[str, Any], variables: dict[str, Any], where: str, *, is_local: bool) -> Iterator[str]:
    """Yield the fault of one task that uses a connection, if it has one."""
    missing = [name for name, value in REQUIRED.items() if variables.get(name) != value]
    if is_local and missing:
        yield f"{entry.get('name')}: set {', '.join(missing)}"
    elif not is_local and any(key.startswith("nanny.ops.") and key != ON_THE_HOST for key in entry):
        yield f"{entry.get('name')}: delegate the task to localhost"
    elif not is_local and "delegate_to" in entry and variables.get("ansible_connection") == "local":
        yield f"{entry.get('name')}: the task would run on the controller instead of {where}"


@pytest.mark.parametrize("path", FILES, ids=lambda path: str(path.relative_to(ROOT)).rpartition("nanny/")[2])
def test_tasks_on_the_controller_override_the_inventory(path: Path) -> None:
    assert list(faults(yaml.safe_load(path.read_text()) or [], {}, folder=path.parent)) == []


@pytest.mark.parametrize(
    "entry",
    [
        {"ansible.builtin.copy": {}, "delegate_to": "localhost", "become": False},
        {"ansible.builtin.copy": {}, "delegate_to": "localhost", "vars": REQUIRED | {"ansible_become": True}},
        {"delegate_to": "127.0.0.1", "block": [], "always": [{"ansible.builtin.copy": {}}]},
        {"hosts": "localhost", "tasks": [{"ansible.builtin.include_tasks": "more.yml"}]},
        {"hosts": "localhost", "roles": ["nanny.ops.agent"]},
        {"hosts": "localhost", "vars": REQUIRED, "tasks": [{"ansible.builtin.ping": None, "delegate_to": "pve1"}]},
        {"local_action": "ping"},
        {"nanny.ops.token_info": None},
    ],
)
def test_the_check_finds_a_forgotten_override(entry: dict[str, Any]) -> None:
    assert len(list(faults([entry], {}))) == 1


def test_the_check_reads_the_tasks_that_a_play_on_the_controller_includes(tmp_path: Path) -> None:
    (tmp_path / "more.yml").write_text("[{name: Copy, ansible.builtin.copy: {}}, {ansible.builtin.debug: {}}]")
    play = {"hosts": "localhost", "tasks": [{"ansible.builtin.include_tasks": "more.yml"}]}
    assert [line.partition(":")[0] for line in faults([play], {}, folder=tmp_path)] == ["Copy"]
