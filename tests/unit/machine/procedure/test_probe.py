"""Probes: what cannot be told is not healthy, what was ill before is not blamed on the change."""

from dataclasses import replace
from pathlib import Path

import pytest

from nanny_ops.machine.interface.plan import Plan
from nanny_ops.machine.procedure import probe
from nanny_ops.protocol.probe import Probe
from tests.unit.machine.procedure.stage import UNIT, Play, ended

SERVICES = Probe(kind="services")


def test_services_probe_fails_when_a_baseline_service_stops(tmp_path: Path) -> None:
    play = Play(tmp_path, Plan(probes=[SERVICES]))
    context = play.context()
    probe.baseline(context)
    assert [one.healthy for one in probe.run_probes(context, "after")] == [True]
    play.target.serving = "port tcp/80 0.0.0.0 - -\nend a\n"
    (result,) = probe.run_until_healthy(context, "after")
    assert (result.healthy, result.reason) == (False, "app.service no longer runs.")


@pytest.mark.parametrize(
    ("one", "done", "healthy"),
    [
        (UNIT, ended(0, b"active\n"), True),
        (UNIT, ended(3, b"failed\n"), False),
        (UNIT, ended(127), None),
        (Probe(kind="command", argv=["check"]), ended(0), True),
        (Probe(kind="command", argv=["check"]), ended(2, stderr=b"bad"), False),
        (Probe(kind="command", argv=["check"]), ended(None, timed_out=True), None),
        (Probe(kind="load", most=1.0), ended(0, b"1.50\n2\n"), True),
        (Probe(kind="load", most=1.0), ended(0, b"1.50\n1\n"), False),
        (Probe(kind="load", most=1.0), ended(255), None),
        (Probe(kind="tcp", host="127.0.0.1", port=1, timeout_seconds=1), ended(0), False),
        (Probe(kind="http", url="http://192.0.2.1.invalid/", timeout_seconds=1), ended(0), False),
        (Probe(kind="tcp", port=1), ended(0), None),
    ],
)
def test_each_probe_kind_is_healthy_unhealthy_or_unknown(
    tmp_path: Path, one: Probe, done, healthy: bool | None
) -> None:
    play = Play(tmp_path, Plan(probes=[one]))
    play.target.one = lambda argv: done  # type: ignore[method-assign]
    (result,) = probe.run_probes(play.context(), "after")
    assert result.healthy is healthy
    assert result.name.startswith(one.kind)


def test_a_service_that_needs_a_moment_gets_it_and_no_more(tmp_path: Path) -> None:
    play = Play(tmp_path, Plan(probes=[UNIT]))
    context = play.context()
    play.target.works_with = ()
    assert not probe.run_until_healthy(context, "after")[0].healthy
    assert sum(play.time.slept) == pytest.approx((probe.TRIES - 1) * probe.PAUSE)
    play.target.works_with = ("1",)
    assert probe.run_until_healthy(context, "after")[0].healthy


def test_probe_failing_at_baseline_is_not_newly_unhealthy(tmp_path: Path) -> None:
    play = Play(tmp_path, Plan(probes=[UNIT, replace(UNIT, unit="b.service")]))
    play.target.works_with = ()
    context = play.context()
    assert "Not healthy before" in probe.baseline(context)
    assert probe.newly_unhealthy(context, probe.run_probes(context, "after")) == []


def test_a_round_is_one_call_whatever_it_asks(tmp_path: Path) -> None:
    kinds = [UNIT, SERVICES, Probe(kind="load", most=9.0), Probe(kind="command", argv=["true"]), SERVICES, UNIT]
    play = Play(tmp_path, Plan(probes=kinds))
    calls: list[None] = []
    play.target.before = lambda: calls.append(None)
    context = play.context()
    probe.baseline(context)
    probe.run_until_healthy(context, "after")
    assert len(calls) == 2


def test_a_machine_is_asked_inside_for_its_own_ports_alone(tmp_path: Path) -> None:
    ports = [Probe(kind="tcp", port=22), Probe(kind="tcp", host="127.0.0.1", port=1, timeout_seconds=1)]
    play = Play(tmp_path, Plan(probes=ports))
    play.target.one = lambda argv: ended(0, b"listens\n" if argv[-1] == "0016" else b"")  # type: ignore[method-assign]
    context = play.context()
    context.job = replace(context.job, guest="qemu")
    assert [one.healthy for one in probe.run_probes(context, "after")] == [True, False]


def test_the_report_names_the_running_services_that_are_enabled(tmp_path: Path) -> None:
    play = Play(tmp_path, Plan(probes=[SERVICES]))
    play.target.serving = f"boot db@main.service\nboot app.service\n{play.target.serving}"
    workflow = play.workflow()
    assert workflow.report(workflow.run()).boot_services == ["app.service", "db@main.service"]


def test_a_job_of_an_earlier_release_is_finished_with_its_list_of_services(tmp_path: Path) -> None:
    play = Play(tmp_path, Plan(probes=[SERVICES]))
    context = play.context()
    context.journal.note(services_before=["app.service", "port 80"])
    assert probe.run_probes(context, "after")[0].healthy
    play.target.serving = "end a\n"
    assert probe.run_until_healthy(context, "after")[0].healthy is False
