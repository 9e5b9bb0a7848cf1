"""Each job keeps its profiles, and a patch tells what the target no longer serves."""

import json
from dataclasses import replace
from pathlib import Path

import pytest

from nanny_ops.machine.interface.plan import Plan
from nanny_ops.machine.launch.profile_store import ProfileStore
from nanny_ops.machine.targets.script_run import RunResult
from nanny_ops.protocol.operation import Outcome
from nanny_ops.protocol.probe import Probe
from tests.unit.machine.procedure.stage import LIST, Play, ended, hook

BROKER = "service broker.service running broker broker.service"
PUBLIC, LOCAL = (f"port tcp/1883 {host} broker broker.service" for host in ("0.0.0.0", "127.0.0.1"))
LOST = "TCP port 1883 of broker.service listened on 0.0.0.0 and now listens only on 127.0.0.1"


def printed(**stages: list[str]) -> bytes:
    notes = [{"kind": "profile", "stage": stage, "rows": [*rows, "end a"]} for stage, rows in stages.items()]
    return b"".join(b"nanny-note " + json.dumps(note).encode() + b"\n" for note in notes) + LIST


def play_of(directory: Path, stdout: bytes, plan: Plan | None = None, **more: bool) -> Play:
    return Play(directory, plan or Plan(), script=lambda: RunResult(Outcome.OK, "1 package.", ended(0, stdout)), **more)


def kept(play: Play) -> dict[str, bool]:
    """Return each kept row, and whether the last profile had it."""
    history = ProfileStore(play.directory).read(play.node.vmid)
    assert history is not None
    return {entry.item.row: entry.missed is None for entry in history.entries}


def count_calls(play: Play) -> list[None]:
    calls: list[None] = []
    play.target.before = lambda: calls.append(None)
    return calls


def test_a_check_keeps_its_profile_without_a_call_and_compares_nothing(tmp_path: Path) -> None:
    play = play_of(tmp_path, printed(before=[BROKER, PUBLIC, "page http://localhost/ 200,a - -"]), dry_run=True)
    calls, workflow = count_calls(play), play.workflow()
    verdict = workflow.run_plain(seal="", began="")
    assert (verdict.reason, workflow.report(verdict).service_changes, calls) == ("1 package.", None, [])
    assert kept(play) == {BROKER: True, PUBLIC: True}


def test_lost_service_is_reported_without_a_probe_or_extra_call(tmp_path: Path) -> None:
    plain = play_of(tmp_path / "plain", LIST)
    play = play_of(tmp_path / "lost", printed(before=[BROKER, PUBLIC], after=[BROKER, LOCAL]))
    calls = [count_calls(one) for one in (plain, play)]
    without, workflow = plain.workflow(), play.workflow()
    assert without.report(without.run()).service_changes is None
    verdict = workflow.run()
    assert (verdict.outcome, verdict.reason) == (Outcome.OK, f"1 package. Lost since the patch: {LOST}.")
    assert workflow.report(verdict).changed_services(lost=True) == [LOST]
    assert kept(play) == {BROKER: True, PUBLIC: False, LOCAL: True}
    assert calls[0] == calls[1]
    assert play.workflow().resume().reason == verdict.reason


@pytest.mark.parametrize("on_failure", ["must-succeed", "always"])
def test_service_restarted_by_a_post_hook_is_not_reported_as_lost(tmp_path: Path, on_failure: str) -> None:
    play = play_of(tmp_path, printed(before=[BROKER], after=[]), Plan(hooks=[hook("post", on_failure)]))
    play.target.serving = f"{BROKER}\nend a\n"
    workflow = play.workflow()
    assert workflow.report(workflow.run()).service_changes == []


def test_services_probe_rolls_back_a_loss_and_clears_the_changes(tmp_path: Path) -> None:
    play = play_of(tmp_path, LIST, Plan(protect="require-snapshot", probes=[Probe(kind="services")]))

    def serve() -> None:
        play.target.serving = f"{PUBLIC if play.node.disk['app'] == '1' else LOCAL}\nend a\n"

    play.target.before, play.script = serve, None
    workflow = play.workflow()
    verdict = workflow.run()
    assert (verdict.outcome, workflow.report(verdict).service_changes) == (Outcome.ROLLED_BACK, [])
    assert LOST in verdict.reason
    assert kept(play) == {PUBLIC: True}


def test_a_page_that_passes_its_probe_with_another_type_is_lost(tmp_path: Path) -> None:
    play = play_of(tmp_path, printed(before=[], after=[]), Plan(probes=[Probe(kind="http", url="http://localhost/")]))
    types, others = iter(["text/html", "application/x-httpd-php"]), play.target.one

    def fetch(argv):
        head = f"HTTP/1.1 200 OK\r\nContent-Type: {next(types)}\r\n\r\n" if argv[0] == "curl" else ""
        return ended(0, head.encode()) if head else others(argv)

    play.target.one = fetch  # type: ignore[method-assign]
    workflow = play.workflow()
    workflow.context.job = replace(workflow.context.job, guest="qemu")
    assert workflow.run().reason.endswith("text/html and now gives status 200 with the type application/x-httpd-php.")


def test_failure_to_save_the_profile_is_only_a_note(tmp_path: Path) -> None:
    play = play_of(tmp_path, printed(before=[BROKER], after=[BROKER]))
    (tmp_path / "profiles").write_text("")
    workflow = play.workflow()
    verdict = workflow.run()
    assert (verdict.outcome, workflow.report(verdict).service_changes) == (Outcome.OK, [])
    assert "could not be kept" in workflow.report(verdict).notes[-1]
