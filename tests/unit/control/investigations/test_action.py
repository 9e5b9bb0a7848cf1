"""An action of a site's rule runs only after an approval and a second check."""

from datetime import datetime
from functools import partial
from pathlib import Path
from typing import Any
from unittest.mock import Mock

import pytest
from fastapi.testclient import TestClient

from nanny_ops.control.accounts import users
from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.accounts.sessions import as_person
from nanny_ops.control.accounts.store import user_store
from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.orders import order_service, parent
from nanny_ops.control.snapshots import backup_storage
from nanny_ops.errors import Conflict, Forbidden, NotFound
from nanny_ops.protocol.investigation import ProposedAction
from tests.fakes.model import machine_output
from tests.support import released_requests, run_tasks
from tests.unit.control.investigations.site import AGENT, Site

NO_INODES = {"output": "4096 1000 900 900 500 0\n"}
RULE = """
[site-disk]
title = "{mount} needs attention"
probe = "disk_space"
symptom = { used = [">=", 0.9] }
for = [{ weight = 9, say = "{used} is used" }]
beats = ["disk-full"]
plan = [
  { do = "Restart.", action = "service_restart", argument = "app.service" },
  { do = "Reboot.", action = "reboot" },
  { do = "Patch.", action = "patch" },
  { do = "Gather facts.", action = "playbook", argument = "facts" },
]
"""


class ServedSite(Site):
    """The same site in the store of an app, whose routes take the approvals."""

    def __init__(self, api: TestClient, now: datetime, folder: Path) -> None:
        self.api, self.database, self.now, self.folder = api, api.app.state.control.database, now, folder
        self.machine, self.received, self.write = machine_output, [], self.database.write_now
        (folder / "site.toml").write_text(RULE)
        self.configure(rule_dir=folder)

    async def approve_patch(self, **target: int) -> dict[str, Any]:
        """Investigate a target, approve its patch as the released client does, and return the order."""
        key = (await self.run(self.place(**target))).id
        action = released_requests.send(self.api, "approve_action", investigation=key)
        await self.run(action["check_id"])
        run_tasks.advance(self.api)
        (patch,) = self.api.get("/api/patches").json()["items"]
        assert patch["batch_id"] == self.get(key).actions[2].order_id
        return patch


@pytest.fixture
def served(fleet: TestClient, now: datetime, tmp_path: Path) -> ServedSite:
    return ServedSite(fleet, now, tmp_path)


@pytest.fixture
def operator(site: Site) -> Person:
    (site.folder / "site.toml").write_text(RULE)
    site.configure(rule_dir=site.folder)
    return account(site, "operator")


def account(site: Site, role: str) -> Person:
    return site.write(lambda tx: as_person(tx, users.add(tx, f"{role}@example.com", role, "hash", site.now)))


def approve(site: Site, person: Person, key: str, number: int) -> ProposedAction:
    return site.write(lambda tx: site.investigator.approvals.approve(tx, person, key, number, site.now))


async def test_a_confirmed_action_is_ordered_once(site: Site, operator: Person) -> None:
    key = (await site.run(site.place(vmid=100))).id
    for number, kind in enumerate(("restart", "reboot"), 1):
        action = approve(site, operator, key, number)
        assert (approve(site, operator, key, number), site.orders(kind)) == (action, [])
        await site.run(action.check_id)
        action, [placed] = approve(site, operator, key, number), site.orders(kind)
        assert (action.order_id, placed.target, placed.created_by) == (placed.id, "lxc:100", operator.id)
    assert site.orders("restart")[0].request["unit"] == "app.service"


async def test_a_patch_that_the_released_client_approves_is_protected_and_checked(served: ServedSite) -> None:
    patch = await served.approve_patch(vmid=100)
    assert patch["protect"] == "prefer-snapshot"
    assert [probe["kind"] for probe in patch["probes"]] == ["services"]
    assert patch["rollback"] == "auto"
    assert patch["restart_services"]


@pytest.mark.parametrize(("content", "chosen"), [("backup", "nas"), ("images", "")])
async def test_an_approved_patch_may_make_a_backup_but_needs_no_storage_for_it(
    served: ServedSite, monkeypatch: pytest.MonkeyPatch, content: str, chosen: str
) -> None:
    nas = Mock(status="available", content=content, kind="dir", total=2**40, used=0)
    nas.name = "nas"
    monkeypatch.setattr(backup_storage, "on_node", lambda *_: {"nas": nas})
    patch = await served.approve_patch(vmid=100)
    assert patch["backup_storage"] == chosen


async def test_the_patch_of_a_host_that_the_released_client_approves_is_checked(served: ServedSite) -> None:
    patch = await served.approve_patch()
    assert patch["mode"] == "apply"
    assert patch["protect"] == "none"
    assert [probe["kind"] for probe in patch["probes"]] == ["services"]


async def test_an_approved_patch_is_a_run_by_hand_that_reboots_nothing(site: Site, operator: Person) -> None:
    key = (await site.run(site.place(vmid=100))).id
    await site.run(approve(site, operator, key, 3).check_id)
    [rollout] = site.orders("rollout")
    assert (site.get(key).actions[2].order_id, rollout.created_by) == (rollout.id, operator.id)
    assert (rollout.request["by_hand"], rollout.request["reboot"]) == (True, "never")
    site.write(lambda tx: parent.advance_due(tx, site.now))
    [patch] = site.orders("patch")
    assert (patch.target, patch.request["protect"], patch.request["restart_services"]) == (
        "lxc:100",
        "prefer-snapshot",
        True,
    )


@pytest.mark.safeguard
async def test_a_playbook_needs_an_admin_and_runs_on_the_target_alone(site: Site, operator: Person) -> None:
    key, admin = (await site.run()).id, account(site, "admin")
    refused = [
        (operator, 4, Forbidden),
        (admin, 4, Conflict),
        (admin, 5, NotFound),
        (account(site, "viewer"), 1, Forbidden),
    ]
    for person, number, error in refused:
        with pytest.raises(error):
            approve(site, person, key, number)
    site.write(lambda tx: agent_store.change(tx, AGENT.id, primary_ip="192.0.2.5"))
    await site.run(approve(site, admin, key, 4).check_id)
    [run] = site.orders("playbook")
    assert (site.get(key).actions[3].order_id, run.request["limit"]) == (run.id, ["pve1"])


async def test_an_unconfirmed_action_is_dropped(site: Site, operator: Person) -> None:
    key = (await site.run()).id
    check = approve(site, operator, key, 2).check_id
    site.write(lambda tx: order_service.cancel(tx, operator, check, site.now))
    assert "did not complete" in site.get(key).actions[1].reason

    site.machine = partial(machine_output, full=False)
    await site.run(approve(site, operator, key, 2).check_id)
    assert "The check is incomplete" in site.get(key).actions[1].reason

    site.machine = lambda command: machine_output(command) | (NO_INODES if "stat -f " in command else {})
    await site.run(approve(site, operator, key, 2).check_id)
    assert "does not propose" in site.get(key).actions[1].reason

    site.machine, check = machine_output, approve(site, operator, key, 2).check_id
    site.write(lambda tx: user_store.change(tx, operator.id, disabled=True))
    await site.run(check)
    assert "disabled" in site.get(key).actions[1].reason
    assert (site.get(key).actions[1].state, site.orders("reboot")) == ("dropped", [])


async def test_a_reading_that_timed_out_does_not_hold_back_a_confirmed_action(site: Site, operator: Person) -> None:
    key = (await site.run()).id
    site.machine = lambda command: machine_output(command) | ({"status": "timeout"} if "/proc/locks" in command else {})
    check = await site.run(approve(site, operator, key, 2).check_id)
    assert check.diagnosis.only_lacks_readings
    assert (check.outcome, bool(site.get(key).actions[1].order_id)) == ("ok", True)
