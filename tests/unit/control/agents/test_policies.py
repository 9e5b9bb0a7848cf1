"""An order that a fresh policy forbids is refused at once; where its word is old or missing the agent decides alone."""

from contextlib import nullcontext
from dataclasses import replace
from datetime import datetime, timedelta
from functools import partial
from typing import Any

import pytest

from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.accounts.store import team_store
from nanny_ops.control.agents import policies
from nanny_ops.control.agents.store import agent_store, policy_store
from nanny_ops.control.agents.store.agent_store import Agent
from nanny_ops.control.db.database import Database
from nanny_ops.control.orders import order_service
from nanny_ops.control.scripts import scripts
from nanny_ops.control.scripts.store import script_store
from nanny_ops.errors import Conflict, NotFound
from nanny_ops.protocol.agents.policy import PolicyReport
from nanny_ops.protocol.patch import PatchRequest
from nanny_ops.protocol.probe import Probe
from nanny_ops.protocol.reboot import RebootRequest
from nanny_ops.protocol.text.clock import stamp
from nanny_ops.protocol.update import UpdateRequest

PERSON = Person("user-1", "op@example.com", "op", False, {team_store.DEFAULT: "operator"})


@pytest.fixture
def agent(database: Database, now: datetime) -> Agent:
    words = ("proxmox", "debian", "1", "", "6.8", "linux")
    made = Agent("agent-1", team_store.DEFAULT, "pve1", *words, [], "active", now)
    database.write_now(lambda tx: agent_store.add(tx, made))
    database.write_now(lambda tx: scripts.ship(tx, now))
    return made


async def tell(database: Database, at: datetime, **policy: Any) -> None:
    row = policies.row("agent-1", team_store.DEFAULT, PolicyReport(file="/p.toml", **policy), at)
    await database.append_all((policy_store.insert_statement(on_sqlite=database.sqlite), row))


def order(database: Database, now: datetime, mode: Any = "apply", vmid: str = "") -> str:
    request = PatchRequest(agent_id="agent-1", mode=mode, vmid=vmid)
    return database.write_now(lambda tx: order_service.place(tx, PERSON, "patch", request, "", now))[0].target


@pytest.mark.safeguard
@pytest.mark.parametrize(
    ("policy", "reason"),
    [
        ({"modes": ["dry-run"]}, r"pve1 does not allow the mode apply \(/p.toml\)"),
        ({"operations": ["investigation"]}, "tasks of the kind patch"),
        ({"targets": ["101"]}, "the target host"),
        ({"scripts": ["0" * 64]}, "with SHA-256 "),
    ],
)
async def test_order_is_rejected_when_a_fresh_node_policy_forbids_it(
    database: Database, agent: Agent, now: datetime, policy: dict[str, Any], reason: str
) -> None:
    assert order(database, now) == "host"  # nothing was told yet
    await tell(database, now, **policy)
    with pytest.raises(Conflict, match=reason):
        order(database, now + policies.MAX_REPORT_AGE)
    assert order(database, now + policies.MAX_REPORT_AGE + timedelta(seconds=1)) == "host"
    await tell(database, now + timedelta(seconds=1))  # the owner has widened it
    assert order(database, now) == "host"
    assert agent.id == "agent-1"


@pytest.mark.usefixtures("agent")
async def test_a_policy_that_pins_an_earlier_shipped_script_is_told_what_to_add(
    database: Database, now: datetime
) -> None:
    (sha256,) = (sha256 for _, name, sha256 in scripts.shipped_scripts() if name == "apt")
    await tell(database, now, scripts=["0" * 64])
    with pytest.raises(Conflict, match=rf'/p.toml\)\. An upgrade .* add "{sha256}" to the list scripts'):
        order(database, now)
    await tell(database, now, scripts=["0" * 64, sha256])
    assert order(database, now) == "host"


@pytest.mark.usefixtures("agent")
async def test_a_node_gets_the_newest_shipped_version_that_its_policy_pins(database: Database, now: datetime) -> None:
    present = database.read_now(lambda tx: scripts.for_families(tx, ["debian"]))
    for number, name in enumerate(("apt", "apt", "dnf", "apt"), 1):
        at = now - timedelta(days=9 - number)
        earlier = replace(present, id=f"{name}-{number}", name=name, sha256=str(number) * 64, created_at=at)
        database.write_now(partial(script_store.add, script=earlier))
    request, chosen = PatchRequest(agent_id="agent-1", mode="apply"), []
    for seconds, more in enumerate(([], [present.sha256])):
        await tell(database, now + timedelta(seconds=seconds), scripts=["1" * 64, "2" * 64, "3" * 64, *more])
        chosen.append(database.write_now(lambda tx: order_service.place(tx, PERSON, "patch", request, "", now))[0])
    assert [order.script_id for order in chosen] == ["apt-2", present.id]


@pytest.mark.usefixtures("agent")
async def test_order_is_placed_only_for_targets_the_node_policy_allows(database: Database, now: datetime) -> None:
    await tell(database, now, operations=["patch"], modes=["dry-run"], targets=["101"], times=["sat"])
    assert order(database, now, "dry-run", "101") == "lxc:101"
    with pytest.raises(Conflict, match="the target 102"):
        order(database, now, "dry-run", "102")


@pytest.mark.usefixtures("agent")
async def test_policy_also_applies_to_reboot_and_update_orders(database: Database, now: datetime) -> None:
    await tell(database, now, operations=["patch"])
    with pytest.raises(Conflict, match="the kind reboot"):
        database.write_now(
            lambda tx: order_service.place(tx, PERSON, "reboot", RebootRequest(agent_id="agent-1"), "", now)
        )
    with pytest.raises(Conflict, match="the kind update"):
        database.write_now(
            lambda tx: order_service.place(tx, PERSON, "update", UpdateRequest(agent_id="agent-1"), "", now)
        )
    await tell(database, now, operations=["reboot", "update"])
    order, _ = database.write_now(
        lambda tx: order_service.place(tx, PERSON, "reboot", RebootRequest(agent_id="agent-1"), "", now)
    )
    assert order.vmid is None
    with pytest.raises(NotFound, match="release"):
        database.write_now(
            lambda tx: order_service.place(tx, PERSON, "update", UpdateRequest(agent_id="agent-1"), "", now)
        )


async def test_get_policy_returns_the_latest_report_within_the_team(
    database: Database, agent: Agent, now: datetime
) -> None:
    assert database.read_now(lambda tx: policies.get_policy(tx, agent)) is None
    await tell(database, now, threshold=2)
    await tell(database, now - timedelta(minutes=1), threshold=1)  # one that was held up on its way
    shown = database.read_now(lambda tx: policies.get_policy(tx, agent))
    assert shown is not None
    assert (shown.threshold, shown.reported_at) == (2, stamp(now))
    assert database.read_now(lambda tx: policy_store.get_last(tx, agent.id, {"team-other"})) is None


@pytest.mark.safeguard
@pytest.mark.usefixtures("agent")
@pytest.mark.parametrize(
    ("policy", "terms", "reason"),
    [
        ({"read_only": ["101"]}, {}, "changes of the target 101"),
        ({"read_only": ["101"]}, {"mode": "dry-run"}, ""),
        ({"read_only": ["102"], "ordered_rollbacks": False, "own_scripts": []}, {}, ""),
        ({}, {"rehearse": True}, "rehearsals"),
        ({}, {"rehearse": True, "mode": "dry-run"}, ""),
        ({"rehearsals": True}, {"rehearse": True}, ""),
        ({"own_scripts": []}, {"probes": [Probe(kind="command", argv=["true"])]}, "command"),
        ({"own_scripts": ["guests"]}, {"probes": [Probe(kind="command", argv=["true"])]}, ""),
    ],
)
async def test_the_terms_of_a_patch_are_refused_by_a_fresh_policy_only(
    database: Database, now: datetime, policy: dict[str, Any], terms: dict[str, Any], reason: str
) -> None:
    def place(at: datetime) -> None:
        request = PatchRequest(agent_id="agent-1", vmid="101", **{"mode": "apply"} | terms)
        database.write_now(lambda tx: order_service.place(tx, PERSON, "patch", request, "", at))

    place(now)
    await tell(database, now, **policy)
    with pytest.raises(Conflict, match=reason) if reason else nullcontext():
        place(now + policies.MAX_REPORT_AGE)
    place(now + policies.MAX_REPORT_AGE + timedelta(seconds=1))


@pytest.mark.safeguard
async def test_a_read_only_guest_may_be_looked_at_and_not_changed(
    database: Database, agent: Agent, now: datetime
) -> None:
    def require(kind: str) -> None:
        database.read_now(lambda tx: policies.require_allowed(tx, agent, kind, 101, now))

    await tell(database, now, read_only=["101"])
    require("investigation")
    require("readiness")
    for kind in ("reboot", "prune"):
        with pytest.raises(Conflict, match="changes of the target 101"):
            require(kind)
