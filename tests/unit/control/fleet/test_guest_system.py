"""What virtual machines run is known by their guest agents alone; where it is not known, people are told why."""

from dataclasses import replace
from datetime import datetime
from typing import Any

import pytest

from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.accounts.store import team_store
from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.agents.store.agent_store import Agent
from nanny_ops.control.db.database import Database
from nanny_ops.control.db.tables.proxmox import guests
from nanny_ops.control.fleet import fleet
from nanny_ops.control.fleet.store import fact_store, patch_status_store
from nanny_ops.control.fleet.store.fact_store import Fact
from nanny_ops.control.fleet.store.patch_status_store import PatchStatus
from nanny_ops.control.orders import order_service
from nanny_ops.control.scripts import scripts
from nanny_ops.errors import NoScriptForTarget
from nanny_ops.protocol.patch import PatchRequest
from nanny_ops.protocol.text.clock import EPOCH, from_micros

PERSON = Person("user-1", "op@example.com", "op", False, {team_store.DEFAULT: "operator"})
ROW: dict[str, Any] = {
    "id": "g203", "team_id": team_store.DEFAULT, "scope": "agent-1", "vmid": 203, "kind": "qemu", "name": "vm",
    "node": "pve1", "status": "running", "ostype": "l26", "tags": "", "body": {}, "reported_by": "agent-1",
    "created_at": EPOCH, "updated_at": EPOCH, "gone_at": None,
}  # fmt: skip


def line(thing: str, state: str, privilege: str = "", reason: str = "") -> Fact:
    return Fact(
        "agent-1",
        "guest.agent",
        thing,
        team_store.DEFAULT,
        "agent-1",
        state,
        "api",
        privilege,
        reason,
        None,
        from_micros(1),
    )


def ordered(database: Database, now: datetime, *lines: Fact, system: str = "", **row: Any) -> str:
    """Return the script that is chosen for the machine."""
    made = Agent(
        "agent-1", team_store.DEFAULT, "pve1", "proxmox", "debian", "1", "", "6.8", "linux", [], "active", now,
    )  # fmt: skip
    database.write_now(lambda tx: agent_store.add(tx, made))
    database.write_now(lambda tx: scripts.ship(tx, now))
    database.write_now(lambda tx: tx.connection.execute(guests.insert(), [ROW | row]))
    database.write_now(lambda tx: fact_store.put(tx, lines))
    if system:
        body = {"system": {"id": system, "version": "9"}}
        database.write_now(
            lambda tx: patch_status_store.put(
                tx, PatchStatus(scope="agent-1", target="qemu:203", team_id=team_store.DEFAULT, body=body)
            )
        )
    asked = PatchRequest(agent_id="agent-1", mode="dry-run", vmid="qemu-203")
    operation, _ = database.write_now(lambda tx: order_service.place(tx, PERSON, "patch", asked, "", now))
    return str(operation.script_id).rpartition("-")[0]


@pytest.mark.parametrize(
    ("privilege", "says"),
    [
        ("VM.Monitor", r"lacks VM\.Monitor on /vms/203: Proxmox VE 8 .* to read from VMs and to patch them"),
        (
            "VM.GuestAgent.Audit|VM.GuestAgent.Unrestricted",
            r"lacks VM\.GuestAgent\.Audit on /vms/203: Proxmox VE 9 .*VM\.GuestAgent\.Unrestricted",
        ),
    ],
)
def test_all_missing_privileges_are_named_for_that_guest(
    database: Database, now: datetime, privilege: str, says: str
) -> None:
    everybody = line("", "forbidden", privilege, "The API token lacks it on /vms/201.")
    with pytest.raises(NoScriptForTarget, match=says) as caught:
        ordered(database, now, everybody)
    assert "l26" not in caught.value.message
    assert "201" not in caught.value.message


@pytest.mark.parametrize(
    ("lines", "row", "says"),
    [
        ([line("", "ok")], {"body": {"guest_agent": {"running": False, "reason": "It is off."}}}, "No guest agent"),
        ([line("", "ok"), line("qemu/203", "failed", reason="soon.")], {}, "not known yet.*queried every"),
        ([], {"ostype": ""}, "not known yet"),
        ([], {"status": "stopped"}, "start the machine first"),
        ([], {"ostype": "win11"}, "The guest runs Windows"),
    ],
)
def test_undetected_guest_system_error_passes_on_the_reason(
    database: Database, now: datetime, lines: list[Fact], row: dict[str, Any], says: str
) -> None:
    with pytest.raises(NoScriptForTarget, match=says):
        ordered(database, now, *lines, **row)


@pytest.mark.parametrize(
    ("section", "says"),
    [("guest.agent", "lacks VM.Monitor on /vms/203: Proxmox VE 8"), ("guest.config", "lacks it on /vms/203.")],
)
def test_missing_privilege_is_shown_with_the_acl_path_of_the_guest(
    database: Database, now: datetime, section: str, says: str
) -> None:
    about = replace(line("", "forbidden", "VM.Monitor", "The API token lacks it on /vms/201."), section=section)
    ordered(database, now, about, system="debian")
    told = database.read_now(lambda tx: fleet.guest(tx, PERSON, "g203", now))
    (known,) = [one for one in told["known"] if one["section"] == section]
    assert says in known["reason"]


def test_generic_linux_type_keeps_the_distribution_from_an_earlier_order(database: Database, now: datetime) -> None:
    assert ordered(database, now, system="rocky") == "dnf"


def test_package_manager_is_chosen_from_the_guest_agent_os_id(database: Database, now: datetime) -> None:
    told = {"running": True, "os_id": "alpine", "os_version": "3.23"}
    assert ordered(database, now, body={"guest_agent": told}) == "apk"
