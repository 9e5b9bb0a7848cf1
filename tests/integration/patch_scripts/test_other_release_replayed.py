"""Repositories of another release, on replayed output of apk and yum 3; dnf and zypper are tested in containers."""

import shutil
from pathlib import Path

import pytest

from nanny_ops.machine.packages.note import read
from nanny_ops.machine.run import ProcessResult
from tests.integration.patch_scripts.replay import System, told
from tests.support.shells import SHELLS

PACKAGES = Path(__file__).parents[2] / "golden/packages"
MIRROR = "https://mirror.example.com/alpine"
#: Like apk 2.14 and 3.0, this stand-in reads only the listed repositories. Each has a line in "indexes": address,
#: description of the index, version of alpine-release or "-". Its plan has one package from each untagged repository.
APK = r"""#!/bin/sh
list=$NANNY_ROOT/etc/apk/repositories words=" $* "
while [ $# -gt 0 ]; do [ "$1" != --repositories-file ] || list=$2; shift; done
case $words in *' policy alpine-release '*) echo 'alpine-release policy:' ;; esac
count=0
while read -r url description version; do
    count=$((count + 1))
    line=$(sed 's|//.*@|//|; s|/$||; s|^\(.*\) main$|\1/main|' "$list" | grep -x -E "(@[a-z]+ )?$url") || continue
    case $words%$line in
        *' update '*) echo "$description [$url]" ;;
        *' policy alpine-release '*) [ "$version" = - ] || printf '  %s-r0:\n    %s\n' "$version" "$line" ;;
        *' --simulate '*%[!@]*) echo "(1/1) Upgrading from$count (1-r0 -> 2-r0)" ;;
    esac
done <"$NANNY_ROOT/indexes"
"""
INDEXES = {
    f"{MIRROR}/v3.20/main": "v3.20.2-4-g1a2b3c4 3.20.2",
    f"{MIRROR}/v3.19/main": "v3.19.4-4-g1a2b3c4 3.19.4",
    f"{MIRROR}/latest-stable/main": "v3.21.1-4-g1a2b3c4 3.21.1",
    f"{MIRROR}/latest-stable/community": "v3.21.1-3-g1a2b3c4 -",
    f"{MIRROR}/edge/main": "v20250108-1-g1a2b3c4 3.22.0_alpha20250108",
    f"{MIRROR}/edge/testing": "v3.20.0-90-g1a2b3c4 -",  # until its next snapshot, edge has the tag of the last release
    "https://vendor.example.com/alpine/v3.21/main": "vendor -",
    "https://private.example.com/packages": "private 3.21.1",
}
OWN, EARLIER, LATEST, COMMUNITY, EDGE, TESTING, VENDOR, PRIVATE = INDEXES


def other_release(done: ProcessResult) -> str:
    return " ".join(caution.text for caution in read(done.stdout).cautions if caution.code == "other_release")


def patch_alpine(folder: Path, version: str, lines: list[str], shell: list[str]) -> tuple[ProcessResult, list[str]]:
    """Return the result of a dry run, and the repositories from which it would install."""
    system = System(folder, PACKAGES / "apk-3.20", ("apk",))
    (system.bin / "apk").write_text(APK)
    for name, text in {
        "lib/apk/db/installed": "P:curl\nV:1-r0\n\n",
        "etc/os-release": f'NAME="Alpine Linux"\nID=alpine\nVERSION_ID={version}\n',
        "etc/apk/repositories": "".join(f"{line}\n" for line in lines),
        "indexes": "".join(f"{url} {index}\n" for url, index in INDEXES.items()),
    }.items():
        (system.root / name).parent.mkdir(parents=True, exist_ok=True)
        (system.root / name).write_text(text)
    done = system.patch(shell, "apk", "--dry-run")
    return done, [list(INDEXES)[int(one["name"].removeprefix("from")) - 1] for one in told(done)["packages"]]


@pytest.mark.parametrize("shell", SHELLS, ids=lambda shell: shell[-1])
def test_apk_uses_no_repository_of_a_later_release_and_reports_each(tmp_path: Path, shell: list[str]) -> None:
    with_login = PRIVATE.replace("//", "//user:secret@")
    lines = [OWN, f"{LATEST}/", COMMUNITY, EDGE, TESTING, VENDOR, with_login]
    done, used = patch_alpine(tmp_path, "3.20.1", lines, shell)
    assert (done.exit_code, used) == (0, [OWN, VENDOR]), done.stderr
    sources = "; ".join(f"{url} in /etc/apk/repositories" for url in (EDGE, TESTING, COMMUNITY, LATEST, PRIVATE))
    assert other_release(done) == (
        "This system runs Alpine Linux 3.20, and a patch does not move it to release 3.21, release edge. Nothing is"
        f" installed from these sources: {sources}. To stay on 3.20, change these sources back to"
        " 3.20, or disable them. To upgrade, follow the release notes of the distribution."
    )


@pytest.mark.parametrize(
    ("version", "lines", "expected"),
    [
        pytest.param("3.20.1", [OWN, EARLIER, VENDOR], [OWN, EARLIER, VENDOR], id="point-release"),
        pytest.param("3.21.0", [LATEST, COMMUNITY], [LATEST, COMMUNITY], id="latest-stable-is-installed"),
        pytest.param("3.21.0_alpha20240807", [EDGE, TESTING], [EDGE, TESTING], id="edge"),
        pytest.param("3.20.1", [OWN, f"@edge {EDGE}", f"@testing {TESTING}"], [OWN], id="tagged"),
    ],
)
def test_apk_gives_no_warning_if_the_release_stays(
    tmp_path: Path, version: str, lines: list[str], expected: list[str]
) -> None:
    done, used = patch_alpine(tmp_path, version, lines, ["busybox", "ash"])
    assert (done.exit_code, used, other_release(done)) == (0, expected, ""), done.stderr


def test_apk_reports_an_earlier_release_if_no_repository_has_the_installed_one(tmp_path: Path) -> None:
    done, used = patch_alpine(tmp_path, "3.20.1", [EARLIER], ["busybox", "ash"])
    assert (done.exit_code, used) == (0, [])
    assert f"release 3.19. Nothing is installed from these sources: {EARLIER} in " in other_release(done)


def test_apk_installs_nothing_if_the_repository_cannot_be_disabled(tmp_path: Path) -> None:
    done, used = patch_alpine(tmp_path, "3.20.1", [OWN, f"{MIRROR}/latest-stable main"], ["busybox", "ash"])
    assert (done.exit_code, used) == (100, [])
    assert LATEST in other_release(done)


def centos(folder: Path, offered: str, *answers: str) -> System:
    """Return CentOS 7, whose repository "next" offers this version of the release package."""
    recorded = shutil.copytree(PACKAGES / "yum-3.4", folder / "recorded")
    for name, text in {
        "owner": "centos-release\t7\n",
        "offers": "Installed Packages\ncentos-release.x86_64  7-9.2009.0.el7.centos  @base\nAvailable Packages\n"
        f"centos-release.x86_64  7-9.2009.1.el7.centos  updates\ncentos-release.x86_64  {offered}  next\n",
        "two": "repo id  repo name  status\nbase/7/x86_64  Base  10\nupdates/7/x86_64  Updates  5\n",
        "answers": "".join(f"{line}\n" for line in ("0 owner rpm --file", "0 offers yum --showduplicates", *answers))
        + (recorded / "answers").read_text(),
    }.items():
        (recorded / name).write_text(text)
    return System(folder, recorded, ("yum", "rpm", "needs-restarting"))


@pytest.mark.parametrize("shell", SHELLS, ids=lambda shell: shell[-1])
def test_yum_plans_without_the_repository_of_a_later_release(tmp_path: Path, shell: list[str]) -> None:
    system = centos(tmp_path, "8.2-2.2004.0.1.el8", "0 two yum repolist")
    done = system.patch(shell, "yum", "--dry-run")
    assert (done.exit_code, bool(told(done)["packages"])) == (0, True), done.stderr
    assert "to release 8. Nothing is installed from these sources: next. To stay on 7" in other_release(done)
    assert {"--disablerepo=next" in call for call in system.calls if "--assumeno" in call} == {True}


def test_yum_plans_nothing_if_only_a_later_release_is_enabled(tmp_path: Path) -> None:
    done = centos(tmp_path, "8.2-2.2004.0.1.el8", "0 - yum repolist").patch(["dash"], "yum", "--dry-run")
    assert (done.exit_code, told(done)["packages"], bool(other_release(done))) == (0, [], True), done.stderr


def test_yum_fails_if_the_remaining_repositories_cannot_be_listed(tmp_path: Path) -> None:
    done = centos(tmp_path, "8.2-2.2004.0.1.el8", "1 - yum repolist").patch(["dash"], "yum", "--dry-run")
    assert done.exit_code == 100
    assert b"yum cannot list its repositories" in done.stderr


@pytest.mark.parametrize(
    ("error", "exit_code"),
    [("cannot open Packages database in /var/lib/rpm", 100), ("file /etc/os-release: No such file or directory", 0)],
)
def test_yum_fails_if_the_owner_of_os_release_cannot_be_read(tmp_path: Path, error: str, exit_code: int) -> None:
    system = centos(tmp_path, "8.2-2.2004.0.1.el8")
    (system.recorded / "owner").write_text("file /usr/lib/os-release is not owned by any package\n")
    (system.recorded / "owner.stderr").write_text(f"error: {error}\n")
    done = system.patch(["dash"], "yum", "--dry-run")
    assert (done.exit_code, b"rpm cannot read its database" in done.stderr) == (exit_code, exit_code != 0)


def test_yum_keeps_the_repository_of_a_point_release(tmp_path: Path) -> None:
    system = centos(tmp_path, "7-9.2009.2.el7.centos")
    done = system.patch(["dash"], "yum", "--dry-run")
    assert (done.exit_code, other_release(done)) == (0, ""), done.stderr
    assert not [call for call in system.calls if "--disablerepo" in call]
