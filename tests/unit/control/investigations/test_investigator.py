"""The turn loop: repeated turns, restarts, cancellation and silent agents."""

import asyncio
from dataclasses import replace
from datetime import timedelta
from functools import partial
from typing import Any

import pytest

from nanny_ops.control.accounts.principal import HostAgent
from nanny_ops.control.fleet import agent_decision
from nanny_ops.control.investigations.investigator import GRACE, REVOKED, Turn
from nanny_ops.control.orders import leases, order_service
from nanny_ops.errors import (
    BadRequest,
    Conflict,
    Fenced,
    Forbidden,
)
from nanny_ops.protocol.diagnosis import DiagnosticStep
from nanny_ops.protocol.operation import Ack
from tests.fakes.model import machine_output, resolution
from tests.unit.control.cluster_site import PERSON, TEAM
from tests.unit.control.investigations.site import AGENT, Model, Site


async def test_rules_find_the_cause_or_nothing(site: Site) -> None:
    ill = await site.run()
    assert (ill.status, ill.outcome, ill.provider, ill.diagnosis.causes[0].rule) == (
        "completed",
        "ok",
        "rules",
        "disk-full",
    )
    assert "/srv/data" in ill.resolution
    site.machine = partial(machine_output, full=False)
    assert (await site.run()).diagnosis.causes == []


@pytest.mark.parametrize(("full", "outcome"), [(True, "ok"), (False, "partial")])
async def test_a_lost_reading_makes_only_a_result_without_a_cause_partial(site: Site, full: bool, outcome: str) -> None:
    lost = {"status": "timeout", "exit_code": -1, "output": ""}
    site.machine = lambda command: lost if command.startswith("systemctl") else machine_output(command, full=full)
    ended = await site.run()
    assert ended.diagnosis.partial
    assert ended.outcome == outcome
    assert ("/srv/data" in ended.reason) == full


async def test_repeated_turns_and_restarts_get_the_same_answer(site: Site) -> None:
    key = site.place(vmid=100)
    answer = await site.turn(key)
    while isinstance(answer.content, DiagnosticStep):
        assert site.get(key).status == "in_progress"
        previous, answer = answer, await site.turn(key, answer)
        site.configure()
        assert await site.turn(key, previous) == await site.turn(key) == answer
    assert site.get(key).steps == answer.turn


async def test_two_control_planes_add_a_step_once(site: Site) -> None:
    key, both = site.place(), (site.investigator, replace(site.investigator))
    first, second = await asyncio.gather(*(plane.run_turn(AGENT, key, Turn("Debian", 0)) for plane in both))
    assert (first, len(site.transcript(key).steps)) == (second, 1)


async def waiting_for_model(site: Site) -> tuple[str, Model, asyncio.Task[Any]]:
    key, model = site.place(), Model(resolution())
    model.awake.clear()
    site.configure(model)
    agent = asyncio.create_task(site.run(key))
    await model.called.wait()
    return key, model, agent


async def test_an_agent_that_gives_up_does_not_cost_a_second_request(site: Site) -> None:
    key, model, agent = await waiting_for_model(site)
    agent.cancel()
    model.awake.set()
    assert ((await site.run(key)).provider, len(model.prompts)) == ("scripted", 1)


async def test_investigation_resumes_after_a_restart_during_a_model_call(site: Site) -> None:
    key, _, agent = await waiting_for_model(site)
    await site.investigator.stop()
    await asyncio.wait([agent])
    site.configure(Model(resolution()))
    site.received.clear()
    assert ((await site.run(key)).outcome, site.received) == ("ok", [])


async def test_a_late_answer_does_not_undo_a_cancellation(site: Site) -> None:
    key, model, agent = await waiting_for_model(site)
    site.write(lambda tx: order_service.cancel(tx, PERSON, key, site.now))
    model.awake.set()
    with pytest.raises(Conflict, match="cancelled"):
        await agent
    assert site.get(key).status == "cancelled"


async def test_unresponsive_agent_leaves_a_partial_diagnosis(site: Site) -> None:
    key = site.place(timeout_seconds=60)
    await site.turn(key, await site.turn(key, await site.turn(key)))
    for wait, status in ((GRACE, "in_progress"), (timedelta(seconds=60), "expired")):
        site.now += wait
        await site.investigator.expire_overdue()
        assert site.get(key).status == status
    diagnosis = site.get(key).diagnosis
    assert "did not continue" in diagnosis.partial
    assert diagnosis.causes[0].rule == "disk-full"


async def test_the_investigation_of_a_revoked_agent_ends_at_once(site: Site) -> None:
    key = site.place()
    await site.turn(key)
    site.write(lambda tx: agent_decision.revoke(tx, PERSON, AGENT.id, site.now))
    await site.investigator.expire_overdue()
    assert (site.get(key).status, site.get(key).diagnosis.partial) == ("expired", REVOKED)


async def test_turns_of_others_are_refused(site: Site) -> None:
    key = site.place(vmid=100)
    site.write(lambda tx: leases.acknowledge(tx, AGENT, key, Ack(state="running", claim="c"), site.now))
    for who, error in ((PERSON, Fenced), (HostAgent("a2", TEAM, "pve2"), Forbidden), (AGENT, BadRequest)):
        with pytest.raises(error):  # a shell would run a guest's commands on the host
            await site.investigator.run_turn(who, key, Turn("Debian", 0, uses_shell=True))
