"""No shipped task reads a variable that a fact could have replaced; see plugin_utils/facts.py."""

from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
import yaml
from ansible_collections.nanny.ops.plugins.plugin_utils import facts, host_match
from jinja2 import Environment, nodes

from tests.support.tree import ROOT
from tests.unit.collection.test_controller_tasks import COLLECTION, FILES

GUARD = "lookup('nanny.ops.check_facts')"
#: This playbook has no secret and no target, and only shows what each host says about itself.
EXEMPT = ROOT / "playbooks/facts.yml"
CONDITIONS = ("when", "that", "until", "failed_when", "changed_when")
#: Ansible sets these after the facts, or drops facts with these names.
FROM_ANSIBLE = {
    *("ansible_check_mode", "ansible_inventory_sources", "ansible_play_batch", "ansible_play_hosts"),
    *("ansible_playbook_python", "ansible_host", "groups", "item", "role_path"),
    "ansible_limit",  # read only in the keyword hosts, which sees no facts
}
TEXTS = [
    *(path for path in FILES if path != EXEMPT),
    *COLLECTION.glob("roles/*/defaults/*.yml"),
    *COLLECTION.glob("roles/*/vars/*.yml"),
    *COLLECTION.glob("roles/*/templates/*"),
]


def label(path: Path) -> str:
    return str(path.relative_to(ROOT)).rpartition("nanny/")[2]


def unprotected(value: Any, local: frozenset[str] = frozenset(), *, is_condition: bool = False) -> Iterator[str]:
    """Yield the variables that a part of a file reads, unless they are reserved or outrank facts there."""
    if isinstance(value, dict):
        local |= set(value.get("vars", ())) | {value.get("register", "")}
        for key, part in value.items():
            yield from unprotected(part, local, is_condition=key in CONDITIONS)
    elif isinstance(value, list):
        for part in value:
            yield from unprotected(part, local, is_condition=is_condition)
    elif isinstance(value, str) and (is_condition or "{" in value):
        tree = Environment(autoescape=True).parse("{{ " + value + " }}" if is_condition else value)
        names = list(tree.find_all(nodes.Name))
        # A fact cannot be called, so it can only make a function fail.
        called = {call.node.name for call in tree.find_all(nodes.Call) if isinstance(call.node, nodes.Name)}
        known = local | FROM_ANSIBLE | called | {name.name for name in names if name.ctx == "store"}
        yield from (name.name for name in names if name.name not in known and not facts.is_reserved(name.name))


@pytest.mark.parametrize("path", TEXTS, ids=label)
def test_each_variable_is_reserved(path: Path) -> None:
    """Give a new variable one of facts.PREFIXES, and read other hosts with the lookup nanny.ops.host_variables."""
    if path.suffix == ".j2":
        found = set(unprotected(path.read_text(), frozenset({"settings"})))  # each caller passes it
    else:
        found = set(unprotected(yaml.safe_load(path.read_text())))
    assert found == set()


def entry_points() -> Iterator[Path]:
    yield from (path for path in FILES if path.parent.name in ("playbooks", "handlers") and path != EXEMPT)
    for specs in sorted(COLLECTION.glob("roles/*/meta/argument_specs.yml")):
        for line in specs.read_text().splitlines():
            if line.startswith("  ") and line[2:-1].isidentifier():
                yield specs.parents[1] / f"tasks/{line[2:-1]}.yml"
    yield COLLECTION / "roles/proxmox_access/tasks/retire.yml"  # a handler includes it


@pytest.mark.parametrize("path", list(entry_points()), ids=label)
def test_each_task_inherits_the_check(path: Path) -> None:
    entries = yaml.safe_load(path.read_text())
    if path.parent.name == "playbooks":
        sections = ("pre_tasks", "roles", "tasks", "post_tasks", "handlers")
        entries = [entry for play in entries for section in sections for entry in play.get(section, [])]
    for entry in entries:
        when = entry.get("when")
        assert (when[0] if isinstance(when, list) else when) == GUARD, entry.get("name", entry)
        # The tasks of an include inherit the condition of a block, but not that of the include.
        assert path.parent.name == "handlers" or not any(".include_" in key for key in entry), entry["name"]


def test_each_module_that_sends_credentials_makes_the_check() -> None:
    routes = yaml.safe_load((COLLECTION / "meta/runtime.yml").read_text())["plugin_routing"]["modules"]
    checked = {name for name, route in routes.items() if route.get("action_plugin") == "nanny.ops.checked"}
    others = {path.stem for path in COLLECTION.glob("plugins/modules/*.py")} - checked
    assert others == {"once", "patch", "patch_options"}


def test_the_variables_that_identify_a_guest_are_reserved() -> None:
    assert [name for name in host_match.VARIABLES if not facts.is_reserved(name)] == ["ansible_host"]


def test_a_fact_of_an_earlier_item_of_a_loop_is_found() -> None:
    assert facts.replaced({"ansible_facts": {"ansible_facts": {"agent_url": "a"}}, "agent_url": "a"}) == ["agent_url"]


def test_the_rule_finds_a_new_variable() -> None:
    task = {"when": "fresh", "url": "{{ hostvars[mine].agent_url ~ agent_url }}", "vars": {"mine": "a"}}
    assert list(unprotected(task)) == ["fresh", "hostvars"]
