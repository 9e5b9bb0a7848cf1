"""Which images a patch removes, and which it counts as tried or as still downgraded."""

from datetime import timedelta
from types import SimpleNamespace
from typing import Any

import msgspec
import pytest

from nanny_ops.control.applications import status as image_status
from nanny_ops.control.applications.status import INTERVAL, Guest, Known
from nanny_ops.control.fleet.store import patch_status_store, snapshot_store
from nanny_ops.control.fleet.store.patch_status_store import PatchStatus
from nanny_ops.control.patch_records import image
from nanny_ops.control.patch_records.spec import PatchSpec
from nanny_ops.control.patch_records.store import patch_store
from nanny_ops.protocol.application import Applications, ImagePlan, ImageUpdate, Project, Service
from nanny_ops.protocol.patch_report import PatchReport, Suspect
from nanny_ops.protocol.views.image import ImageStatus
from tests.unit.control.downgrades.stored_guest import PLACE
from tests.unit.protocol.test_downgrade import NOW, update

pytestmark = pytest.mark.safeguard
OLD, NEW = (f"sha256:{digit * 64}" for digit in "12")


def status_of(*services: Service, **known: Any) -> PatchStatus:
    applications = Applications(projects=[Project(name="shop", services=list(services))])
    body = {image_status.KEY: msgspec.to_builtins(Known(applications=applications, **known))}
    return PatchStatus(*PLACE, "team", body=body)


def result(name: str, why: str = "", digest: str = NEW) -> ImageUpdate:
    return ImageUpdate(project="shop", service=name, image=name, why=why, digest=digest)


def plan(monkeypatch: pytest.MonkeyPatch, status: PatchStatus, **spec: Any) -> ImagePlan:
    monkeypatch.setattr(image, "obstacle", lambda *_: "")
    monkeypatch.setattr(patch_status_store, "find", lambda *_: status)
    agent = SimpleNamespace(dialect="guide", version="")
    return image.with_plan(None, PatchSpec(**{"mode": "apply"} | spec), agent, PLACE, 100, NOW).images


@pytest.mark.parametrize(
    ("state", "update_images", "removed"),
    [
        *((state, True, ["c"]) for state in ("made", "kept", "rolled_back", "foreign")),
        ("removed", True, ["a", "b", "c"]),
        ("removed", False, []),
    ],
)
def test_a_replaced_image_stays_while_the_snapshot_of_its_own_patch_exists(
    monkeypatch: pytest.MonkeyPatch, state: str, update_images: bool, removed: list[str]
) -> None:
    rows = [SimpleNamespace(operation_id="other", state="kept"), SimpleNamespace(operation_id="p1", state=state)]
    monkeypatch.setattr(snapshot_store, "of_guests", lambda _tx, *guest: rows if guest == ("lab", [100]) else [])
    status = status_of(replaced={"p1": ["a", "b"], "unprotected": ["c"]})
    assert plan(monkeypatch, status, update_images=update_images).remove == removed


@pytest.mark.parametrize(
    ("age", "spec", "asks_all"),
    [
        (INTERVAL, {}, True),
        (INTERVAL - timedelta(seconds=1), {}, False),
        (timedelta(), {"update_images": True}, True),
        (timedelta(), {"update_images": True, "mode": "dry-run"}, False),
    ],
)
def test_a_guest_asks_its_registries_again_after_the_interval_and_for_each_update(
    monkeypatch: pytest.MonkeyPatch, age: timedelta, spec: dict[str, Any], asks_all: bool
) -> None:
    fields = {"answered": {"newest": NEW}, "failed": {"problem": "It is down."}, "unasked": {}}
    services = [Service(name=name, image=name, **own) for name, own in fields.items()]
    monkeypatch.setattr(Guest, "for_guest", lambda _self: services)
    assert plan(monkeypatch, status_of(asked_at=NOW - age), **spec).ask == (list(fields) if asks_all else ["unasked"])


@pytest.mark.parametrize("work", ["update_images", "run_updaters", "nothing"])
def test_a_patch_without_packages_installs_none_and_keeps_its_protection_for_other_work(work: str) -> None:
    request = {"mode": "apply", "protect": "snapshot", "only": ["vim"], "exclude": ["image:db"], work: True}
    changed = (
        {"mode": "dry-run", "protect": "none"} if work == "nothing" else {"only": [], "exclude": ["image:db", "*"]}
    )
    assert image.without_packages(request) == request | changed


def test_an_image_counts_as_tried_only_if_it_was_put_in_place_or_has_failed_with_a_known_digest(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    untried = [result("a", "current"), result("b", "not_pulled"), result("c", "failed", ""), result("d", "", NEW + "0")]
    report = PatchReport(images=[*untried, result("web"), result("web"), result("db", "failed")])
    monkeypatch.setattr(patch_store, "read_report", lambda *_: report)
    assert [(one.name, one.version) for one in image.changes(None, "patch")] == [("image:db", NEW), ("image:web", NEW)]


@pytest.mark.parametrize(
    ("why", "suspects", "was_own"),
    [("damaged", [], True), ("damaged", [Suspect(name="vim")], False), ("failed", [], False)],
)
def test_no_version_is_to_blame_if_a_recreation_did_the_damage_and_nothing_is_suspected(
    why: str, suspects: list[Suspect], was_own: bool
) -> None:
    assert image.was_own_fault(PatchReport(images=[result("web"), result("db", why)], suspects=suspects)) is was_own


def test_only_a_pending_digest_is_offered_but_an_unknown_one_may_come(monkeypatch: pytest.MonkeyPatch) -> None:
    states = ("up_to_date", "pending", "unknown", "stopped")
    services = [(None, None, ImageStatus(image=state, state=state, newest=NEW)) for state in states]
    monkeypatch.setattr(Guest, "services", lambda _self: services)
    monkeypatch.setattr(Guest, "repository", lambda *_: SimpleNamespace(aliases=lambda digest: [digest, "alias"]))
    assert image.offered(None, None) == {("image:pending", NEW), ("image:pending", "alias")}
    assert image.pending(None, None) == {"image:pending", "image:unknown"}


@pytest.mark.parametrize(
    ("digests", "report", "is_downgraded"),
    [
        ([OLD], {}, True),
        ([OLD, NEW], {}, False),
        ([], {}, False),
        ([OLD], {"images": [result("other"), result("db")]}, False),
        ([OLD], {"images": [result("db", "current")]}, False),
        ([OLD], {"images": [result("db", "failed")]}, True),
        ([OLD], {"images": [result("db")], "downgraded": [update("vim=1=2"), update("image:db=1=2")]}, True),
    ],
)
def test_an_image_stays_downgraded_until_it_runs_the_held_digest_or_a_patch_updates_it(
    digests: list[str], report: dict[str, Any], is_downgraded: bool
) -> None:
    status = status_of(Service(name="web", image="web", digests=[NEW]), Service(name="db", image="db", digests=digests))
    found = image.still_downgraded(status, [("image:web", NEW), ("image:db", NEW)], PatchReport(**report))
    assert found == ({"image:db"} if is_downgraded else set())
