"""The node works out which updates need each other; the real dpkg and apt are the reference."""

import subprocess
from itertools import combinations
from pathlib import Path
from typing import Any

import pytest

from nanny_ops.machine.procedure.downgrade import dependencies, relations
from nanny_ops.protocol.downgrade import RecentUpdate, ReplacedPackage
from tests.support.programs import need_program
from tests.unit.machine.procedure.downgrade.apt_guest import AptGuest
from tests.unit.patch_scripts.dpkg_system import System

#: The relations of the old and the new version of each update.
UPDATES = {
    "app": ("Depends: lib (>= 1)", "Pre-Depends: gone | lib:any (>= 2)"),
    "lib": ("Multi-Arch: allowed", "Multi-Arch: allowed\nBreaks: plugin (<< 2)"),
    "plugin": ("Depends: api (= 1)", "Depends: api"),
    "server": ("Provides: api (= 1)\nConflicts: tool (>= 2)", "Provides: api (= 2)"),
    "tool": ("Depends: base", "Depends: base"),
}


def read(system: System, updates: dict[str, tuple[str, str]]) -> dict[str, RecentUpdate]:
    """Save version 1 of each update as a real package, install version 2, and return what the node works out."""
    (system.saved / "set").mkdir(parents=True)
    for name, (old, new) in updates.items():
        (tree := system.root / name / "DEBIAN").mkdir(parents=True, mode=0o755)
        lines = [f"Package: {name}", "Version: 1", "Architecture: all", "Maintainer: nobody", "Description: none", old]
        (tree / "control").write_text("\n".join(filter(None, lines)) + "\n")
        run(system, need_program("dpkg-deb"), "-Znone", "-b", tree.parent, system.saved / f"set/{name}_1.deb")
        system.install(name, "2", *filter(None, [new]))
    system.write_status()
    installed, saved = (relations.parse(run(system, *one.argv)) for one in dependencies.queries(str(system.saved)))
    recent = [
        RecentUpdate(source=name, packages=[ReplacedPackage(name=name, old_version="1", version="2")])
        for name in updates
    ]
    return {one.source: one for one in relations.with_needs(recent, installed, saved)}


def run(system: System, *argv: str | Path) -> str:
    return subprocess.run(argv, env=system.environment(), check=True, capture_output=True, text=True).stdout


@pytest.mark.process
def test_apt_accepts_exactly_the_sets_of_updates_that_are_closed_under_needs(tmp_path: Path) -> None:
    system = System(tmp_path)
    system.install("base", "1")
    found = read(system, UPDATES)
    assert not any(one.blocked_by for one in found.values())
    for installed in (set(some) for count in range(len(UPDATES) + 1) for some in combinations(UPDATES, count)):
        for name, versions in UPDATES.items():
            system.install(name, "2" if name in installed else "1", versions[name in installed])
        system.write_status()
        check = [need_program("apt-get"), "-o", "Debug::NoLocking=true", "check"]
        is_accepted = subprocess.run(check, env=system.environment(), capture_output=True, check=False).returncode == 0
        assert all(installed.issuperset(found[name].needs) for name in installed) == is_accepted, installed


@pytest.mark.process
@pytest.mark.parametrize(
    ("old", "other", "blocked_by"),
    [
        ("", "Depends: app (>= 2)", ["other"]),
        ("", "Depends: app (>= 2) | base", []),
        ("", "Breaks: app (<< 2)", ["other"]),
        ("Conflicts: other", "Depends: app", ["other"]),
        ("Depends: removed", "Depends: app", ["removed"]),
    ],
)
def test_a_package_outside_the_recent_updates_can_block_a_downgrade(
    tmp_path: Path, old: str, other: str, blocked_by: list[str]
) -> None:
    system = System(tmp_path)
    system.install("base", "1")
    system.install("other", "1", other)
    system.install("removed", "1", state="deinstall ok config-files")
    assert read(system, {"app": (old, "")})["app"].blocked_by == blocked_by


def test_needs_stays_unknown_until_a_job_can_read_the_relations(guest: AptGuest) -> None:
    guest.versions["tls-lib"] = "1"
    guest.patch("2")
    assert [one.needs for one in guest.report.recent_updates] == [None, None]
    guest.answers["installed-relations"] = "app\t2\t\ttls-lib (>= 2),\t,\ntls-lib\t2\t\t,\t,\n"
    guest.answers["saved-relations"] = "app\t1\t\ttls-lib,\t,\ntls-lib\t1\t\t,\t,\n"
    guest.patch("2")
    assert {one.source: one.needs for one in guest.report.recent_updates} == {"app": ["tls"], "tls": []}


def rules(installed: dict[str, str], saved: dict[str, str | None]) -> dict[str, str]:
    """Return the needs and, after ``!``, the blockers of the updates a, b and c, from rows of their relations."""

    def packages(version: str, rows: dict[str, Any]) -> list[relations.Package]:
        rows = dict.fromkeys("abc", "||") | rows
        lines = (f"{name}|{version}|{row}" for name, row in rows.items() if row is not None)
        return relations.parse("\n".join(lines).replace("|", "\t").replace(" or ", " | "))

    recent = [
        RecentUpdate(source=name, packages=[ReplacedPackage(name=f"{name}:amd64", old_version="1", version="2")])
        for name in "abc"
    ]
    found = relations.with_needs(recent, packages("2", installed), packages("1", saved))
    words = {one.source: [*(one.needs or ()), *(f"!{name}" for name in one.blocked_by)] for one in found}
    return {source: " ".join(its) for source, its in words.items() if its}


@pytest.mark.safeguard
@pytest.mark.parametrize(
    ("installed", "saved", "expected"),
    [
        ({"a": "|b (>= 1), c (<= 2)|"}, {}, {}),
        ({"a": "|b:any (>= 2), c (>> 1)|"}, {}, {"a": "b c"}),
        ({"a": "|gone or b (= 2)|"}, {}, {"a": "b"}),
        ({"a": "|b (= 2) or other|", "other": "||"}, {}, {}),
        ({"a": "|b (= 2)|"}, {"b": None}, {}),
        ({"a": "|api (>= 2)|", "b": "x, api (= 2)||"}, {"b": "api||"}, {"a": "b"}),
        ({"a": "api|api|api"}, {}, {}),
        ({"other": "|a, b (>= 2)|", "third": "|b (>= 2)|"}, {}, {"b": "!other !third"}),
        ({}, {"a": "|b (<< 2)|"}, {"b": "a"}),
        ({}, {"a": "|b (>= 2)|"}, {"b": "!a"}),
        ({}, {"a": "|b, removed|"}, {"a": "!removed"}),
        ({"a": "api||"}, {"a": "|api|"}, {"a": "!api"}),
        ({"a": "||b (<< 2), c (<< 2)"}, {}, {"a": "b c"}),
        ({}, {"a": "||b (>= 2)"}, {"b": "a"}),
        ({"other": "||gone, a (<< 2)"}, {}, {"a": "!other"}),
        ({"other": "||"}, {"a": "||other"}, {"a": "!other"}),
        ({}, {"a": "||b (<< 2)"}, {"a": "!b"}),
        ({"a": "||b (>= 2)"}, {}, {}),
    ],
)
def test_each_relation_becomes_a_need_or_blocks_the_downgrade(installed: dict, saved: dict, expected: dict) -> None:
    assert rules(installed, saved) == expected
