"""Reduced indexes never change a plan. The real apt-get solves, on a package database of the test."""

from pathlib import Path

import pytest

from tests.unit.patch_scripts.apt_parts import call
from tests.unit.patch_scripts.test_apt_plan import FULL, on_system, stanza

pytestmark = pytest.mark.safeguard

INDEX = "lists/_repository_._Packages"
#: Makes an index large enough to be reduced.
UNRELATED = {f"unrelated{number}": f"Padding: {'x' * 20_000}" for number in range(60)}
#: Turn the offered packages into the index of a repository.
AS_REPOSITORY = f"""
mkdir -p lists etc/apt; cp Packages {INDEX}; lists=$work/lists
echo 'deb [trusted=yes] file:/repository ./' >etc/apt/sources.list
printf '#clear APT::Sources::With;\\nDir::State::lists "%s";\\n' "$lists" >>root.conf
"""
SUGGESTS = "installs_suggests=true; echo 'APT::Install-Suggests true;' >>root.conf"


def planned(work: Path, offered: dict[str, str], state: str = "") -> list[str]:
    """Return the packages of the plan, where ``app`` and ``curl`` are installed."""
    text = f"{AS_REPOSITORY}{state}\nwrite_configuration; plan >&2; cut -f 1 plan | sort"
    installed = {"app": "", "curl": "Recommends: unrelated2"}
    return on_system(work, installed, installed | UNRELATED | offered, text)


def test_plain_upgrades_are_planned_and_installed_without_unrelated_packages(tmp_path: Path) -> None:
    assert planned(tmp_path, {"app": "Suggests: unrelated1"}) == ["app", "curl"]
    assert f"-o=Dir::State::lists={tmp_path}/reduced\n" in (tmp_path / "command").read_text()
    whole = (tmp_path / "Packages").read_text()
    assert (tmp_path / "reduced" / Path(INDEX).name).read_text().split() == whole.split("Package: unrelated")[0].split()
    assert (tmp_path / INDEX).read_text() == whole


@pytest.mark.parametrize(
    ("offered", "state", "plan"),
    [
        ({"app": "Depends: new", "new": ""}, "", "app curl new"),
        ({"app": "Recommends: gone | new", "new": "Pre-Depends: lib", "lib": ""}, "", "app curl lib new"),
        ({"app": "Recommends: virtual", "new": "Provides: virtual"}, "", "app curl new"),
        ({"app": "Suggests: new", "new": ""}, SUGGESTS, "app curl new"),
        ({"curl": "Recommends: unrelated2\n , new", "new": ""}, "", "app curl new"),
        ({"app": "Depends: new\nConflicts: curl", "new": ""}, FULL, "app curl new"),
        ({}, "only_given=true; echo curl >only", "curl"),
        ({}, "ln -s /dev/full reducing", "app curl"),
        ({}, "installed_records() { false; }", "app curl"),
    ],
)
def test_the_whole_indexes_decide_all_else(tmp_path: Path, offered: dict[str, str], state: str, plan: str) -> None:
    assert planned(tmp_path, offered, state) == plan.split()
    assert "reduced" not in (tmp_path / "command").read_text()


@pytest.mark.parametrize(("recommended", "calls"), [("unrelated2 (>= 2)", 1), ("unrelated2 (>= 2) | gone", 2)])
def test_only_another_recommended_package_takes_a_second_simulation(
    tmp_path: Path, recommended: str, calls: int
) -> None:
    counting = "patience() { echo >>calls; echo 0; }"
    assert planned(tmp_path, {"curl": f"Recommends: {recommended}"}, counting) == ["app", "curl"]
    assert (tmp_path / "calls").stat().st_size == calls


def test_upgrades_beside_one_that_is_kept_back_are_installed_from_reduced_indexes(tmp_path: Path) -> None:
    assert planned(tmp_path, {"app": "Depends: gone"}) == ["curl"]
    assert "/reduced\n" in (tmp_path / "command").read_text()


def test_the_first_record_and_those_in_unusual_forms_stay(awk: Path, tmp_path: Path) -> None:
    records = [
        stanza("first", 1, "Size: 1"),
        "Package: libstdc++6\nVersion: 1\nDescription: a\n b\n\n",
        "Version: 1\nPackage: app\n\n",
        "Package:  app \nVersion: 2\n\n",
        "Package: other\nVersion: 1\r\n\r\nPackage: app\r\nVersion: 3\n\n",
    ]
    (tmp_path / "status").write_text(stanza("app", 1, "") + stanza("libstdc++6", 1, ""))
    (tmp_path / "index").write_text(stanza("other", 1, "").join(records))
    call(awk, ("apt_reduced",), 'status=$work/status; installed_records "$work/index" >"$work/result"', tmp_path)
    assert (tmp_path / "result").read_bytes().decode() == "".join(records)
