"""An apply that is bound to a dry run does what was shown, and tells what came out otherwise."""

from dataclasses import replace
from datetime import datetime
from typing import Any

import pytest

from nanny_ops.control.db.database import Database
from nanny_ops.control.holds import hold_admin
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.patching import kind as patch_kind
from nanny_ops.control.patching import result
from nanny_ops.control.patching.preview import find_differences
from nanny_ops.control.rollouts import order as rollout_order
from nanny_ops.control.scripts import scripts
from nanny_ops.errors import Conflict, NotFound, ValidationFailed
from nanny_ops.protocol.hold import ExceptionRequest
from nanny_ops.protocol.patch import Difference, PackageChange, PatchOperation, ResultMetadata
from nanny_ops.protocol.patch_report import PatchReport, RemainingPackage
from tests.unit.control import cluster_site
from tests.unit.control.cluster_site import PERSON
from tests.unit.control.holds.test_hold import AGENT, begins, placed, row

SQLITE = pytest.mark.parametrize("database", ["sqlite"], indirect=True)
NGINX = PackageChange(name="nginx", old_version="1", version="2")
VIM = PackageChange(name="vim", old_version="8", version="9")
NEW = PackageChange(name="libnew", version="1", action="install")


@pytest.fixture
def site(database: Database, now: datetime) -> Database:
    cluster_site.build(database, now)
    return database


def ended(
    site: Database, now: datetime, order: StoredOrder, *done: PackageChange, left: tuple[RemainingPackage, ...] = ()
) -> None:
    begins(site, now, order)
    said = ResultMetadata(
        operation_id=order.id, success=True, claim="c", package_list=list(done), report=PatchReport(left=list(left))
    )
    site.write_now(lambda tx: result.ingest(tx, AGENT, order.id, said, "r", now))


def told(site: Database, now: datetime, order: StoredOrder) -> PatchOperation:
    return site.read_now(lambda tx: patch_kind.KIND.to_detail(tx, row(site, order), now))


def dry_run(site: Database, now: datetime, *shown: PackageChange, **more: Any) -> StoredOrder:
    made = placed(site, now, mode="dry-run", **more)
    ended(site, now, made, *shown)
    return made


@SQLITE
def test_as_shown_inherits_packages_script_and_options_from_the_dry_run(site: Database, now: datetime) -> None:
    shown = dry_run(site, now, NGINX, VIM, NEW, exclude=["curl"], security_only=True)
    apply = told(site, now, placed(site, now, as_shown=shown.id))
    assert (apply.only, apply.exclude, apply.security_only) == (["nginx", "vim"], ["curl"], True)
    assert (apply.script_id, apply.as_shown, apply.differences) == (shown.script_id, shown.id, None)


@SQLITE
def test_differences_from_the_dry_run_are_reported_with_reasons(site: Database, now: datetime) -> None:
    shown = dry_run(site, now, NGINX, VIM, NEW)
    apply = placed(site, now, as_shown=shown.id)
    ended(site, now, apply, replace(NGINX, version="3"), NEW, left=(RemainingPackage(name="vim", why="held"),))
    assert told(site, now, apply).differences == [
        Difference(name="nginx", shown="2", done="3", why="another_version"),
        Difference(name="vim", shown="9", why="held"),
    ]
    same = placed(site, now, as_shown=shown.id)
    ended(site, now, same, NGINX, VIM, NEW)
    assert told(site, now, same).differences == []
    assert told(site, now, shown).differences is None


def test_differences_include_changes_missing_from_the_dry_run() -> None:
    gone = PackageChange(name="nginx", old_version="1", action="remove")
    assert find_differences([NGINX], [gone]) == [
        Difference(name="nginx", shown="2", why="not_done"),
        Difference(name="nginx", done="", why="not_shown"),
    ]


@pytest.mark.safeguard
@SQLITE
def test_package_held_since_the_dry_run_is_excluded_from_the_apply(site: Database, now: datetime) -> None:
    shown = dry_run(site, now, NGINX, VIM)
    asked = ExceptionRequest(package="vim", reason="breaks the editor")
    site.write_now(lambda tx: hold_admin.add(tx, PERSON, asked, now))
    order = placed(site, now, as_shown=shown.id)
    apply = told(site, now, order)
    assert (apply.only, apply.exclude) == (["nginx"], ["vim"])
    ended(site, now, order, NGINX)  # the script tells only of what it was asked for
    assert told(site, now, order).differences == [
        Difference(name="vim", shown="9", why="exception", reason="breaks the editor")
    ]
    site.write_now(lambda tx: hold_admin.add(tx, PERSON, replace(asked, package="nginx"), now))
    with pytest.raises(Conflict, match="are now held"):
        placed(site, now, as_shown=shown.id)


@pytest.mark.safeguard
@SQLITE
@pytest.mark.parametrize(
    ("asked", "wrong", "said"),
    [
        ({"exclude": ["vim"]}, ValidationFailed, "exclude: is inherited from the dry run"),
        ({"mode": "dry-run"}, ValidationFailed, "for mode apply"),
        ({"vmid": "102"}, Conflict, "start a dry run of this target"),
        ({"as_shown": "patch-none"}, NotFound, "patch-none"),
    ],
)
def test_a_wrong_dry_run_is_refused(
    site: Database, now: datetime, asked: dict[str, Any], wrong: type[Exception], said: str
) -> None:
    shown = dry_run(site, now, NGINX)
    with pytest.raises(wrong, match=said):
        placed(site, now, **{"as_shown": shown.id, **asked})


@SQLITE
def test_as_shown_rejects_an_empty_or_unfinished_dry_run(site: Database, now: datetime) -> None:
    with pytest.raises(Conflict, match="shows no package to upgrade"):
        placed(site, now, as_shown=dry_run(site, now).id)
    with pytest.raises(Conflict, match="not a successful dry run"):
        placed(site, now, as_shown=placed(site, now, mode="dry-run").id)
    with pytest.raises(Conflict, match="not a successful dry run"):
        placed(site, now, as_shown=placed(site, now).id)


@SQLITE
def test_a_new_kernel_of_rpm_is_named_although_it_is_an_installation(site: Database, now: datetime) -> None:
    dnf = site.read_now(lambda tx: scripts.for_families(tx, ["fedora"]))
    kernel = PackageChange(name="kernel-core", version="6", action="install")
    shown = dry_run(site, now, VIM, kernel, script_id=dnf.id)
    assert placed(site, now, as_shown=shown.id).request["only"] == ["vim", "kernel-core"]
    child, approved = placed(site, now, script_id=dnf.id), [{"name": "kernel-core", "old_version": ""}]
    assert site.read_now(lambda tx: rollout_order.restrict(tx, child, approved)).request["only"] == ["kernel-core"]
