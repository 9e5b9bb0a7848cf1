"""The rule for which update may go back."""

from datetime import UTC, datetime

import pytest

from nanny_ops.protocol.downgrade import RecentUpdate, ReplacedPackage, refusal

pytestmark = pytest.mark.safeguard
NOW = datetime(2027, 1, 4, tzinfo=UTC)


@pytest.mark.parametrize(
    ("name", "old", "new", "from_distribution", "code"),
    [
        ("postgresql-15", "15.18-0+deb12u1", "15.20-0+deb12u1", True, None),
        ("mariadb-server", "1:10.5.23+maria~deb12", "1:10.11.6+maria~deb12", False, "vendor"),
        ("nginx", "1.22.1-9", "1.22.1-9+local1", False, None),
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
    for asked in (name, "source"):
        found = refusal(asked, updates, NOW)
        assert (found and found.code) == code
    assert (refusal(name, updates, NOW, allow_vendor=True) is None) is (code in (None, "vendor"))


@pytest.mark.parametrize(
    ("name", "manager", "code"),
    [
        ("image:nginx", "apt", "image"),
        ("app:notes", "apt", "updater"),
        ("vim", "dnf", "manager"),
        ("vim", "apt", "unknown"),
    ],
)
def test_a_name_without_a_saved_package_is_refused(name: str, manager: str, code: str) -> None:
    assert refusal(name, [], NOW, manager=manager).code == code
