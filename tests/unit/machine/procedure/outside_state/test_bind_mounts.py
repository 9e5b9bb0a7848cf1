"""Patches of a container with a bind mount: the lab's Proxmox VE, and the real scripts on real SQLite files."""

import fcntl
import sqlite3
from collections.abc import Callable, Iterator, Sequence
from contextlib import closing
from dataclasses import replace
from pathlib import Path
from tempfile import TemporaryDirectory
from unittest.mock import Mock

import pytest

from nanny_ops.errors import SnapshotImpossible
from nanny_ops.lab.pve.refusal import Refusal
from nanny_ops.lab.pve.state import snapshot as lab_snapshot
from nanny_ops.machine.interface.plan import Plan
from nanny_ops.machine.interface.verbs import JobResult, PruneJob, RollbackJob
from nanny_ops.machine.jobs.prune_job import PruneRun
from nanny_ops.machine.jobs.rollback_job import RollbackRun
from nanny_ops.machine.procedure import rollback
from nanny_ops.machine.procedure.journal import Journal
from nanny_ops.machine.procedure.pve_guest import PveGuest
from nanny_ops.machine.run import ProcessResult, run
from nanny_ops.machine.targets.script_run import RunResult
from nanny_ops.protocol.kept_state import is_kept_state
from nanny_ops.protocol.logic.judge import Facts, OrderFacts, judge
from nanny_ops.protocol.logic.step_end import StepEnd
from nanny_ops.protocol.operation import Outcome
from nanny_ops.protocol.prune import Doomed
from tests.fakes.guest_node import GuestNode
from tests.fakes.simulated_pve import AUDITOR
from tests.unit.machine.jobs.test_way_back import Client, Node
from tests.unit.machine.procedure.stage import LIST, UNIT, Play, ended

pytestmark = [pytest.mark.safeguard, pytest.mark.process]

VMID = 110
PLAN = Plan(protect="prefer-snapshot", backup_storage="local", probes=[UNIT], bind_snapshots=True)


class Media:
    """A container whose bind mount is a folder of this machine; the node reaches it by a link."""

    def __init__(self, folder: Path) -> None:
        self.node, self.mount, self.source = Node(folder), folder / "my media", folder / "tank"
        self.mount.mkdir()
        self.source.symlink_to(self.mount)
        self.guest = self.node.pve.add(VMID, mp0=f"{self.source},mp={self.mount}")
        self.play, self.token = Play(folder, PLAN, GuestNode(VMID)), self.node.api
        self.answers: dict[str, ProcessResult] = {}
        self._others, self.play.target.one = self.play.target.one, self._answer
        self.node.at("rollback", lambda: self.play.node.disk.update(app="1"))

    def _answer(self, argv: Sequence[str]) -> ProcessResult:
        name = "".join(argv[3:4])
        if name in self.answers:
            return self.answers[name]
        return run(argv, timeout=60) if name.endswith("-state") else self._others(argv)

    def database(self, name: str) -> sqlite3.Connection:
        (self.mount / name).parent.mkdir(parents=True, exist_ok=True)
        connection = sqlite3.connect(self.mount / name, isolation_level=None)
        connection.execute("create table if not exists films (title)")
        return connection

    def migrate(self) -> None:
        with closing(self.database("app/library.db")) as connection:
            connection.execute("alter table films rename title to name")

    def patch(self, effect: Callable[[], object] = lambda: None, *, version: str = "harmful") -> RunResult:
        def script() -> RunResult:
            self.play.node.disk["app"] = version
            effect()
            return RunResult(Outcome.OK, "1 package.", ended(0, LIST))

        self.play.script, node = script, self.node
        workflow, pve = self.play.workflow(), PveGuest(self.token, "pve1", VMID, node.pace)
        workflow.context = replace(workflow.context, pve=pve, pace=node.pace, root=node.api)
        result = workflow.run()
        self.report = workflow.report(result)
        facts = OrderFacts(outcome=result.outcome, reason=result.reason, report=self.report)
        self.told = judge(Facts(patch=facts)).as_text()
        return result

    def roll_back(self, *, guards_state: bool) -> JobResult:
        node, directory = self.node, self.node.directory()
        (name,) = [one for one in self.guest.snapshots if not is_kept_state(one)]
        job = RollbackJob(job_id="r", vmid=VMID, snapshot=name, operation_id="op-1", timeout_seconds=600)
        job = replace(job, guards_state=guards_state)
        return RollbackRun(directory, job, Journal(directory), lambda _: node.api, node.pace, root=node.api).execute()

    def prune(self) -> JobResult:
        node, doomed = self.node, [Doomed(name=name, operation_id="op-1") for name in self.guest.snapshots]
        job = PruneJob(job_id="p", vmid=VMID, snapshots=doomed, timeout_seconds=600)
        return PruneRun(node.directory(), job, lambda _: node.api, node.pace, root=node.api).execute()


@pytest.fixture
def media() -> Iterator[Media]:
    with TemporaryDirectory(dir="/tmp") as folder:  # tmp_path may be below /dev, which means a device
        yield Media(Path(folder))


def fail() -> None:
    raise SnapshotImpossible("this version of Proxmox VE has no function snapshot_create")


def test_a_download_and_an_unchanged_database_do_not_prevent_the_rollback(media: Media) -> None:
    with closing(media.database("library.db")), (media.mount / "film.part").open("wb", buffering=0) as download:
        assert media.patch(lambda: download.write(b"more")).outcome is Outcome.ROLLED_BACK
    assert media.report.outside_state.files == [f"{media.mount}/library.db"]
    assert "mp0" in media.guest.conf
    assert (media.prune().outcome, media.guest.snapshots) == ("ok", {})


@pytest.mark.parametrize("journal", ["wal", "delete"])
def test_the_migration_of_an_open_database_with_any_name_prevents_it(media: Media, journal: str) -> None:
    with closing(media.database("a/b/c/d/store")) as connection:
        connection.execute(f"pragma journal_mode = {journal}")
        assert media.patch(lambda: connection.execute("alter table films add year")).outcome is Outcome.UNHEALTHY
    assert f"newer data outside the snapshot: {media.mount}/a/b/c/d/store." in media.told
    assert (media.node.rollbacks, len(media.guest.snapshots)) == (0, 1)


def test_a_migration_while_the_rollback_waits_for_a_lock_prevents_it(media: Media) -> None:
    media.database("app/library.db").close()
    node, pace = media.node, media.node.pace

    def sleep(seconds: float) -> None:
        if seconds == rollback.PAUSE and media.guest.lock == "backup":
            media.migrate()
            node.pve.state.update(VMID, lock=None)
        pace.sleep(seconds)

    node.pace = replace(pace, sleep=sleep)
    assert media.patch(lambda: node.pve.state.update(VMID, lock="backup")).outcome is Outcome.ROLLBACK_FAILED
    assert "newer data outside the snapshot" in media.told
    assert node.rollbacks == 0


def test_a_file_that_cannot_be_reached_does_not_count_as_missing(media: Media) -> None:
    (media.mount / "app").symlink_to("app")  # a loop stops root too, unlike a lack of rights
    media.answers["find-state"] = ended(0, f"{media.mount}/app/library.db\n".encode())
    assert media.patch().outcome is Outcome.UNHEALTHY
    assert "could not be compared" in media.told


def test_a_locked_file_is_state(media: Media) -> None:
    with (media.mount / "bolt").open("wb", buffering=0) as file:
        fcntl.flock(file, fcntl.LOCK_EX)
        assert media.patch(lambda: file.write(b"new")).outcome is Outcome.UNHEALTHY


@pytest.mark.parametrize(("options", "rollbacks"), [("bind", 0), ("bind,ro", 1)])
def test_a_closed_database_on_a_raw_mount_counts_if_that_is_writable(
    media: Media, options: str, rollbacks: int
) -> None:
    target = str(media.mount)[1:].replace(" ", "\\040")
    del media.guest.conf["mp0"]
    media.guest.conf["lxc"] = [["lxc.mount.entry", f"{media.source} {target} none {options} 0 0"]]
    media.database("app/library.db").close()
    media.patch(media.migrate)
    assert media.node.rollbacks == rollbacks


@pytest.mark.parametrize("script", ["find-state", "stamp-state"])
def test_state_that_cannot_be_read_prevents_it(media: Media, script: str) -> None:
    media.database("library.db").close()
    media.answers[script] = ended(124)
    assert media.patch().outcome is Outcome.UNHEALTHY
    assert "could not be compared" in media.told


@pytest.mark.parametrize(
    ("is_migrated", "is_unattended", "outcome"), [(True, True, "refused"), (False, True, "ok"), (True, False, "ok")]
)
def test_the_node_compares_the_state_of_a_guest_that_is_down_after_its_reboot(
    media: Media, is_migrated: bool, is_unattended: bool, outcome: str
) -> None:
    media.database("app/library.db").close()
    media.patch(version="2")
    assert media.report.why_no_rollback() == ""
    if is_migrated:
        media.migrate()
    media.node.pve.stop(VMID)
    assert media.roll_back(guards_state=is_unattended).outcome == outcome


def test_a_good_patch_reports_its_migration_for_the_time_after_the_reboot(media: Media) -> None:
    media.database("app/library.db").close()
    assert media.patch(media.migrate, version="2").outcome is Outcome.OK
    assert "library.db" in media.report.why_no_rollback()
    assert "library.db" not in media.told


@pytest.mark.parametrize("instead", ["/dev", "/missing"])
def test_a_guest_whose_source_is_no_longer_mounted_is_not_stopped(media: Media, instead: str) -> None:
    media.patch(version="2")
    media.source.unlink()
    media.source.symlink_to(instead)
    assert "is not mounted on the node as before" in media.roll_back(guards_state=False).reason
    assert VMID in media.node.pve.running()


def test_a_stalled_mount_puts_the_patch_off_before_anything_is_frozen(media: Media) -> None:
    media.answers["open-mounts"] = ended(124, b"/\n/media\n")
    result = media.patch()
    assert (result.end, media.node.pve.done("vzsnapshot", "vzdump")) == (StepEnd.NODE_NOT_READY, [])
    assert "The mount /media" in result.reason


@pytest.mark.parametrize("cause", ["not allowed", "functions fail", "system on the mount"])
def test_otherwise_it_gets_a_backup_and_the_admin_the_command(media: Media, cause: str) -> None:
    media.guest.conf["mp1"] = f"pool:vm-{VMID}-disk-1,mp=/cache,size=1G"
    if cause == "not allowed":
        media.play.plan = replace(PLAN, bind_snapshots=False)
    elif cause == "functions fail":
        media.node.at("bind-snapshot/create", fail)
    else:
        media.guest.conf["mp2"] = "/tank/var,mp=/var"
    assert media.patch().outcome is Outcome.UNHEALTHY
    assert f"pct restore {VMID} {media.report.protection.name} --force --storage pool" in media.told
    assert "The restore empties mp1 (/cache)" in media.told
    assert media.node.pve.done("vzsnapshot", "vzrestore") == []


def test_root_makes_no_snapshot_that_the_token_may_not_make(media: Media) -> None:
    media.token = Client(media.node.pve, "pve1", AUDITOR)
    media.play.plan = replace(PLAN, protect="require-snapshot")
    assert "lacks VM.Snapshot" in media.patch().reason
    assert media.guest.snapshots == {}


@pytest.mark.parametrize("functions_fail", [False, True])
def test_a_prune_mends_what_the_removal_by_proxmox_has_left(media: Media, functions_fail: bool) -> None:
    media.patch(version="2")
    ((name, conf),) = media.guest.snapshots.items()
    assert f"'pct delsnapshot {VMID} {name} --force'" in conf["description"]
    media.node.api.post(f"nodes/pve1/lxc/{VMID}/snapshot/{name}/rollback")
    media.node.api.delete(f"nodes/pve1/lxc/{VMID}/snapshot/{name}")
    assert [end for _, _, end in media.node.pve.done("vzrollback", "vzdelsnapshot")] == [
        f"snapshot {verb} file/device '{media.source}' is not possible" for verb in ("rollback", "delete")
    ]
    assert media.guest.lock == "snapshot-delete"
    if functions_fail:
        media.node.at("bind-snapshot/force-delete", fail)
    assert (media.prune().outcome, media.guest.snapshots, bool(media.guest.lock)) == ("ok", {}, False)


@pytest.mark.parametrize(("is_mounted", "outcome"), [(True, Outcome.ROLLED_BACK), (False, Outcome.ROLLBACK_FAILED)])
def test_another_device_inside_prevents_it_only_if_the_node_has_no_mount_there(
    media: Media, is_mounted: bool, outcome: Outcome
) -> None:
    if is_mounted:
        media.guest.conf["mp0"] = f"/proc,mp={media.mount}"
    media.answers["device"] = ended(0, b"987654\n")
    assert media.patch().outcome is outcome


def test_the_state_on_a_share_counts_although_a_dead_one_has_stopped_the_search(media: Media) -> None:
    del media.guest.conf["mp0"]
    media.guest.conf["unprivileged"] = 0
    media.database("app/library.db").close()
    media.answers["find-state"] = ended(124, f"{media.mount}/app/library.db\n".encode())
    assert media.patch(media.migrate).outcome is Outcome.UNHEALTHY


def test_a_rollback_that_dies_halfway_names_a_way_out_that_works(media: Media, monkeypatch: pytest.MonkeyPatch) -> None:
    with monkeypatch.context() as dying:
        dying.setattr(lab_snapshot, "roll_back_volumes", Mock(side_effect=Refusal(500, "unexpected status")))
        assert media.patch().outcome is Outcome.ROLLBACK_FAILED
    assert media.guest.lock == "rollback"
    name = media.report.protection.name
    assert f"'pct unlock {VMID}', 'nanny-ops snapshot rollback {name}' and 'pct start {VMID}'" in media.told
    media.node.pve.state.update(VMID, lock=None)
    assert media.roll_back(guards_state=False).outcome == "ok"
