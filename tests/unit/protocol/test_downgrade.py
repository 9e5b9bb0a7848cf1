"""The rule for which update may go back."""

from dataclasses import replace
from datetime import UTC, datetime

import pytest

from nanny_ops.protocol.downgrade import RecentUpdate, ReplacedPackage, refusal, unattended

pytestmark = pytest.mark.safeguard
NOW = datetime(2027, 1, 4, tzinfo=UTC)


def update(*packages: str, is_vendors: bool = False, **fields: str) -> RecentUpdate:
    """Return an update of packages such as ``app=1=2`` or ``app=1=2=no_room``; the first names its source."""
    keys = ("name", "old_version", "version", "not_saved")
    rows = [dict(zip(keys, package.split("="), strict=False)) for package in packages]
    replaced = [ReplacedPackage(**row, from_distribution=not is_vendors) for row in rows]
    return RecentUpdate(packages=replaced, **{"source": replaced[0].name, "installed_at": "2027-01-02T02:00Z"} | fields)


@pytest.mark.parametrize(
    ("name", "old", "new", "from_distribution", "code"),
    [
        ("postgresql-15", "15.18-0+deb12u1", "15.20-0+deb12u1", True, None),
        ("mariadb-server", "1:10.5.23+maria~deb12", "1:10.11.6+maria~deb12", False, "vendor"),
        ("nginx", "1.22.1-9", "1.22.1-9+local1", False, None),
        ("libc6:i386", "2.36-9", "2.36-9+deb12u1", True, None),
        ("nginx", "1.22.1-9", "1:1.22.1-9", False, "vendor"),
        ("native", "12.4+deb12u5", "12.4+deb12u5+local1", False, None),
        ("native", "1.0+git1", "1.0+git2", False, "vendor"),
        ("native", "1.0+nightly7", "1.0+nightly8", False, "vendor"),
        ("app", "2.0.0-rc1", "2.0.0-rc2", False, "vendor"),
        ("app", "0.0.0-20261201", "0.0.0-20270101", False, "vendor"),
        ("jellyfin", "10.9.1+deb12", "10.10.0+deb12", False, "vendor"),
        ("linux-image-amd64", "6.1.1-1", "6.1.1-2", True, "kernel"),
        ("proxmox-kernel-6.8", "6.8.12-1", "6.8.12-2", False, "kernel"),
        ("ca-certificates", "20230311", "20230311+deb12u1", True, "certificates"),
    ],
)
def test_only_an_update_that_migrates_nothing_goes_back_without_more_ado(
    name: str, old: str, new: str, from_distribution: bool, code: str | None
) -> None:
    package = ReplacedPackage(name=name, old_version=old, version=new, from_distribution=from_distribution)
    updates = [RecentUpdate(source="source", packages=[package], installed_at="2027-01-02T02:00Z")]
    for asked in (name, name.partition(":")[0], "source"):
        found = refusal(asked, updates, NOW)
        assert (found and found.code) == code
    assert (refusal(name, updates, NOW, allow_vendor=True) is None) is (code in (None, "vendor"))


@pytest.mark.parametrize(
    ("name", "manager", "code"),
    [
        ("image:nginx", "apt", "image"),
        ("app:notes", "apt", "updater"),
        ("linux", "apt", "kernel"),
        ("linux-generic:amd64", "apt", "kernel"),
        ("vim", "pacman", "manager"),
        ("vim", "dnf", "unknown"),
        ("kernel-core", "dnf", "kernel"),
        ("vim", "apt", "unknown"),
    ],
)
def test_a_name_without_a_saved_package_is_refused(name: str, manager: str, code: str) -> None:
    assert refusal(name, [], NOW, manager=manager).code == code


@pytest.mark.parametrize(
    ("second", "code"),
    [
        (update("app=1=2", installed_at="2026-12-21T00:01Z"), None),
        (update("app=1=2", installed_at="2026-12-21T00:00Z"), "expired"),
        (update("app=1=2", installed_at=""), "expired"),
        (update("app=1=2", "lib=1=2=no_room"), "not_saved"),
        (update("lib=1=2", "app=1=2=no_room"), "not_saved"),
        (update("app-other=1=2=no_room"), None),
        (update("app=1=2", "linux-image-amd64=1=2"), "kernel"),
        (update("app=1-1=1-2", "lib=1-1=2-1", is_vendors=True), "vendor"),
        (update("app=1-1=1-2", "added==2", "removed=1=", is_vendors=True), None),
    ],
)
def test_any_package_of_any_update_with_that_name_can_refuse_it(second: RecentUpdate, code: str | None) -> None:
    found = refusal("app", [update("app-doc=1=2", source="app"), second], NOW)
    assert (found and found.code) == code
    assert second.is_vendor_release is (code == "vendor")


def rounds(suspects: str, updates: list[RecentUpdate]) -> list[str]:
    found = unattended(suspects.split(), updates, NOW)
    return [" ".join(one.source for one in some) for some in (found.suspects, found.others)]


@pytest.mark.parametrize(
    ("suspects", "first", "second", "why"),
    [
        ("b a-lib a", "b a", "c", ""),
        ("a db b", "a b", "c", ""),
        (
            "db b",
            "",
            "b a c",
            "db was not downgraded. db 2 counts as a vendor's release, and may have migrated its data.",
        ),
        ("vim a", "", "a b c", "vim was not downgraded. It is not saved."),
        ("", "", "a b c", ""),
    ],
)
def test_the_suspects_get_a_round_of_their_own_unless_the_likeliest_must_stay(
    suspects: str, first: str, second: str, why: str
) -> None:
    updates = [*(update(f"{name}=1=2", f"{name}-lib=1=2") for name in "abc"), update("db=1=2", is_vendors=True)]
    assert rounds(suspects, updates) == [first, second]
    assert unattended(suspects.split(), updates, NOW).refusal == why


def test_an_update_goes_back_with_those_that_need_it_and_stays_with_them() -> None:
    lib, app, other = update("lib=1=2"), replace(update("app=1=2"), needs=["lib"]), update("other=1=2")
    assert rounds("lib", [lib, app, other]) == ["lib app", "other"]
    assert rounds("lib", [lib, replace(app, migration="A sign."), other]) == ["", "other"]


@pytest.mark.parametrize(("suspects", "forbids_all"), [("db app", True), ("app db", False), ("", False)])
def test_an_update_with_a_sign_of_migration_stays_and_as_the_likeliest_forbids_all_downgrades(
    suspects: str, forbids_all: bool
) -> None:
    found = unattended(suspects.split(), [update("app=1=2"), replace(update("db=1=2"), migration="A sign.")], NOW)
    assert [one.source for one in (*found.suspects, *found.others)] == ["app"]
    assert (found.migration, found.has_migrated) == ("A sign.", forbids_all)


def test_the_only_update_is_the_suspect_unless_something_else_is() -> None:
    assert [rounds(suspects, [update("app=1=2")]) for suspects in ("", "vim")] == [["app", ""], ["", "app"]]


def test_a_chain_of_needs_goes_back_or_stays_as_a_whole() -> None:
    lib, other = update("lib=1=2"), update("other=1=2")
    mid, app = replace(update("mid=1=2"), needs=["unrecorded", "lib"]), replace(update("app=1=2"), needs=["mid"])
    assert rounds("lib", [app, mid, lib, other]) == ["lib mid app", "other"]
    assert rounds("lib", [replace(app, blocked_by=["vim"]), mid, lib, other]) == ["", "other"]
