"""The node's record tells updates apart by their names and their versions."""

from datetime import timedelta
from pathlib import Path

import pytest

from nanny_ops.machine.procedure.downgrade.record import Entry, Record, still_installed
from tests.unit.protocol.test_downgrade import NOW, update

pytestmark = pytest.mark.safeguard


def entry(*packages: str, patch_id: str = "") -> Entry:
    return Entry(update=update(*packages, patch_id=patch_id))


@pytest.mark.parametrize(
    ("versions", "names"),
    [
        pytest.param({}, "app lib added removed", id="nothing is known"),
        pytest.param({"lib": "1"}, "app lib added removed", id="a part has gone back"),
        pytest.param({"lib": ""}, "app added removed", id="the admin has removed a part"),
        pytest.param({"lib": "3"}, "", id="a part is newer"),
        pytest.param({"removed": "3"}, "", id="the removed one is back in another version"),
        pytest.param({"app": "1", "lib": "1"}, "", id="only the addition is left"),
    ],
)
def test_an_update_counts_while_a_package_has_its_version_and_none_a_third(
    versions: dict[str, str], names: str
) -> None:
    found = still_installed([entry("app=1=2", "lib=1=2", "added==2", "removed=1=")], versions)
    assert [package.name for one in found for package in one.update.packages] == names.split()


def test_a_package_counts_only_in_its_newest_update_and_a_removed_one_in_none() -> None:
    newer, older, other = entry("app=2=3"), entry("lib=1=2", "app=1=2"), entry("tls=1=2")
    entries = [newer, older, other, entry("vim=1=2")]
    assert still_installed(entries, {"app": "2", "vim": ""}, is_unfinished=True) == [newer, other]
    assert still_installed(entries, {"app": "2", "vim": ""}) == [older, other]


def test_a_downgrade_forgets_only_the_update_that_has_led_to_its_old_version(tmp_path: Path) -> None:
    record, kept = Record(tmp_path / "101"), [entry("app=2=3"), entry("app=0=1"), entry("tls=1=2")]
    record.add([*kept, entry("lib=1=2", "app=1=2")], NOW)
    record.forget_earlier([update("vim=1=2"), kept[0].update])
    assert record.read() == kept


def test_a_patch_is_recorded_once_before_the_others_and_drops_the_expired_ones(tmp_path: Path) -> None:
    record, first, second = Record(tmp_path / "101"), entry("app=1=2", patch_id="a"), entry("app=2=3", patch_id="b")
    for one in (first, second, second):
        record.add([one], NOW)
    assert record.read() == [second, first]
    record.add([second], NOW + timedelta(days=14))
    assert record.read() == [second]


@pytest.mark.parametrize("newer", ["own", "shared"])
def test_the_copy_with_the_last_change_counts_though_it_has_fewer_entries(tmp_path: Path, newer: str) -> None:
    record, last = Record(tmp_path / "own", tmp_path / "shared"), entry("app=2=3")
    record.add([last, entry("app=1=2")], NOW)
    Record(tmp_path / newer).forget_earlier([last.update])
    assert record.read() == [last]
