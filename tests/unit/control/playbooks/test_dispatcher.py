"""The runner begins, follows and ends runs; a keeper that is gone is told honestly."""

import asyncio
import contextlib
import json
import signal
import subprocess
from collections.abc import Callable
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest
from sqlalchemy import insert

from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.accounts.store import team_store
from nanny_ops.control.db.database import Database
from nanny_ops.control.db.tables.core import teams as team_table
from nanny_ops.control.events.bus import Bus
from nanny_ops.control.orders import order_service
from nanny_ops.control.playbooks import runs as playbook_run
from nanny_ops.control.playbooks.catalogue import Catalogue
from nanny_ops.control.playbooks.dispatcher import PlaybookRunner
from nanny_ops.control.playbooks.folder import Folder, Folders, RunResult
from nanny_ops.control.playbooks.kind import KIND
from nanny_ops.control.playbooks.process_tree import MARK
from nanny_ops.control.settings import Settings
from nanny_ops.errors import MachineError, NotFound
from nanny_ops.protocol.playbook_run import PlaybookRun, PlaybookRunRequest, RunOutcome
from nanny_ops.protocol.text.clock import EPOCH

ADMIN = Person("user-1", "a@example.com", "a", False, {team_store.DEFAULT: "admin"})
OK = RunResult(outcome=RunOutcome.OK, reason="", exit_code=0)
pytestmark = [pytest.mark.anyio, pytest.mark.parametrize("database", ["sqlite"], indirect=True)]


@dataclass
class Site:
    """A runner whose keepers are a function of the test, and a clock that it moves."""

    database: Database
    directory: Path
    now: datetime
    keep: Callable[[Folder], None] = lambda _folder: None
    launched: list[str] = field(default_factory=list)
    tokens: list[str] = field(default_factory=list)

    def __post_init__(self) -> None:
        (self.directory / "look.yml").write_text("- hosts: all\n")
        (self.directory / "look.meta.yml").write_text("nanny_ops: {changes: false}\n")
        (self.directory / "mend.yml").write_text("- hosts: all\n")
        (self.directory / "mend.meta.yml").write_text("nanny_ops: {changes: true}\n")
        self.catalogue = Catalogue(self.directory, 60, self.directory / "none")
        self.folders = Folders(self.directory.parent / "home")
        self.settings = Settings(playbook_parallel=1)

    def runner(self) -> PlaybookRunner:
        """Return one that knows nothing yet, as after a start."""
        return PlaybookRunner(
            self.database, self.folders, self.catalogue, self.settings, Bus(), self._launch, lambda: self.now
        )

    def place(self, playbook: str = "look", team_id: str = "") -> str:
        """Order a run and return its id."""
        entry = self.catalogue.find(playbook)
        request = PlaybookRunRequest(playbook=playbook, no_check_first=True, reason="a test", team_id=team_id)
        digest, home, settings = self.catalogue.digest(entry), self.folders.home, self.settings
        who = replace(ADMIN, roles={**ADMIN.roles, team_id: "admin"}) if team_id else ADMIN
        placed, _ = self.database.write_now(
            lambda tx: playbook_run.place(tx, who, request, entry, digest, home, settings, self.now)
        )
        return placed.id

    def shown(self, key: str) -> PlaybookRun:
        """Return a run as people see it."""
        return KIND.to_response(self.database.read_now(lambda tx: order_service.get(tx, ADMIN, key)))

    def _launch(self, folder: Folder, token: str) -> None:
        self.launched.append(folder.path.name)
        self.tokens.append(token)
        self.keep(folder)


@pytest.fixture
def site(database: Database, tmp_path: Path, now: datetime) -> Site:
    """A site with one playbook."""
    directory = tmp_path / "playbooks"
    directory.mkdir(mode=0o755)
    return Site(database, directory, now)


def happened(folder: Folder, *kinds: str) -> None:
    """Do as a keeper that begins and tells something."""
    folder.begin()
    with folder.events.open("a") as file:
        file.writelines(json.dumps({"kind": kind, "at": ""}) + "\n" for kind in kinds)
    (folder.path / "lock").touch()


async def test_a_run_is_begun_followed_and_ended_one_after_another(site: Site) -> None:
    def whole(folder: Folder) -> None:
        happened(folder, "play", "stats")
        folder.end(OK)

    site.keep = whole
    first, second = site.place(), site.place()
    runner = site.runner()
    assert await runner.step()
    assert (site.shown(first).status, site.shown(second).status) == ("running", "pending")
    assert await runner.step()
    assert site.shown(first).outcome == RunOutcome.OK
    assert site.shown(first).events == 2
    await runner.step()
    assert site.launched == [first, second]
    assert site.shown(second).outcome == RunOutcome.OK
    assert not await runner.step()


async def test_runs_of_a_team_that_change_something_wait_for_each_other(site: Site) -> None:
    other = {"id": "team-b", "name": "b", "created_at": EPOCH}
    site.database.write_now(lambda tx: tx.connection.execute(insert(team_table).values(**other)) and None)
    site.settings = Settings(playbook_parallel=4)
    site.keep = lambda folder: happened(folder, "play")
    first, second = site.place("mend"), site.place("mend")
    look, others = site.place("look"), site.place("mend", "team-b")
    runner = site.runner()
    with contextlib.ExitStack() as working:
        await runner.step()
        assert site.launched == [first, look, others]
        for key in site.launched:
            working.enter_context(site.folders.of(key).held())
        await runner.step()
        assert site.shown(second).status == "pending"
    site.folders.of(first).end(OK)
    await runner.step()
    assert site.launched[-1] == second


async def test_new_dispatcher_resumes_where_the_old_one_stopped(site: Site) -> None:
    site.keep = lambda folder: happened(folder, "play", "task")
    key = site.place()
    folder = site.folders.of(key)
    old = site.runner()
    await old.step()
    with folder.held():
        assert await old.step()
        happened(folder, "host")
        assert await site.runner().step()
    told, _ = site.database.read_now(lambda tx: playbook_run.list_events(tx, ADMIN, key, 50, 0, 0, datetime.now(UTC)))
    assert [one["kind"] for one in told] == ["play", "task", "host"]
    assert site.launched == [key]


async def test_run_is_unknown_when_its_supervisor_exits_without_a_result(site: Site) -> None:
    site.keep = lambda folder: happened(folder, "play")
    key = site.place()
    await site.runner().step()
    assert not await site.runner().step()
    shown = site.shown(key)
    assert (shown.status, shown.outcome) == ("failed", RunOutcome.UNKNOWN)
    assert "ended without a result" in shown.reason
    assert site.launched == [key]


async def test_supervisor_that_never_starts_is_launched_three_times(site: Site) -> None:
    key, runner = site.place(), site.runner()
    for _ in range(10):
        await runner.step()
        site.now += timedelta(seconds=31)
    assert len(site.launched) == 3
    assert site.shown(key).outcome == RunOutcome.REFUSED


async def test_run_is_refused_if_the_playbook_changed_since_it_was_ordered(site: Site) -> None:
    key = site.place()
    (site.directory / "look.yml").write_text("- hosts: localhost\n")
    await site.runner().step()
    assert site.shown(key).outcome == RunOutcome.REFUSED
    assert "changed since" in site.shown(key).reason
    assert site.launched == []


async def test_supervisor_launch_failure_ends_the_run(site: Site) -> None:
    def broken(_folder: Folder) -> None:
        raise MachineError("no memory")

    site.keep = broken
    key = site.place()
    await site.runner().step()
    assert site.shown(key).outcome == RunOutcome.REFUSED
    assert "no memory" in site.shown(key).reason


async def test_a_cancelled_run_is_asked_to_end(site: Site) -> None:
    site.keep = happened
    key, runner = site.place(), site.runner()
    await runner.step()
    folder = site.folders.of(key)
    with folder.held():
        site.database.write_now(lambda tx: order_service.cancel(tx, ADMIN, key, site.now))
        assert await runner.step()
        assert folder.cancelled


@pytest.mark.parametrize("cancelled", [True, False])
async def test_run_is_killed_when_it_outlasts_a_cancel_or_timeout(site: Site, cancelled: bool) -> None:
    site.keep = happened
    key, runner = site.place(), site.runner()
    await runner.step()
    with (
        site.folders.of(key).held(),
        subprocess.Popen(["/bin/sh", "-c", "echo; read line"], env={MARK: key}, stdin=-1, stdout=-1) as one,
    ):
        one.stdout.readline()  # Popen returns before /proc shows the environment
        if cancelled:
            site.database.write_now(lambda tx: order_service.cancel(tx, ADMIN, key, site.now))
        site.now += timedelta(seconds=59)
        await runner.step()
        assert one.poll() is None
        site.now += timedelta(seconds=2 if cancelled else 62)
        await runner.step()
        assert one.wait(60) == -signal.SIGKILL


async def test_old_runs_are_deleted_with_their_folders(site: Site) -> None:
    def whole(folder: Folder) -> None:
        happened(folder)
        folder.end(OK)

    site.keep = whole
    key, runner = site.place(), site.runner()
    await runner.step()
    await runner.step()
    site.now += timedelta(days=31)
    await runner.sweep()
    assert not site.folders.of(key).path.exists()


async def test_only_one_process_per_data_directory_dispatches(site: Site) -> None:
    key = site.place()
    with site.folders.try_lock() or pytest.fail("nobody should have it"):
        other = site.runner()
        other.start()
        await asyncio.sleep(0.05)
        await other.stop()
    assert site.shown(key).status == "pending"


async def test_a_run_that_changes_something_waits_for_one_at_another_control_plane(site: Site, tmp_path: Path) -> None:
    first = site.place("mend")
    await site.runner().step()
    site.folders = Folders(tmp_path / "other")
    second = site.place("mend")
    await site.runner().step()
    assert site.database.write_now(lambda tx: playbook_run.begin(tx, second, site.now)) is None
    site.database.write_now(lambda tx: playbook_run.end(tx, first, OK, site.now))
    assert site.launched == [first]
    await site.runner().step()
    assert site.launched == [first, second]


async def test_the_runs_of_a_control_plane_that_is_gone_end_and_expire(site: Site) -> None:
    key = site.place()

    def tidy(present: list[str], days: int) -> None:
        at = site.now + timedelta(days=days)
        site.database.write_now(lambda tx: playbook_run.tidy_orphans(tx, present, site.settings, at, at))

    tidy([site.folders.home], 1)
    tidy([], 0)
    assert site.shown(key).status == "pending"
    tidy([], 1)
    assert site.shown(key).outcome == RunOutcome.REFUSED
    tidy([], 40)
    with pytest.raises(NotFound):
        site.shown(key)
