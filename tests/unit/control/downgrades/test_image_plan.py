"""The names of images in a request, and what its plan warns of."""

import msgspec
import pytest

from nanny_ops.control.applications.status import KEY, Known
from nanny_ops.control.patch_records import image
from nanny_ops.errors import Conflict
from nanny_ops.protocol.application import Applications, ImageUpdate, OutsideData, Project, Service
from nanny_ops.protocol.patch_report import PatchReport
from tests.unit.control.downgrades.stored_guest import APP, Guest
from tests.unit.protocol.test_downgrade import update

pytestmark = pytest.mark.safeguard
WEB, WORKER = "image:example.org/shop/web:2", "image:example.org/shop/worker:2"


@pytest.fixture
def guest(monkeypatch: pytest.MonkeyPatch) -> Guest:
    made = Guest(monkeypatch)
    made.change(updates=[APP, *(update(f"{name}=sha256:{'1' * 64}=sha256:{'2' * 64}") for name in (WEB, WORKER))])
    monkeypatch.setattr(image, "obstacle", lambda *_: "")
    return made


@pytest.mark.parametrize("name", [WEB, "web", "image:web", "example.org/shop/web", f"web={'2' * 12}"])
def test_an_image_is_named_as_in_a_hold_under_any_package_manager(guest: Guest, name: str) -> None:
    guest.install("apk")
    assert guest.prepare(name, allow_vendor=True).progress.waiting == [WEB]


def test_an_image_goes_back_neither_without_consent_nor_by_a_search(guest: Guest) -> None:
    with pytest.raises(Conflict, match="allow-vendor"):
        guest.prepare(WEB)
    assert guest.prepare(search=True).progress.waiting == ["app"]


def test_the_plan_warns_of_migrated_data_of_a_share_and_of_the_other_image(guest: Guest) -> None:
    services = [Service(name=name, image=name.removeprefix("image:")) for name in (WEB, WORKER)]
    project = Project(name="shop", services=services, outside=[OutsideData(path="/mnt/nas", kind="nfs4")])
    guest.status.body[KEY] = msgspec.to_builtins(Known(applications=Applications(projects=[project])))
    *_, migration, share, other = guest.prepare(WEB, allow_vendor=True).spec.warnings
    assert "migrated" in migration
    assert "/mnt/nas" in share
    assert WORKER in other


@pytest.mark.parametrize(
    ("runs", "why", "is_downgrade", "is_held"),
    [
        ("old", "", True, True),
        ("old", "suspect", False, True),
        ("next", "", False, False),
        ("bad", "label", False, False),
    ],
    ids=["the downgrade", "a later patch", "the correction", "pulled by hand"],
)
def test_a_downgraded_image_is_held_until_its_correction(
    guest: Guest, runs: str, why: str, is_downgrade: bool, is_held: bool
) -> None:
    service = Service(name="web", image=WEB.removeprefix("image:"), digests=[runs])
    applications = Applications(projects=[Project(name="shop", services=[service])])
    guest.status.body[KEY] = msgspec.to_builtins(Known(applications=applications))
    images = [ImageUpdate(project="shop", service="web", image=service.image, why=why)]
    report = PatchReport(images=images, downgraded=guest.machine.updates if is_downgrade else [])
    assert bool(image.still_downgraded(guest.status, [(WEB, "bad")], report)) is is_held
