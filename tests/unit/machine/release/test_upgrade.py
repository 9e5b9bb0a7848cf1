"""The steps of a release upgrade, and how each failure leaves the guest."""

from collections.abc import Callable, Sequence
from dataclasses import asdict, dataclass, field, replace
from pathlib import Path
from unittest.mock import Mock

import pytest

from nanny_ops.machine.interface.plan import Plan
from nanny_ops.machine.launch import pending_start
from nanny_ops.machine.procedure.workflow import Workflow
from nanny_ops.machine.release import apt_files, download, network, readiness
from nanny_ops.machine.release.upgrade import HALF_DONE, Upgrade
from nanny_ops.machine.run import ProcessResult
from nanny_ops.machine.targets.script_run import RunResult
from nanny_ops.machine.targets.target import Call
from nanny_ops.protocol.operation import Outcome
from nanny_ops.protocol.patch_report import restored
from nanny_ops.protocol.probe import Probe
from nanny_ops.protocol.readiness import Check, ReadinessReport, ServiceTrial
from nanny_ops.protocol.release_upgrade import ReleaseUpgrade
from tests.unit.machine.procedure.stage import LIST, UNIT, FakeScripts, FakeTarget, Play, ended, hook
from tests.unit.machine.procedure.test_workflow import go, outcomes

PLAN = Plan(protect="require-snapshot", probes=[Probe(kind="services"), UNIT], release_upgrade=ReleaseUpgrade())
CLUSTER = Check(name="postgresql", level="attention", text="It stays with 15.", after=True)
DOVECOT = Check(name="dovecot", level="blocker", text="Mail would stop.", remedy="Prepare it.")
READY = ReadinessReport(state="ready", distribution="debian", release="12", next_release="13", upgradable=True)
ADDRESS, ROUTE = "2: eth0 inet 192.0.2.2/24 scope global eth0\n", "route4 default via 192.0.2.1 dev eth0\n"
NOTES = b"""nanny-note {"kind": "system", "id": "debian", "version": "13"}
nanny-note {"kind": "inventory", "kernel": "6.1"}
nanny-note {"kind": "conffile", "path": "/etc/app.conf.dpkg-dist"}
"""


class Killed(BaseException):
    """Ends a supervisor."""


@dataclass
class Guest(FakeTarget):
    """Has one network with the old release, and another with the new one."""

    network: dict[str, str] = field(default_factory=lambda: dict.fromkeys("12", ADDRESS + ROUTE))
    hangs_with: str = ""
    removals: int = 0

    def one(self, argv: Sequence[str]) -> ProcessResult:
        script = argv[2] if argv[0] == "sh" else ""
        self.removals += argv[0] == "rm"
        if "readlink -f /sbin/init" in script and self.node.disk["app"] == self.hangs_with:
            return ended(255)
        if script.startswith("ip -o address"):
            return ended(0, self.network[self.node.disk["app"]].encode())
        if "uname -r" in script:
            return ended(0, b"kernel 6.12\nunneeded libold\nobsolete postgresql-15\n")
        return super().one(argv)


@dataclass
class Scripts(FakeScripts):
    downloaded: RunResult = field(default_factory=lambda: RunResult(Outcome.OK, "1 package.", ended(0, LIST)))

    def run(self, call: Call, *, on_start: Callable[[], None], prefix: str = "") -> RunResult:
        result = super().run(call, on_start=on_start, prefix=prefix)
        return self.downloaded if "--download-only" in call.arguments else result


class UpgradePlay(Play):
    found = READY

    def __post_init__(self) -> None:
        super().__post_init__()
        self.target: Guest = Guest(self.node)
        self.scripts: Scripts = Scripts()
        self.script = self.installs(RunResult(Outcome.OK, "1 package.", ended(0, NOTES + LIST)))

    def installs(self, result: RunResult) -> Callable[[], RunResult]:
        return lambda: self.node.disk.update(app="2") or result

    def workflow(self) -> Workflow:
        return Upgrade(self.context(), self._run_script, lambda: None)

    def power_calls(self) -> list[str]:
        return [path.rpartition("/")[2] for method, path in self.node.calls if method == "POST" and "/status/" in path]


@pytest.fixture
def play(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> UpgradePlay:
    made = UpgradePlay(tmp_path, PLAN)
    monkeypatch.setattr(readiness, "check", lambda _target, _pve: readiness.Checked(made.found))
    monkeypatch.setattr(apt_files, "write", lambda *_files, root: None)
    return made


def test_an_upgrade_downloads_before_its_snapshot_and_reboots_before_its_probes(play: UpgradePlay) -> None:
    play.plan, play.found = replace(PLAN, hooks=[hook("post")]), replace(READY, checks=[CLUSTER])
    play.found = replace(play.found, trials=[ServiceTrial(service="nginx", result="not_checked")])
    verdict, report = go(play)
    assert (verdict.outcome, verdict.reason) == (Outcome.OK, "Upgraded to Debian 13: 1 package.")
    assert list(outcomes(report)) == [
        *("preflight", "space", "readiness", "download", "protect", "baseline", "script", "hook-1"),
        *("reboot", "network", "probe", "clean", "restore", "release"),
    ]
    assert (play.power_calls(), play.target.removals, report.reboot_required) == (["shutdown", "start"], 1, False)
    assert report.installed is not None
    assert report.installed.kernel == "6.12"
    assert report.release_upgrade is not None
    tasks = [task.name for task in report.release_upgrade.to_do]
    assert tasks == ["postgresql", "new-configuration", "autoremove", "obsolete-packages"]
    assert restored(asdict(report)) == report


def test_the_next_patch_leaves_the_snapshot_of_an_upgrade(play: UpgradePlay) -> None:
    go(play)
    (kept,) = play.node.snapshots
    play.job_dir.rename(play.job_dir.with_name("ended"))
    patch = Play(play.directory, Plan(protect="require-snapshot"), play.node)
    patch.time.now += 5 * 86_400
    context = patch.context()
    Workflow(replace(context, job=replace(context.job, job_id="op-2")), patch._run_script, lambda: None).run()
    assert kept in play.node.snapshots
    assert len(play.node.snapshots) == 2


@pytest.mark.parametrize(
    ("found", "outcome", "words"),
    [
        (replace(READY, checks=[DOVECOT]), Outcome.REFUSED, "for Debian 13: dovecot. 'nanny-ops release-upgrade show"),
        (replace(READY, checks=[replace(DOVECOT, level="unknown")]), Outcome.REFUSED, "--override dovecot"),
        (replace(READY, release="11", next_release="12", upgradable=False), Outcome.REFUSED, "debian 11 cannot"),
        (ReadinessReport(state="unknown"), Outcome.REFUSED, "a system that cannot be read"),
        (ReadinessReport(state="current", distribution="debian", release="13"), Outcome.NOTHING_TO_DO, "13 already"),
    ],
)
def test_a_guest_that_is_not_ready_gets_no_download_and_no_snapshot(
    play: UpgradePlay, found: ReadinessReport, outcome: Outcome, words: str
) -> None:
    play.found, play.plan = found, replace(PLAN, release_upgrade=ReleaseUpgrade(overrides=["rabbitmq"]))
    verdict, report = go(play)
    assert (verdict.outcome, play.scripts.ran, play.scripts_run, play.node.snapshots) == (outcome, [], 0, {})
    assert words in verdict.reason
    assert report.release_upgrade is not None
    assert report.release_upgrade.readiness == found


def test_an_override_passes_its_blocker_and_is_reported(play: UpgradePlay) -> None:
    play.found = replace(READY, checks=[DOVECOT])
    play.plan = replace(PLAN, release_upgrade=ReleaseUpgrade(overrides=["dovecot", "rabbitmq"]))
    verdict, report = go(play)
    assert report.release_upgrade is not None
    assert (verdict.outcome, report.release_upgrade.overridden) == (Outcome.OK, ["dovecot"])


@pytest.mark.parametrize(("code", "outcome"), [(100, Outcome.SCRIPT_FAILED), (download.REFUSES, Outcome.REFUSED)])
def test_a_failed_download_is_removed_and_nothing_else_happens(play: UpgradePlay, code: int, outcome: Outcome) -> None:
    play.scripts.downloaded = RunResult(Outcome.SCRIPT_FAILED, "No mirror.", ended(code))
    verdict, _ = go(play)
    assert (verdict.outcome, play.scripts_run, play.node.snapshots, play.target.removals) == (outcome, 0, {}, 1)


@pytest.mark.parametrize("outcome", [Outcome.SCRIPT_FAILED, Outcome.TIMED_OUT, Outcome.UNKNOWN])
def test_an_upgrade_that_stops_halfway_is_rolled_back_though_its_services_run(
    play: UpgradePlay, outcome: Outcome
) -> None:
    play.script = play.installs(RunResult(outcome, "It ended.", ended(100, NOTES + LIST)))
    verdict, report = go(play)
    assert (verdict.outcome, play.node.disk["app"], play.node.running) == (Outcome.ROLLED_BACK, "1", True)
    assert HALF_DONE in verdict.reason
    assert report.release_upgrade is not None
    assert (report.system, report.installed, report.release_upgrade.to_do, play.target.removals) == (None, None, [], 1)


def test_an_upgrade_in_which_dpkg_stops_is_looked_at_before_its_rollback(play: UpgradePlay) -> None:
    failed = b'nanny-note {"kind": "failed", "name": "app", "decisive": true, "line": "Fatal: no such setting"}\n'
    install = play.installs(RunResult(Outcome.SCRIPT_FAILED, "It ended.", ended(100, failed + LIST)))
    serving = play.target.serving

    def follow_the_disk() -> None:
        play.target.serving = serving.replace("running", "failed") if play.node.disk["app"] == "2" else serving

    play.script, play.target.before = install, follow_the_disk
    verdict, report = go(play)
    assert (verdict.outcome, [suspect.name for suspect in report.suspects]) == (Outcome.ROLLED_BACK, ["app"])
    assert "The installation stopped at app. app.service has failed." in verdict.reason
    assert report.evidence[0].line == "Fatal: no such setting"


def test_an_installation_that_meets_a_lock_is_neither_rebooted_nor_rolled_back(play: UpgradePlay) -> None:
    play.script = lambda: RunResult(
        Outcome.BLOCKED, "Locked.", ended(5, b'nanny-note {"kind":"ended","how":"blocked"}')
    )
    assert (go(play)[0].outcome, play.power_calls()) == (Outcome.BLOCKED, [])


def test_a_guest_that_the_node_does_not_start_with_the_new_release_is_rolled_back(play: UpgradePlay) -> None:
    def refuse_new_release(_method: str, _path: str) -> None:
        play.node.faults = {"vzstart": "unsupported debian version"} if play.node.disk["app"] == "2" else {}

    play.node.before = refuse_new_release
    verdict, _ = go(play)
    assert (verdict.outcome, play.node.running) == (Outcome.ROLLED_BACK, True)
    assert "unsupported debian version" in verdict.reason
    assert pending_start.list_pending(pending_start.folder_of(play.job_dir.parent)) == []


def test_a_guest_that_starts_on_another_node_is_not_waited_for_here(
    play: UpgradePlay, monkeypatch: pytest.MonkeyPatch
) -> None:
    def start_elsewhere(*_guest: object, **_how: object) -> None:
        play.node.where = "pve2"
        play.node.running = False

    monkeypatch.setattr("nanny_ops.machine.proxmox.power.reboot", start_elsewhere)
    _, report = go(play)
    assert report.end == "out_of_sight"
    assert sum(play.time.slept) < 900


def test_a_guest_that_runs_no_program_after_its_reboot_is_rolled_back(play: UpgradePlay) -> None:
    play.target.hangs_with = "2"
    verdict, _ = go(play)
    assert verdict.outcome == Outcome.ROLLED_BACK
    assert "runs no program" in verdict.reason


def test_a_healthy_guest_that_does_not_shut_down_is_kept_and_reported_as_not_rebooted(play: UpgradePlay) -> None:
    play.node.faults["vzshutdown"] = "timeout"
    verdict, report = go(play)
    assert (verdict.outcome, play.node.disk["app"], report.reboot_required) == (Outcome.NOT_REBOOTED, "2", True)


@pytest.mark.parametrize("left", ["", ADDRESS], ids=["nothing", "no default route"])
def test_a_guest_that_is_cut_off_is_rolled_back(play: UpgradePlay, left: str) -> None:
    play.target.network["2"] = left
    verdict, _ = go(play)
    assert verdict.outcome == Outcome.ROLLED_BACK
    assert "route default (IPv4) is gone" in verdict.reason


def test_a_lost_second_route_is_reported_as_a_loss_without_a_rollback(play: UpgradePlay) -> None:
    play.target.network["1"] += "route4 198.51.100.0/24 via 192.0.2.9 dev eth0\n"
    verdict, report = go(play)
    assert (verdict.outcome, report.changed_services(lost=True)) == (Outcome.OK, ["the route 198.51.100.0/24 is gone"])


def test_a_network_that_cannot_be_compared_is_not_called_good(
    play: UpgradePlay, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(network, "_read", Mock(side_effect=[network.parse(ADDRESS), OSError(5, "Input/output error")]))
    assert go(play)[1].changed_services(lost=True) == ["the addresses cannot be read"]


def test_without_a_snapshot_a_broken_guest_is_unhealthy(play: UpgradePlay) -> None:
    play.plan, play.node.can_snapshot, play.target.works_with = replace(PLAN, protect="prefer-snapshot"), False, ("1",)
    assert go(play)[0].outcome is Outcome.UNHEALTHY


def test_a_stopped_guest_is_upgraded_and_stopped_again(play: UpgradePlay) -> None:
    play.plan, play.node.running = replace(PLAN, start_stopped=True), False
    assert (go(play)[0].outcome, play.power_calls()) == (Outcome.OK, ["start", "shutdown", "start", "shutdown"])


def test_a_supervisor_that_is_killed_after_the_shutdown_is_followed_by_one_that_starts_the_guest(
    play: UpgradePlay, monkeypatch: pytest.MonkeyPatch
) -> None:
    def kill(_method: str, path: str) -> None:
        if path.endswith("/start"):
            monkeypatch.setattr("nanny_ops.machine.procedure.journal.Journal._write", lambda *_line: None)
            raise Killed

    play.node.before = kill
    with pytest.raises(Killed):
        go(play)
    assert [entry.vmid for entry in pending_start.list_pending(pending_start.folder_of(play.job_dir.parent))] == [101]
    monkeypatch.undo()
    play.node.before = lambda _method, _path: None
    verdict, _ = go(play, resume=True)
    assert (verdict.outcome, play.scripts_run, play.power_calls()) == (Outcome.OK, 1, ["shutdown", "start"])
