"""A target is rebooted once, proved by another boot marker alone, killed by no order that does not say so."""

from collections.abc import Callable
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any
from unittest.mock import Mock

import pytest

from nanny_ops.errors import MachineError, ProxmoxError, VerbRefused
from nanny_ops.machine.guest_starter import Starter
from nanny_ops.machine.interface.verbs import JobResult, RebootJob
from nanny_ops.machine.jobs import reboot_job
from nanny_ops.machine.jobs.reboot_job import RebootRun, shutdown_seconds
from nanny_ops.machine.launch import job_store, pending_start
from nanny_ops.machine.procedure.journal import Journal
from nanny_ops.machine.procedure.next_boot import NextBoot
from nanny_ops.machine.proxmox import quorum, storage_server
from nanny_ops.machine.proxmox.pvesh import Pvesh
from nanny_ops.machine.run import ProcessResult
from nanny_ops.machine.system import boot
from nanny_ops.protocol.logic.step_end import StepEnd
from tests.fakes.guest_node import GuestNode
from tests.fakes.proxmox import refused
from tests.fakes.pvesh import Programs
from tests.unit.machine.proxmox.recorded import Time

NOON = datetime(2026, 1, 1, 12, tzinfo=UTC)
GUEST = RebootJob(job_id="r-1", vmid=101, reason="", timeout_seconds=600)
HOST = replace(GUEST, vmid=None, reason="new kernel")


class Stage:
    """One order, with what a supervisor writes down before it carries one out."""

    def __init__(self, folder: Path, node: GuestNode | None = None, job: RebootJob = GUEST) -> None:
        self.programs, self.time, self.later = Programs(node or GuestNode()), Time(), list[Path]()
        self.jobs, self.job = folder / "jobs", job
        job_store.write_order(self.jobs, job)
        Journal(self.directory).note(seal="", began="2026-01-01T12:00:00.000Z")
        self.life, self.obeys, self.says, self.asked = 1, True, "", list[list[str]]()
        self.votes = ""
        self.next_boot = NextBoot()
        #: Until when a job of the guest runs.
        self.job_ends = 0.0

    def mark(self, _kind: str, vmid: int | None, **_how: Any) -> str:
        """Return a marker that changes with each reboot; a guest that is down has none."""
        if vmid is None:
            return f"life-{self.life}"
        if not self.programs.node.running:
            raise MachineError("It is down.")
        return f"life-{self.life}-{self.programs.orders.count('start')}"

    def run(self, argv: list[str], **how: Any) -> ProcessResult:
        if argv[0] == "pvecm":
            return ProcessResult(argv=tuple(argv), exit_code=0, stdout=self.votes.encode(), stderr=b"")
        if self.job.vmid is None and argv[:3] == ["pvesh", "get", "/cluster/status"]:
            alone = b'[{"type": "node", "name": "pve1", "id": "node/pve1"}]'
            return ProcessResult(argv=tuple(argv), exit_code=0, stdout=alone, stderr=b"")
        if argv[0] != "systemctl":
            return self.programs(argv, **how)
        self.asked.append(argv)
        self.life += self.obeys
        return ProcessResult(argv=tuple(argv), exit_code=1 if self.says else 0, stdout=b"", stderr=self.says.encode())

    def execute(self, release: Callable[[], None] = lambda: None) -> JobResult:
        """Do what a new supervisor does, with nothing but what is on the disk."""
        rebooted = RebootRun(
            self.directory,
            self.job,
            Journal(self.directory),
            {},
            self.run,
            lambda: NOON + timedelta(seconds=self.time.now - 1000),
            self.time.pace,
            self.mark,
            self.later.append,
            check_next_boot=lambda: self.next_boot,
            read_jobs=lambda: ["dump-shop (cron or at)"] if self.time.now < self.job_ends else [],
        )
        return rebooted.execute(release)

    @property
    def directory(self) -> Path:
        return self.jobs / "r-1"

    @property
    def begun(self) -> bool:
        return (self.directory / "started").exists()

    @property
    def pending(self) -> list[int]:
        return [one.vmid for one in pending_start.list_pending(self.jobs.with_name("starts"))]


@pytest.mark.parametrize(
    ("nodes", "votes", "reason"),
    [
        (3, (3, 3, 2, 1), ""),
        (3, (3, 2, 2, 1), "would leave 1 of 3 votes"),
        (3, (4, 4, 3, 2), "would leave 2 of 4 votes"),
        (2, (3, 3, 2, 1), ""),  # with a QDevice
        (2, (3, 2, 2, 1), "would leave 1 of 3 votes"),  # whose server is down
        (3, (5, 3, 3, 1), "would leave 2 of 5 votes"),  # the same with the algorithm lms
        (3, ("?",) * 4, "is corosync running"),
        (1, ("?",) * 4, ""),
    ],
)
def test_a_node_counts_the_votes_that_would_be_left(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, nodes: int, votes: tuple[object, ...], reason: str
) -> None:
    def get(_api: Pvesh, path: str) -> Any:
        if "ceph" in path:
            raise ProxmoxError("No Ceph.", reason="binary not installed: /usr/bin/ceph-mon")
        return [{"type": "node", "name": f"pve{number}", "online": 1, "local": not number} for number in range(nodes)]

    text = (
        "Expected votes:   {}\nTotal votes:      {}\nQuorum:           {}\n0x00000001   {}  A,V,NMW 192.0.2.11 (local)"
    )
    monkeypatch.setattr(Pvesh, "get", get)
    stage = Stage(tmp_path, job=replace(HOST, keep_quorum=True))
    stage.votes = text.format(*votes)
    result = stage.execute()
    assert (result.outcome, bool(stage.asked)) == (("blocked", False) if reason else ("ok", True))
    assert reason in result.reason


def test_a_host_is_asked_once_and_proved_by_another_marker(tmp_path: Path) -> None:
    stage = Stage(tmp_path, job=HOST)
    for _ in range(3):  # as by the supervisor after the boot
        result = stage.execute()
        assert (result.outcome, result.before, result.after) == ("ok", "life-1", "life-2")
    assert stage.asked == [["systemctl", "reboot", "--message=nanny-ops: new kernel (r-1)"]]
    assert (stage.directory / "started").read_text() == boot.identity()


@pytest.mark.rows("F14")
def test_a_host_that_only_answers_has_not_rebooted(tmp_path: Path) -> None:
    stage = Stage(tmp_path, job=HOST)
    stage.obeys = False
    result = stage.execute()
    assert (result.outcome, result.before, result.after) == ("not_rebooted", "life-1", "life-1")
    assert "molly-guard" in result.reason
    assert 600 <= stage.time.now - 1000 < 610


@pytest.mark.parametrize("job", [HOST, GUEST], ids=["host", "guest"])
@pytest.mark.parametrize(
    ("end", "after_patch"),
    [(StepEnd.NEXT_BOOT_UNSAFE, False), (StepEnd.NEXT_BOOT_UNSAFE, True), (StepEnd.NEXT_BOOT_UNREAD, True)],
)
def test_an_unproven_next_boot_is_rebooted_only_with_force(
    tmp_path: Path, job: RebootJob, end: StepEnd, after_patch: bool
) -> None:
    job = replace(job, after_patch=after_patch)
    stage = Stage(tmp_path / "refused", job=job)
    stage.next_boot = NextBoot(end, "It lacks r8125.")
    result = stage.execute()
    assert (result.outcome, result.end) == ("blocked", end)
    assert "r8125" in result.reason
    assert not stage.begun
    forced = Stage(tmp_path / "forced", job=replace(job, force=True))
    forced.next_boot = stage.next_boot
    forced.execute()
    assert forced.begun


@pytest.mark.parametrize("job", [HOST, GUEST], ids=["host", "guest"])
def test_a_reboot_by_hand_goes_ahead_with_a_remark_if_the_check_cannot_run(tmp_path: Path, job: RebootJob) -> None:
    stage = Stage(tmp_path, job=job)
    stage.next_boot = NextBoot(StepEnd.NEXT_BOOT_UNREAD, "It is silent.")
    for _ in range(2):  # the second time as by the supervisor after a host's boot
        result = stage.execute()
        assert result.outcome == "ok"
        assert result.reason.endswith("It is silent.")


def test_inhibited_host_reboot_fails_without_waiting(tmp_path: Path) -> None:
    stage = Stage(tmp_path, job=HOST)
    stage.obeys, stage.says = False, "noise\nOperation inhibited by ups\n"
    for _ in range(2):
        result = stage.execute()
        assert result.outcome == "not_rebooted"
        assert "systemctl reboot ended with exit code 1: Operation inhibited by ups" in result.reason
    assert (stage.time.now, len(stage.asked)) == (1000, 1)


@pytest.mark.parametrize(
    ("error", "outcome"),
    [
        (VerbRefused("It is stopped.", outcome="target_stopped"), "target_stopped"),
        (MachineError("Down."), "agent_error"),
    ],
)
def test_a_target_without_a_marker_is_not_touched(tmp_path: Path, error: MachineError, outcome: str) -> None:
    stage = Stage(tmp_path, job=HOST)

    def fail(*_target: Any, **_how: Any) -> str:
        raise error

    stage.mark = fail  # type: ignore[method-assign]
    assert (stage.execute().outcome, stage.begun, stage.asked) == (outcome, False, [])


def test_the_reason_is_one_short_line_and_the_shutdown_leaves_time_to_start(tmp_path: Path) -> None:
    stage = Stage(tmp_path, job=replace(HOST, reason="a\nb" + "x" * 900))
    stage.execute()
    assert stage.asked[0][2].startswith("--message=nanny-ops: a bxxx")
    assert len(stage.asked[0][2]) < 300
    assert [shutdown_seconds(replace(GUEST, timeout_seconds=seconds)) for seconds in (30, 300, 3600)] == [20, 240, 3540]


@pytest.mark.rows("PVE-29")
@pytest.mark.parametrize(
    ("node", "why"),
    [
        (GuestNode(lock="backup"), "container 101 is locked (backup)"),
        (GuestNode(quorate=False), "no quorum"),
        (GuestNode(where="pve2"), "has moved to pve2"),
    ],
    ids=["locked", "no quorum", "elsewhere"],
)
def test_reboot_is_blocked_when_the_guest_could_not_start_again(tmp_path: Path, node: GuestNode, why: str) -> None:
    stage = Stage(tmp_path, node)
    result = stage.execute()
    assert (result.outcome, stage.begun, stage.programs.orders, stage.pending) == ("blocked", False, [], [])
    assert why in result.reason
    assert result.reason.endswith("Nothing was started.")


def test_a_container_is_shut_down_with_the_orders_time_and_started(tmp_path: Path) -> None:
    stage = Stage(tmp_path)
    for _ in range(2):  # the second time nothing is asked any more
        result = stage.execute()
        assert (result.outcome, stage.pending) == ("ok", [])
        assert stage.programs.orders == ["shutdown", "start"]
    shutdown = next(argv for argv in stage.programs.ran if argv[2].endswith("/shutdown"))
    assert shutdown[3:7] == ["--timeout", "540", "--forceStop", "0"]


def test_guest_that_does_not_shut_down_is_watched_but_not_forced_off(tmp_path: Path) -> None:
    stage = Stage(tmp_path, GuestNode(faults={"vzshutdown": "container did not stop"}))
    result = stage.execute()
    assert (result.outcome, stage.programs.node.running, stage.programs.orders) == ("not_rebooted", True, ["shutdown"])
    assert "not forced off" in result.reason
    assert (stage.pending, stage.later) == ([101], [tmp_path / "starts"])


def once_down(node: GuestNode, act: Callable[[], None]) -> None:
    """Let something happen between a guest's shutdown and its start."""

    def before(_method: str, path: str) -> None:
        if path.endswith("/start"):
            act()

    node.before = before


@pytest.mark.rows("PVE-29")
@pytest.mark.parametrize("comes_up", [False, True])
def test_guest_that_cannot_start_is_target_stopped_unless_it_comes_up_in_time(tmp_path: Path, comes_up: bool) -> None:
    node = GuestNode()
    stage = Stage(tmp_path, node)

    def lose() -> None:
        raise refused(500, "cluster not ready - no quorum?", "start")

    def release() -> None:  # what starts it later can have the guest only now
        node.running = comes_up
        stage.life += comes_up

    once_down(node, lose)
    result = stage.execute(release)
    assert result.outcome == ("ok" if comes_up else "target_stopped")
    assert stage.pending == ([] if comes_up else [101])
    if not comes_up:
        assert stage.later == [tmp_path / "starts"]
        assert "has no quorum" in result.reason
        assert result.reason.endswith("The guest will be started again as soon as possible.")


def test_reboot_killed_after_shutdown_leaves_a_pending_start(tmp_path: Path) -> None:
    node = GuestNode()
    stage = Stage(tmp_path, node)

    def die() -> None:
        raise KeyboardInterrupt

    once_down(node, die)
    with pytest.raises(KeyboardInterrupt):
        stage.execute()
    assert (node.running, stage.pending) == (False, [101])

    get = node.get

    def tasks(path: str, /, **parameters: Any) -> Any:
        found = [{"type": "vzshutdown", "id": "101"}] if float(parameters.get("since", 0)) < 1000 else []
        return found if path.endswith("/tasks") else get(path, **parameters)

    node.get, node.before = tasks, lambda _method, _path: None  # type: ignore[method-assign]
    Starter(stage.jobs.with_name("starts"), Pvesh(stage.programs), pace=stage.time.pace).run()
    assert (node.running, stage.pending) == (True, [])
    assert (stage.execute().outcome, stage.programs.orders.count("shutdown")) == ("ok", 1)


def test_reboot_killed_before_its_request_asks_again(tmp_path: Path) -> None:
    node = GuestNode()
    stage = Stage(tmp_path, node)

    def die(_method: str, path: str) -> None:
        if path.endswith("/shutdown"):
            raise KeyboardInterrupt

    node.before = die
    with pytest.raises(KeyboardInterrupt):
        stage.execute()
    assert (stage.begun, node.running) == (True, True)
    node.before = lambda _method, _path: None
    assert (stage.execute().outcome, stage.programs.orders[-2:], stage.pending) == ("ok", ["shutdown", "start"], [])


def test_pmxcfs_is_asked_for_the_quorum(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(quorum, "of_files", lambda _root=None: True)
    assert Stage(tmp_path, GuestNode(quorate=False)).execute().outcome == "ok"


def test_pvesh_failure_prevents_the_reboot(tmp_path: Path) -> None:
    node = GuestNode()

    def fail(_method: str, _path: str) -> None:
        raise ProxmoxError("ipcc_send_rec failed: Connection refused")

    node.before = fail
    assert "ipcc_send_rec" in Stage(tmp_path, node).execute().reason
    assert node.running


@pytest.mark.parametrize(
    ("present", "managed", "reason"), [(2, False, ""), (2, True, "resets itself"), (1, False, "would leave 0 of 2")]
)
def test_one_of_two_nodes_may_cost_quorum_only_without_ha(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, present: int, managed: bool, reason: str
) -> None:
    def get(_api: Pvesh, path: str) -> Any:
        if "ceph" in path:
            raise ProxmoxError("No Ceph.", reason="binary not installed: /usr/bin/ceph-mon")
        if "/ha/" in path:
            return [{"type": "service", "sid": "ct:101", "node": "pve1", "state": "started"}] * managed
        return [{"type": "node", "name": f"pve{number}", "online": 1, "local": not number} for number in range(2)]

    monkeypatch.setattr(Pvesh, "get", get)
    stage = Stage(tmp_path, job=replace(HOST, keep_quorum=True, allow_quorum_loss=True))
    stage.votes = f"Expected votes:  2\nTotal votes:  {present}\nQuorum:  2\n0x00000001  1 192.0.2.11 (local)"
    result = stage.execute()
    assert result.outcome == ("blocked" if reason else "ok")
    assert reason in result.reason


@pytest.mark.parametrize("after_patch", [False, True])
def test_a_stored_reboot_says_whether_it_follows_a_patch(tmp_path: Path, after_patch: bool) -> None:
    stage = Stage(tmp_path, job=replace(GUEST, after_patch=after_patch))
    assert job_store.read_order(stage.directory) == stage.job


@pytest.mark.parametrize(
    ("served", "answer", "end"),
    [
        (["pbs"], "A backup is writing.", StepEnd.LOCKED),
        (["pbs"], ProxmoxError("got timeout"), StepEnd.NODE_NOT_READY),
        (["pbs"], "", None),
        ([], "A backup is writing.", None),
    ],
)
def test_a_storage_server_is_not_shut_down_during_a_backup(tmp_path: Path, monkeypatch, served, answer, end) -> None:
    monkeypatch.setattr(storage_server, "running_backup", Mock(side_effect=[answer]))
    stage = Stage(tmp_path, job=replace(GUEST, served_storages=served))
    result = stage.execute()
    assert (result.outcome, stage.begun) == (("blocked", False) if end else ("ok", True))
    assert end is None or result.end == end


@pytest.mark.safeguard
@pytest.mark.parametrize("order", [{"force": True}, {"after_patch": True}], ids=["forced", "after a patch"])
@pytest.mark.parametrize("backup", ["", "A backup is writing."])
def test_no_kind_of_reboot_interrupts_a_backup_to_the_guest(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, order: dict[str, Any], backup: str
) -> None:
    monkeypatch.setattr(storage_server, "running_backup", lambda *_: backup)
    stage = Stage(tmp_path, job=replace(GUEST, served_storages=["pbs"], **order))
    assert (stage.execute().outcome == "blocked", stage.begun) == (bool(backup), not backup)


@pytest.mark.safeguard
@pytest.mark.parametrize(
    ("changes", "seconds", "is_blocked"),
    [({}, 290, False), ({}, 310, True), ({"after_patch": True}, 5, True), ({"force": True}, 900, False)],
)
def test_a_reboot_cuts_off_no_job(tmp_path: Path, changes: dict[str, bool], seconds: int, is_blocked: bool) -> None:
    stage = Stage(tmp_path, job=replace(GUEST, timeout_seconds=120, **changes))
    stage.job_ends = stage.time.now + seconds
    result = stage.execute()
    assert (result.outcome == "blocked", stage.begun) == (is_blocked, not is_blocked)
    assert ("dump-shop" in result.reason) == is_blocked


@pytest.mark.safeguard
@pytest.mark.parametrize(
    ("case", "asks_again"),
    [
        ({}, True),
        ({"facts": {"rebooted": True}}, False),
        ({"facts": {"left_stopped": True}}, False),
        ({"facts": {"reboot_problem": "It did not shut down."}}, False),
        ({"busy": [True]}, False),
        ({"busy": ProxmoxError("No answer.")}, False),
        ({"ready": ProxmoxError("HA stops it.")}, False),
        ({"marker": "new"}, False),
        ({"marker": ""}, False),
    ],
)
def test_a_later_supervisor_asks_for_the_reboot_only_if_nothing_shows_an_earlier_request(
    monkeypatch: pytest.MonkeyPatch, case: dict[str, Any], asks_again: bool
) -> None:
    monkeypatch.setattr(reboot_job.power, "busy", Mock(side_effect=case.get("busy", [False])))
    facts = Mock(**{"rebooted": False, "left_stopped": False, "reboot_problem": ""} | case.get("facts", {}))
    run = Mock(journal=Mock(facts=facts), _marker_or_none=lambda: case.get("marker", "old"))
    run._require_ready.side_effect = case.get("ready")
    assert RebootRun._was_never_asked(run, Mock(), "old") is asks_again


@pytest.mark.safeguard
@pytest.mark.parametrize(
    ("trial", "cluster"), [("", ""), ("The trial cannot be armed.", ""), ("", "Ceph needs this node.")]
)
def test_either_objection_alone_prevents_the_reboot_of_a_host(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, trial: str, cluster: str
) -> None:
    monkeypatch.setattr(reboot_job.TrialBoot, "objection", lambda _: trial)
    monkeypatch.setattr(reboot_job.reboot_check, "objection_to", lambda *_: cluster)
    stage = Stage(tmp_path, job=HOST)
    assert (stage.execute().outcome, len(stage.asked)) == (("blocked", 0) if trial or cluster else ("ok", 1))
