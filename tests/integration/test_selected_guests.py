"""Each way of selecting a guest works for a VM as for a container, through a whole simulated night.

The guest has been stopped since before its node joined, so no guest agent and no check has told anything of it.
"""

from dataclasses import dataclass, field
from typing import Any

import pytest

from nanny_ops.lab.pve.state.cluster import Pool
from nanny_ops.patch_scripts import shipped
from tests.fakes.night.apt import Apt
from tests.fakes.night.cluster import NightCluster
from tests.fakes.night.guest import LIBRARY, Inside
from tests.fakes.night.plane import Plane
from tests.fakes.night.play import Played
from tests.fakes.night.scenario import Scenario
from tests.integration.test_nights import played
from tests.support import careful

CONTAINER, VM = "wiki", "erp"


@dataclass(frozen=True)
class Case:
    """The terms of a careful schedule, the system of its guest, and whether that is patched."""

    select: dict[str, Any] = field(default_factory=dict)
    exclude: dict[str, Any] = field(default_factory=dict)
    policy: dict[str, Any] = field(default_factory=dict)
    system: str = "debian"
    conf: dict[str, Any] = field(default_factory=dict)
    is_patched: bool = True


#: A target has to match each of these, so one night tries them all.
BY_INVENTORY = {
    "kinds": ["lxc", "qemu"],
    "ranges": ["100-299"],
    "names": ["wik*", "er*"],
    "tags": ["lab"],
    "pools": ["spare"],
    "nodes": ["pve1"],
    "agents": ["pve1"],
    "clusters": ["night"],
}
CASES = {
    "by the inventory": Case(BY_INVENTORY),
    "by number, security only": Case({"vmids": [101, 201]}, policy={"security_only": True}),
    "by system": Case({"os": ["debian"]}),
    "another package manager": Case({"os": ["redhat"]}, system="fedora"),
    "unknown updates": Case({"updates": "unknown"}),
    "security updates": Case({"updates": "security"}),
    "any updates, another package manager": Case({"updates": "any"}, system="fedora"),
    "another system": Case({"os": ["debian"]}, system="fedora", is_patched=False),
    "excluded system": Case(exclude={"os": ["redhat"]}, system="fedora", is_patched=False),
    "excluded pool": Case(exclude={"pools": ["spare"]}, is_patched=False),
    "template": Case(conf={"template": 1}, is_patched=False),
    "not to be started": Case(policy={"start_stopped": False}, is_patched=False),
}


def night_of(name: str, case: Case, monkeypatch: pytest.MonkeyPatch) -> tuple[Played, Inside]:
    """Play a night; if the guest is to be left out, a running one gives the schedule a target."""
    add_guests, schedule, steps, note = NightCluster._add_guests, careful.schedule, Apt._steps, Apt._note
    check = Plane.check_for_updates
    found: list[Inside] = []

    def add_stopped(cluster: NightCluster, scenario: Scenario) -> None:
        add_guests(cluster, scenario)
        found.append(cluster.named(name))
        entry = found[0].entry
        cluster.state.power.stop(entry)
        entry.conf |= {"tags": "lab", **case.conf}
        entry.behaviour.system = {"id": case.system}
        if entry.kind == "lxc":
            entry.conf["ostype"] = case.system
        cluster.state.pools["spare"] = Pool("spare", vmids={entry.vmid})

    def note_system(script: Apt, kind: str, **fields: Any) -> None:
        if kind == "system" and script.guest in found:
            fields["id"] = case.system
        note(script, kind, **fields)

    async def refuse_other_systems(script: Apt) -> None:
        if script.guest in found and case.system == "fedora" and script.script != shipped.content("dnf"):
            script._note("system", version="42", name="Fedora Linux 42", support_end="")
            script._exit(3, "this system is 'fedora' 42; this script supports Debian and its kin.", [])
        await steps(script)

    terms = {"select": case.select, "exclude": case.exclude, "policy": {"start_stopped": True} | case.policy}
    monkeypatch.setattr(careful, "schedule", lambda given: schedule(given | terms | {"recheck_minutes": 1}))
    monkeypatch.setattr(NightCluster, "_add_guests", add_stopped)
    # The simulator's daily check would also take stopped guests, which the product's does not.
    monkeypatch.setattr(
        Plane, "check_for_updates", lambda plane, guests: check(plane, [g for g in guests if g.name != name])
    )
    monkeypatch.setattr(Apt, "_note", note_system)
    monkeypatch.setattr(Apt, "_steps", refuse_other_systems)
    guests = (name,) if case.is_patched else (name, "git")
    return played(Scenario(guests=guests, offered=(LIBRARY,), offers_services=False)), found[0]


@pytest.mark.parametrize("name", [CONTAINER, VM])
@pytest.mark.parametrize("case", CASES.values(), ids=CASES)
def test_selected_guest_is_started_patched_and_stopped(name: str, case: Case, monkeypatch: pytest.MonkeyPatch) -> None:
    night, guest = night_of(name, case, monkeypatch)
    lacking = [label for label, pending in night.pending.items() if pending]
    assert lacking == ([] if case.is_patched else [name])
    assert guest.started_at is None
    assert len(guest.entry.snapshots) == int(case.is_patched)
    assert "check failed" not in str(night)


def test_hibernated_vm_is_not_started(monkeypatch: pytest.MonkeyPatch) -> None:
    night, _ = night_of(VM, Case(conf={"lock": "suspended"}, is_patched=False), monkeypatch)
    assert "erp on pve1 starts" not in str(night)


def test_vm_whose_guest_agent_never_answers_is_stopped_again_and_named(monkeypatch: pytest.MonkeyPatch) -> None:
    start = Inside.start

    def start_without_agent(guest: Inside, at: float) -> None:
        start(guest, at)
        guest.entry.behaviour.agent_answers = False

    monkeypatch.setattr(Inside, "start", start_without_agent)
    night, guest = night_of(VM, Case(is_patched=False), monkeypatch)
    assert guest.started_at is None
    assert night.pending["git"] == []
    assert "the operating system could not be detected." in str(night)
