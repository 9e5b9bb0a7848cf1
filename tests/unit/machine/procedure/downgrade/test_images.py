"""What the node's record allows for images; tests/integration/applications has the real engine."""

from contextlib import nullcontext
from dataclasses import replace
from datetime import timedelta
from pathlib import Path
from typing import Any
from unittest.mock import Mock

import pytest

from nanny_ops.errors import MachineError
from nanny_ops.machine.interface.plan import Plan
from nanny_ops.machine.procedure.applications import discovery, fetch, pull, recreation, saved_tags
from nanny_ops.machine.procedure.downgrade import image_saving, images, ordered, search_step
from nanny_ops.machine.procedure.downgrade.record import Record
from nanny_ops.machine.procedure.health.container import Container
from nanny_ops.machine.procedure.job_context import JobContext
from nanny_ops.machine.procedure.job_facts import ProjectWork
from nanny_ops.machine.procedure.step_error import StepFailed
from nanny_ops.machine.procedure.target_query import Query, QueryResult
from nanny_ops.machine.trust import downgrade as trust
from nanny_ops.machine.trust.policy import Policy
from nanny_ops.protocol import downgrade
from nanny_ops.protocol.application import Applications, ImagePlan, ImageUpdate, Project, Service
from tests.unit.machine.procedure.stage import Play

pytestmark = pytest.mark.safeguard
OLD, NEW, OTHER = (f"sha256:{digit * 64}" for digit in "123")
REAL_PULL = pull.pull
APP = "image:app:latest"
UPDATE = ImageUpdate(
    project="shop", service="web", image="app:latest", image_id=NEW, digest=NEW, old_image_id=OLD, old_digest=OLD
)


class Guest:
    """A patch has given its one service the image ``NEW``."""

    def __init__(self, directory: Path, monkeypatch: pytest.MonkeyPatch) -> None:
        self.play, self.directory, self.jobs = Play(directory), directory, 0
        self.runs, self.local, self.pulled, self.days, self.system = NEW, [OLD, NEW], OLD, 0, "a"
        self.api = True
        monkeypatch.setattr(discovery, "discover", self._discover)
        monkeypatch.setattr(image_saving, "system_of", lambda _: self.system)
        monkeypatch.setattr(pull, "details", lambda *_: {key: pull.Details(id=key) for key in self.local})
        monkeypatch.setattr(pull, "pull", lambda *_: pull.Pulled(OLD, pull.Details(id=self.pulled)))
        monkeypatch.setattr(
            recreation.Planner,
            "work_for",
            lambda _, project, new: ProjectWork(project=project.name, updates=new, has_outside_data=False),
        )
        self.patch(UPDATE)

    def context(self, **plan: Any) -> JobContext:
        self.jobs += 1
        self.play.plan, self.play.job_dir = Plan(**plan), self.directory / "jobs" / str(self.jobs)
        self.play.job_dir.mkdir(parents=True)
        context = self.play.context()
        job = replace(context.job, job_id=f"op-{self.jobs}", images=ImagePlan(), plan=self.play.plan)
        now = context.now() + timedelta(days=self.days)
        return replace(context, job=job, pmxcfs=self.directory / "pve", now=lambda: now)

    def patch(self, update: ImageUpdate) -> None:
        context, self.runs = self.context(save_packages=True), update.image_id
        context.remember(changed_images=[update])
        image_saving.remember(context)

    def downgrade(self, **fields: Any) -> None:
        order = downgrade.Downgrade(**{"packages": [APP], "allow_vendor": True} | fields)
        self.play.api = self.api
        context = self.context(downgrade=order)
        ordered.check(context, order)
        ordered.keep_data(context)
        ordered.begin(context, order)
        self.runs = context.journal.facts.image_work[0].updates[0].image_id

    def _discover(self, *_: Any, **__: Any) -> discovery.Found:
        services = [Service(name="web", image="app:latest", image_id=self.runs)]
        return discovery.Found(Applications(projects=[Project(name="shop", services=services)]))


@pytest.fixture
def guest(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Guest:
    return Guest(tmp_path, monkeypatch)


def test_an_image_goes_back_one_step_only(guest: Guest) -> None:
    guest.patch(replace(UPDATE, old_image_id=NEW, old_digest=NEW, image_id=OTHER, digest=OTHER))
    guest.downgrade()
    assert guest.runs == NEW
    with pytest.raises(StepFailed, match="No container has"):
        guest.downgrade()


@pytest.mark.parametrize(
    ("state", "order", "reason"),
    [
        ({}, {"allow_vendor": False}, "migrated"),
        ({}, {"packages": [f"image:app@{OTHER}"]}, "No container has"),
        ({}, {"patch_ids": ["other"]}, "Another patch"),
        ({"days": 15}, {}, "No container has"),
        ({"runs": OTHER}, {}, "No container has"),
        ({"system": "b"}, {}, "replaced by another system"),
        ({"api": False}, {}, "needs a kept state"),
        ({"local": [NEW], "pulled": OTHER}, {}, "another image"),
    ],
)
def test_the_node_refuses_what_its_record_does_not_allow(guest: Guest, state: dict, order: dict, reason: str) -> None:
    vars(guest).update(state)
    with pytest.raises(StepFailed, match=reason):
        guest.downgrade(**order)


@pytest.mark.parametrize(("images", "downgrades"), [(True, True), (True, False), (False, True)])
def test_the_policy_must_allow_images_and_downgrades(guest: Guest, images: bool, downgrades: bool) -> None:
    job = guest.context(downgrade=downgrade.Downgrade(packages=[APP])).job
    assert (not trust.refusal(Policy(images=images, downgrades=downgrades), job)) == (images and downgrades)


def test_no_image_goes_back_unattended_or_is_in_the_record_of_older_agents(guest: Guest) -> None:
    context = guest.context()
    (update,) = image_saving.recent_updates(context)
    found = downgrade.unattended([APP], [update], context.now())
    assert found.suspects == found.others == []
    assert Record.of(context).read() == []


@pytest.mark.parametrize(("days", "storage_free", "kept"), [(13, 0, [UPDATE]), (15, 0, []), (1, 2**30, [])])
def test_an_image_is_saved_for_two_weeks_if_its_storage_has_room(
    guest: Guest, monkeypatch: pytest.MonkeyPatch, days: int, storage_free: int, kept: list[ImageUpdate]
) -> None:
    guest.days, calls = days, []
    removed = [] if kept else [saved_tags.tag_of(UPDATE)]
    monkeypatch.setattr(saved_tags, "keep_only", lambda _, updates: calls.append(updates) or removed)
    context = guest.context()
    context.remember(has_docker=True, storage_free=storage_free)
    image_saving.settle(context)
    assert calls == [kept]
    assert ("saved images of app were removed" in " ".join(context.notes)) == bool(storage_free)


@pytest.mark.parametrize(
    ("free", "removed", "why"),
    [(200, [], ""), (150, ["large"], ""), (110, ["large", "small"], ""), (50, [], "no_room")],
)
def test_a_pull_removes_only_the_saved_images_that_let_it_fit_and_names_them(
    guest: Guest, monkeypatch: pytest.MonkeyPatch, free: int, removed: list[str], why: str
) -> None:
    sizes = {"small:nanny-ops-saved-1": 30, "large:nanny-ops-saved-2": 70, "own:latest": 900}
    gone: list[str] = []

    def answer(query: Query) -> QueryResult:
        if "ls" in query.argv:
            return QueryResult(code=0, output="".join(f"{tag} {size}MB\n" for tag, size in sizes.items()))
        if "rm" in query.argv:
            gone.append(query.argv[-1])
        elif (room := free + sum(sizes[tag] for tag in gone)) < 200:
            return QueryResult(code=7, output=str(room * 1024))
        return QueryResult(code=0, output=f"{NEW} {NEW}")

    monkeypatch.setattr(pull, "pull", REAL_PULL)
    for module in (pull, saved_tags):
        monkeypatch.setattr(module, "run_queries", lambda _, queries: list(map(answer, queries)))
    context = guest.context()
    found = discovery.discover(context.target, [])
    fetcher = fetch.Fetcher(context, ImagePlan(), found, context.pace.tick() + 60)
    assert fetcher.new(found.applications.projects[0].services[0], OTHER).why == why
    assert [tag.partition(":")[0] for tag in gone] == removed
    assert all(name in note for name, note in zip(removed, context.notes, strict=True))


@pytest.mark.parametrize(
    ("samples", "is_steady"),
    [
        pytest.param([{}, {}], True, id="runs"),
        pytest.param([{"started": time} for time in range(4)], False, id="restarts between the samples"),
        pytest.param([{}, {"started": 2}], True, id="steady after one restart"),
        pytest.param([{}, {"health": "starting"}, {"health": "unhealthy"}], False, id="fails after its start"),
        pytest.param([{}, {"state": "exited", "serves": True}], False, id="a service has ended"),
        pytest.param([{}, {"state": "exited"}], True, id="a job has ended"),
        pytest.param([{}, None], False, id="not listed"),
    ],
)
def test_a_downgraded_container_has_recovered_only_if_it_works_without_a_restart(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, samples: list[dict | None], is_steady: bool
) -> None:
    def container(changes: dict) -> Container:
        usual = {"state": "running", "health": "", "started": 1, "exit_status": 0, "serves": False}
        return Mock(**usual | changes)

    looks = (Mock(containers={} if one is None else {"web": container(one)}) for one in [*samples, *samples[-1:] * 3])
    monkeypatch.setattr(images.sample, "parse", lambda _: next(looks))
    monkeypatch.setattr(images, "_troubled", lambda _: ["web"])
    context = Play(tmp_path, Plan(downgrade=downgrade.Downgrade(packages=[APP]))).context()
    assert (images.check_recovery(context) is None) is is_steady


def test_no_image_goes_back_in_a_project_that_cannot_be_recreated(
    guest: Guest, monkeypatch: pytest.MonkeyPatch
) -> None:
    services = [Service(name="web", image="app:latest", image_id=NEW)]
    found = discovery.Found(Applications(projects=[Project(name="shop", services=services, why="drifted")]))
    monkeypatch.setattr(discovery, "discover", lambda *_, **__: found)
    with pytest.raises(StepFailed, match="cannot be recreated"):
        guest.downgrade()


def search(guest: Guest, monkeypatch: pytest.MonkeyPatch, *, can_tag: bool = True, **fields: Any) -> JobContext:
    """Take one step of a search, and return its job."""
    monkeypatch.setattr(saved_tags, "keep", lambda _, updates: [] if can_tag else updates)
    order = downgrade.Downgrade(**{"packages": [], "allow_vendor": True, "is_search_step": True} | fields)
    context = guest.context(downgrade=order)
    ordered.check(context, order)
    ordered.begin(context, order)
    for work in context.journal.facts.image_work:
        guest.runs = work.updates[0].image_id
    search_step.conclude(context, b"")
    return context


def test_a_search_downgrades_and_restores_an_image_repeatedly(guest: Guest, monkeypatch: pytest.MonkeyPatch) -> None:
    guest.patch(replace(UPDATE, old_image_id=NEW, old_digest=NEW, image_id=OTHER, digest=OTHER))
    guest.local.append(OTHER)
    for direction in ("packages", "packages", "restore", "restore", "packages", "restore"):
        context = search(guest, monkeypatch, **{direction: [APP]})
        installed, downgraded = image_saving.recent_updates(context), context.journal.facts.still_downgraded
        found = (guest.runs, [one.patch_id for one in installed], [one.patch_id for one in downgraded])
        assert found == ((NEW, [], ["op-2"]) if direction == "packages" else (OTHER, ["op-2"], []))


def test_a_search_downgrades_no_image_that_it_cannot_keep(guest: Guest, monkeypatch: pytest.MonkeyPatch) -> None:
    with pytest.raises(StepFailed, match="could not tag"):
        search(guest, monkeypatch, can_tag=False, packages=[APP])


def test_a_missing_image_is_named_by_its_id_because_a_restore_needs_the_newer_image(
    guest: Guest, monkeypatch: pytest.MonkeyPatch
) -> None:
    context = guest.context()
    found = discovery.discover(context.target, [])
    fetcher = fetch.Fetcher(context, ImagePlan(), found, context.pace.tick() + 60)
    monkeypatch.setattr(fetcher, "_pull", lambda _: Mock(reason="manifest unknown."))
    with pytest.raises(MachineError, match=r"^The image 4+ of app:latest is gone, and cannot be pulled") as refused:
        fetcher.previous(found.applications.projects[0].services[0], f"sha256:{'4' * 64}", OTHER)
    assert "older" not in refused.value.message


@pytest.mark.parametrize(
    ("second", "planned"),
    [
        ({"service": "job"}, [("shop", "web"), ("shop", "job")]),
        ({"project": "blog"}, [("shop", "web"), ("blog", "web")]),
        ({"service": "gone"}, [("shop", "web")]),
        ({"project": "gone"}, [("shop", "web")]),
        ({"service": "gone", "image": "db:latest"}, None),
        ({"project": "wiki"}, None),
    ],
)
def test_each_image_is_fetched_for_its_own_service_or_the_whole_downgrade_is_refused(
    guest: Guest, monkeypatch: pytest.MonkeyPatch, second: dict[str, str], planned: list | None
) -> None:
    services = [Service(name=name, image="app:latest", image_id=NEW) for name in ("web", "job")]
    whys, fetched = {"shop": "", "wiki": "drifted", "blog": ""}, []
    projects = [Project(name=name, services=services, why=why) for name, why in whys.items()]
    monkeypatch.setattr(fetch.Fetcher, "previous", lambda _, service, *image: fetched.append((service.name, *image)))
    context, updates = guest.context(), [UPDATE, replace(UPDATE, **second)]
    with nullcontext() if planned else pytest.raises(MachineError):
        works = images.plan(context, discovery.Found(Applications(projects=projects)), updates, [])
    if planned:
        assert [(work.project, one.service) for work in works for one in work.updates] == planned
        assert fetched == [(service, OLD, OLD) for _, service in planned]
        assert len(context.notes) == len(updates) - len(planned)


@pytest.mark.parametrize(
    ("second", "is_recreated", "is_watched"),
    [
        ({}, True, False),
        ({"restarts": 1}, True, True),
        ({"state": "restarting"}, True, True),
        ({"health": "unhealthy"}, True, True),
        ({"state": "exited", "exit_status": 1}, True, True),
        ({"restarts": 1}, False, False),
        ({"restarts": 1, "image_id": OTHER[:19]}, True, False),
    ],
)
def test_the_recovery_of_each_troubled_container_whose_image_goes_back_is_watched(
    monkeypatch: pytest.MonkeyPatch, second: dict[str, Any], is_recreated: bool, is_watched: bool
) -> None:
    usual = {"state": "running", "health": "", "restarts": 0, "image_id": NEW[:19], "serves": False}
    before = {f"{images.CONTAINER}web": Mock(**usual), f"{images.CONTAINER}db": Mock(**usual | second)}
    monkeypatch.setattr(images.health_baseline, "of_job", lambda _: Mock(before=Mock(containers=before)))
    works = [Mock(containers=["web"]), Mock(containers=["db"] * is_recreated)]
    facts = Mock(image_work=works, changed_images=[UPDATE, replace(UPDATE, old_image_id=NEW)])
    context = Mock(journal=Mock(facts=facts))
    images.check_recovery(context)
    watched = [call.args[1].args[1] for call in context.step.call_args_list]
    assert watched == [[f"{images.CONTAINER}db"]] * is_watched


@pytest.mark.parametrize("later", [{"state": "restarting"}, {"started": 2}])
def test_one_failing_container_among_working_ones_fails_the_recovery(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, later: dict[str, Any]
) -> None:
    usual = {"state": "running", "health": "", "started": 1}
    looks = iter([{}, {"health": "starting"}, {"health": "starting"}, later])
    monkeypatch.setattr(images, "_containers", lambda *_: [Mock(**usual), Mock(**usual | next(looks))])
    monkeypatch.setattr(images, "_troubled", lambda _: ["web", "db"])
    context = Play(tmp_path, Plan(downgrade=downgrade.Downgrade(packages=[APP]))).context()
    assert images.check_recovery(context).outcome == "unhealthy"


def test_no_image_goes_back_if_the_containers_cannot_be_read(guest: Guest, monkeypatch: pytest.MonkeyPatch) -> None:
    found = discovery.Found(Applications(problem="No answer."))
    monkeypatch.setattr(discovery, "discover", lambda *_, **__: found)
    with pytest.raises(StepFailed) as refused:
        guest.downgrade()
    assert refused.value.problem.outcome == "agent_error"


@pytest.mark.parametrize(("system", "is_refused"), [("", False), ("a", False), ("b", True)])
def test_the_record_of_any_chosen_image_can_show_that_the_system_was_replaced(
    guest: Guest, monkeypatch: pytest.MonkeyPatch, system: str, is_refused: bool
) -> None:
    context = guest.context()
    (first,) = Record.of_images(context).read()
    second = replace(first, update=replace(first.update, source="image:db:latest"), system=system)
    unchosen = replace(first, update=replace(first.update, patch_id="op-0"), system="c")
    monkeypatch.setattr(Record, "read", lambda _: [first, second, unchosen])
    context.journal.note_in_memory(chosen_images=[first.update, second.update])
    order = downgrade.Downgrade(packages=[APP, "image:db:latest"])
    with pytest.raises(StepFailed) if is_refused else nullcontext():
        assert ordered.begin(replace(context, plan=Plan(downgrade=order)), order) == []


@pytest.mark.parametrize("order", [{"restore": ["image:db:latest"]}, {"restore": [APP], "packages": [APP]}])
def test_a_step_restores_no_image_that_the_record_lacks_or_that_it_downgrades(
    guest: Guest, monkeypatch: pytest.MonkeyPatch, order: dict[str, list[str]]
) -> None:
    with pytest.raises(StepFailed):
        search(guest, monkeypatch, **order)
    assert not any(one.downgraded for one in Record.of_images(guest.context()).read())
