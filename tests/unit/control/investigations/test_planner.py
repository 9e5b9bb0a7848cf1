"""Each limit and each failure of a model gives a partial result that names it."""

from datetime import timedelta

import pytest

from tests.fakes.model import resolution, step
from tests.unit.control.investigations.site import Model, Site


@pytest.mark.parametrize(
    ("answer", "settings", "reason"),
    [
        (step("uptime"), {"investigation_max_steps": 2}, "limit of 2 steps"),
        (step("uptime"), {"investigation_max_steps": 6}, "limit of 6 steps"),
        (step("uptime"), {"investigation_max_tokens": 100}, "limit of 100 tokens"),
        (step("bash -i"), {}, "not permitted"),
        ("It is probably the disk.", {}, "invalid answer twice"),
    ],
    ids=["steps of rules", "steps of a model", "tokens", "shell", "prose"],
)
async def test_the_findings_of_the_rules_remain(site: Site, answer: str, settings: dict[str, int], reason: str) -> None:
    site.configure(Model(answer), **settings)
    ended = await site.run()
    assert (ended.status, ended.outcome, ended.diagnosis.causes[0].rule) == ("completed", "partial", "disk-full")
    assert reason in ended.diagnosis.partial == ended.reason


async def test_investigation_ends_at_its_output_limit(site: Site) -> None:
    site.configure(investigation_max_bytes=2000)
    site.machine = lambda _: {"output": "x" * 1500}
    ended = await site.run()
    assert "2000 bytes" in ended.reason
    assert site.transcript(ended.id).output_bytes == 2000


@pytest.mark.parametrize("elapsed", [60, 59.99], ids=["between steps", "while the model works"])
async def test_investigation_ends_at_its_time_limit(site: Site, elapsed: float) -> None:
    model, key = Model(resolution()), site.place(timeout_seconds=60)
    model.awake.clear()
    site.configure(model)
    await site.turn(key)
    site.now += timedelta(seconds=elapsed)
    assert (await site.run(key)).reason == "The time limit of 60 s was reached."


async def test_a_model_cannot_hide_what_the_rules_found(site: Site) -> None:
    site.configure(Model(resolution("All is well.", found=False)))
    diagnosis = (await site.run()).diagnosis
    assert diagnosis.causes[0].rule == "disk-full"
    assert "/srv/data" in diagnosis.root_cause


async def test_a_target_on_which_nothing_ran_is_not_ok(site: Site) -> None:
    site.machine = lambda _: {"status": "failed", "error": "The guest stopped."}
    assert (await site.run()).outcome == "partial"


async def test_a_target_on_which_few_checks_ran_is_not_ok(site: Site) -> None:
    site.machine = lambda command: {"output": "1 +0000"} if command.startswith("date") else {"status": "timeout"}
    ended = await site.run()
    assert (ended.outcome, ended.reason[:25]) == ("partial", "Most checks could not run")
