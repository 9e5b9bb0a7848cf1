import pytest

from tests.unit.control.assistant.site import Site


@pytest.mark.parametrize(
    "question",
    [
        "patch web1 next month",
        "patch web1 every sunday",
        "patch web1 after the backup",
        "patch web1 at 25:00",
        "patch web1 in 2 weeks",
        "patch web1 on march 3",
        "reboot web1 tonight",
    ],
)
async def test_an_unclear_time_never_becomes_now(known: Site, question: str) -> None:
    assert (await known.ask(question)).pending_actions == []


async def test_unknown_software_is_looked_for(known: Site) -> None:
    assert (await known.ask("are we affected by log4j?")).evidence[0].arguments == {"packages": ["log4j"]}


async def test_a_period_is_cut_to_the_history_that_is_kept(known: Site) -> None:
    assert (await known.ask("what was idle last year?")).evidence[0].arguments == {"days": 90}
