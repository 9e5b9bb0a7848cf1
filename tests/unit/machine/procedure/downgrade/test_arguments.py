"""The services that a downgrade restarts beside those which the script finds."""

import pytest

from nanny_ops.machine.procedure import target_query
from nanny_ops.machine.procedure.downgrade import arguments
from nanny_ops.machine.procedure.downgrade.record import Entry
from nanny_ops.machine.procedure.health.sample import Sample
from nanny_ops.machine.procedure.health.unit import Unit
from tests.unit.machine.procedure.downgrade.apt_guest import AptGuest
from tests.unit.protocol.test_downgrade import update

pytestmark = pytest.mark.safeguard
ENTRIES = [Entry(update=update("app=1=2")), Entry(update=update("lib:i386=1=2"), services=["ran.service", "ran.mount"])]
FAILED = {"active": "failed", "sub": "failed"}


@pytest.mark.parametrize(
    ("unit", "use", "is_restarted"),
    [
        pytest.param(Unit(name="web.service"), "module lib", True, id="it has read a module"),
        pytest.param(Unit(name="web.service"), "called lib", False, id="it only calls a program"),
        pytest.param(Unit(name="ran.service"), "module vim", False, id="it uses another package"),
        pytest.param(Unit(name="redis.service"), "module lib", False, id="a running database"),
        pytest.param(Unit(name="redis.service", **FAILED), "called app", True, id="a failed database"),
        pytest.param(Unit(name="ran.service", active="inactive", sub="dead"), "module lib", False, id="stopped"),
        pytest.param(Unit(name="ran.service", **FAILED, exit_status=143), "module lib", False, id="ended by SIGTERM"),
        pytest.param(Unit(name="ran.service", **FAILED, exit_status=130), "module lib", False, id="ended by SIGINT"),
        pytest.param(Unit(name="ran.service", **FAILED), "", True, id="failed since the patch"),
        pytest.param(Unit(name="ran.service", sub="auto-restart"), "", True, id="failing again and again"),
        pytest.param(Unit(name="web.service", **FAILED), "", False, id="failed before the patch"),
        pytest.param(Unit(name="ran.mount", **FAILED), "", False, id="no service"),
    ],
)
def test_a_service_is_restarted_only_if_it_needs_the_old_version(
    guest: AptGuest, monkeypatch: pytest.MonkeyPatch, unit: Unit, use: str, is_restarted: bool
) -> None:
    guest.job["argv"], guest.answers["uses"] = ["--restart-services"], f"{unit.name} {use} 1\n"
    context = guest.workflow().context
    context.journal.note(profile_before=["end a"])
    monkeypatch.setattr(Sample, "units", {unit.name: unit})
    assert arguments.to_install(context, ENTRIES)[2:] == ([f"--restart-also={unit.name}"] if is_restarted else [])


def test_an_order_without_restarts_does_not_restart_a_lost_service(guest: AptGuest) -> None:
    assert arguments.to_install(guest.workflow().context, ENTRIES, ["web.service"])[2:] == []


@pytest.mark.parametrize(
    ("code", "output", "complete", "notes"),
    [(0, "", True, 0), (0, "unread", True, 1), (0, "", False, 1), (1, "", True, 1), (None, "", True, 1)],
)
def test_a_failed_reading_of_the_uses_is_said_once(
    guest: AptGuest, monkeypatch: pytest.MonkeyPatch, code: int | None, output: str, complete: bool, notes: int
) -> None:
    guest.job["argv"] = ["--restart-services"]
    context, answer = guest.workflow().context, target_query.QueryResult(code=code, output=output, complete=complete)
    monkeypatch.setattr(target_query, "run_queries", lambda *_: [answer])
    for _ in range(2):
        assert arguments.to_install(context, ENTRIES, ["web.service"])[2:] == ["--restart-also=web.service"]
    assert sum("could not be read" in note for note in context.notes) == notes
