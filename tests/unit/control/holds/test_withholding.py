"""Which suspects a patch leaves, and when it is refused for naming one."""

from contextlib import nullcontext
from datetime import datetime
from pathlib import Path
from typing import Any

import pytest

from nanny_ops.control.db.database import Database
from nanny_ops.control.failures import failure_history
from nanny_ops.control.fleet.target_id import TargetId
from nanny_ops.control.holds import withholding
from nanny_ops.control.patch_records.spec import PatchSpec
from nanny_ops.errors import Conflict
from nanny_ops.protocol.application import ImageDigest, ImagePlan
from nanny_ops.protocol.patch import PatchRequest
from nanny_ops.protocol.patch_order import Hold
from tests.support import careful
from tests.unit.control.cluster_site import TEAM
from tests.unit.control.gate.site import Site

pytestmark = pytest.mark.safeguard
APP, OTHER = TargetId("c", "lxc:100"), TargetId("c", "lxc:101")
HOLD = Hold(name="openssl", reason="2 broke app.", scope="guest")


@pytest.fixture
def site(database: Database, now: datetime, tmp_path: Path) -> Site:
    """Return a fleet in which only app has been checked; it has updates of openssl and vim."""
    made = Site(database, now, tmp_path)
    made.publish("openssl")
    made.order("app", mode="dry-run")
    made.run(30)
    return made


def patch_app(site: Site) -> None:
    site.order("app", **careful.policy({}))
    site.run(60)


def drafted(site: Site, place: tuple[str, str] = APP, **terms: Any) -> PatchSpec:
    spec = PatchSpec(**{"mode": "apply"} | terms)
    return site.database.read_now(lambda tx: withholding.apply(tx, TEAM, place, spec, site.now))


def left(site: Site, place: tuple[str, str] = APP, **terms: Any) -> list[str]:
    return [hold.name for hold in drafted(site, place, **terms).held_back]


def test_a_patch_leaves_a_suspect_unless_it_includes_that(site: Site) -> None:
    site.guests["app"].broken_by.add(("openssl", 2))
    patch_app(site)
    assert left(site) == ["openssl"]
    assert left(site, repair=True) == ["openssl"]
    assert left(site, include_held=["openssl"]) == []
    assert left(site, mode="dry-run") == []


def test_an_unchecked_guest_leaves_a_suspect_only_in_a_whole_patch_with_an_inventory(site: Site) -> None:
    site.guests["app"].broken_by.add(("openssl", 2))
    patch_app(site)
    assert left(site, OTHER, known_inventory="d") == ["openssl"]
    assert left(site, OTHER, known_inventory="d", only=["openssl"]) == []
    assert left(site, OTHER) == []


def test_a_patch_that_names_a_suspect_among_others_installs_those_and_warns(site: Site) -> None:
    site.guests["app"].broken_by.add(("openssl", 2))
    patch_app(site)
    site.order("app", only=["openssl", "vim"])
    site.run(60)
    assert site.pending()["app"] == ["openssl"]
    assert "--include-held openssl" in site.jobs[-1].order.spec.warnings[0]


def test_a_hold_ends_with_its_suspicion(site: Site) -> None:
    assert left(site, held_back=[HOLD]) == []


def test_a_repair_finishes_the_half_installed_suspect_and_leaves_those_of_other_guests(site: Site) -> None:
    site.guests["app"].stops_at["openssl", 2] = True
    site.order("app", exclude=["vim"])
    site.order("other", mode="dry-run")
    site.run(60)
    site.database.write_now(lambda tx: failure_history.blame_downgraded(tx, OTHER, [("vim", "2")], ()))
    assert left(site) == ["openssl", "vim"]
    assert left(site, repair=True) == ["vim"]


def test_only_a_patch_that_updates_images_is_told_of_a_suspect_digest(site: Site) -> None:
    suspect = ImageDigest(image="redis:7", digest="sha256:" + "2" * 64)
    faulty = [("image:redis:7", suspect.digest)]
    site.database.write_now(lambda tx: failure_history.blame_downgraded(tx, APP, faulty, ()))
    assert drafted(site, images=ImagePlan(), update_images=True).images.suspects == [suspect]
    assert drafted(site, images=ImagePlan()).images == ImagePlan()
    assert drafted(site, update_images=True).images is None


@pytest.mark.parametrize(
    ("kind", "only", "as_shown", "is_refused"),
    [
        (PatchRequest, [], "", False),
        (PatchRequest, ["vim"], "", False),
        (PatchRequest, ["openssl"], "", True),
        (PatchRequest, ["openssl", "vim"], "", False),
        (PatchRequest, ["openssl", "vim"], "patch-1", False),
        (PatchRequest, ["openssl"], "patch-1", True),
        (withholding.ContinuingPatch, ["openssl"], "", False),
    ],
)
def test_a_patch_is_refused_if_all_packages_that_it_names_are_suspects(
    kind: type[PatchRequest], only: list[str], as_shown: str, is_refused: bool
) -> None:
    spec = PatchSpec(mode="apply", only=only, as_shown=as_shown, held_back=[HOLD])
    with pytest.raises(Conflict, match="--include-held openssl") if is_refused else nullcontext():
        withholding.refuse_named(kind(agent_id="pve1", mode="apply"), spec)
