"""What may be pinned, and what the pin file then has; with the real apt-config and dpkg on a folder."""

from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path
from typing import ClassVar

import pytest

from nanny_ops.errors import MachineError
from nanny_ops.machine.interface.plan import PinPlan
from nanny_ops.machine.packages.note import Notes
from nanny_ops.machine.procedure.pins import pin_file
from nanny_ops.machine.procedure.pins.after_patch import chosen
from nanny_ops.machine.procedure.pins.pin_file import Content
from nanny_ops.machine.procedure.pins.record import Record
from nanny_ops.machine.run import ProcessResult, run
from nanny_ops.machine.trust import downgrade
from nanny_ops.machine.trust.policy import Policy
from nanny_ops.protocol.patch_report import RemainingPackage
from nanny_ops.protocol.pins import PIN_FILE
from tests.support.programs import need_program
from tests.unit.helper.test_downgrades import APT
from tests.unit.patch_scripts.dpkg_system import System, notes

pytestmark = [pytest.mark.safeguard, pytest.mark.process]
SEEN = Notes(left=[RemainingPackage(name="app", old_version="1", version="3", why="excluded")])


class Guest(System):
    """It has version 1 of app, and of web with its sibling."""

    max_arguments: ClassVar[int] = 19_000

    def __init__(self, root: Path) -> None:
        super().__init__(root)
        need_program("apt-config")
        self.file = root / "preferences" / Path(PIN_FILE).name
        self.install("app", "1")
        self.install("web", "1")
        self.install("web-common", "1", "Source: web")
        self.run("")

    def command(self, argv: Sequence[str], seconds: float) -> ProcessResult:
        return run(argv, timeout=seconds, env=self.environment())

    def order(self, *held: str, seen: Notes = SEEN, may_add: bool = True, undone: Sequence[str] = ()) -> list[str]:
        return pin_file.write(self, chosen(PinPlan(held=list(held), may_add=may_add), seen, undone)).pins


@pytest.fixture
def guest(tmp_path: Path) -> Guest:
    return Guest(tmp_path)


def test_the_versions_between_are_pinned_and_no_newer_one(guest: Guest) -> None:
    seen = replace(SEEN, offered=["app=2", "app=3", "app=10", "web=2"])
    assert guest.order("app=3", seen=seen) == ["app=2", "app=3"]
    assert guest.order("app=3", seen=Notes()) == ["app=2", "app=3"], "also when no repository has answered"
    assert guest.order() == []
    assert not guest.file.exists()


@pytest.mark.parametrize("held", ["app=4", "app=*", "app=3*", "*=3", "/./=3", "app=3\nadd=web=2", "web=3"])
def test_an_order_pins_only_what_the_job_has_seen_offered(guest: Guest, held: str) -> None:
    assert guest.order(held) == []


def test_a_rollback_pins_whole_sources_but_nothing_new_or_installed(guest: Guest) -> None:
    assert guest.order(undone=["web=2", "libnew=2", "app=1"]) == ["web=2", "web-common=2"]


def test_without_permission_the_pins_of_0_7_stay_or_go_and_none_is_added(guest: Guest) -> None:
    guest.file.parent.mkdir()
    stanza = "Explanation: taken back\nPackage: {}\nPin: version 2\nPin-Priority: -1\n\n"
    guest.file.write_text(stanza.format("app") + stanza.format("web"))
    assert guest.order("app=3", may_add=False) == ["app=2"]


@pytest.mark.parametrize(
    ("policy", "vmid", "may_add"),
    [(Policy(), 100, True), (Policy(downgrades=False), 100, False), (Policy(), None, False)],
)
def test_the_policy_decides_and_not_the_sender(policy: Policy, vmid: int | None, may_add: bool) -> None:
    job = replace(APT, vmid=vmid, pins=PinPlan(may_add=not may_add))
    assert downgrade.bounded(job, policy).pins == PinPlan(may_add=may_add)


def test_a_file_that_cannot_be_written_is_an_error(guest: Guest) -> None:
    guest.file.parent.touch()
    with pytest.raises(MachineError, match="preferences"):
        guest.order("app=3")


@pytest.mark.parametrize("dry_run", [True, False])
def test_the_script_drops_an_outdated_pin_except_in_a_dry_run(guest: Guest, dry_run: bool) -> None:
    guest.order("app=3")
    guest.install("app", "4")
    said = notes(guest.run(f": >versions; dry_run={str(dry_run).lower()}; report_pins"))
    assert ({"kind": "pinned", "name": "app", "version": "3"} in said, guest.file.exists()) == (dry_run, dry_run)


def test_an_ordered_rollback_pins_its_patch_and_the_later_ones(tmp_path: Path) -> None:
    record = Record(tmp_path / "jobs", 100)
    for name in "abc":
        record.add_patch(name, Content(add=[f"{name}=2"]))
    assert record.after_rollback("b") == Content(add=["b=2", "c=2"])
    assert record.after_rollback("unknown") is None
