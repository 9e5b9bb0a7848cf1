"""What a release upgrade sets for ping, and what it does with the crontabs of a Proxmox container."""

import hashlib
import re
from pathlib import Path

import pytest

from tests.support.tree import ROOT
from tests.unit.patch_scripts.apt_parts import call

#: The files of cron-daemon-common and e2fsprogs in both releases.
CRONTABS = ROOT / "tests/recorded/apt/crontabs"
PARTS = ("apt_plan", "apt_release_settings")
SETTING = 'root=$work place=$work tab=$(printf "\\t"); note() { echo "$3"; }; '
PRIVILEGED, UNPRIVILEGED = "0 0 4294967295", "         0     100000      65536"
BOTH = ("iputils-ping", "linux-sysctl-defaults")


def write(path: Path, text: str) -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text)


@pytest.mark.parametrize(
    ("gid_map", "packages", "own", "last"),
    [
        (UNPRIVILEGED, BOTH, "# net.ipv4.ping_group_range = 0 0", 65535),
        ("0 100000 1000\n1000 1000 1\n1001 101001 64533\n65534 65534 1", BOTH, "", 65533),
        (PRIVILEGED, ("iputils-ping",), "", 2147483647),
        (PRIVILEGED, BOTH, "", None),
        (UNPRIVILEGED, ("linux-sysctl-defaults",), "", None),
        (UNPRIVILEGED, BOTH, "net.ipv4.ping_group_range = 0 0", None),
    ],
)
def test_ping_gets_a_range_of_groups_where_neither_debian_nor_the_admin_has_one_that_applies(
    awk: Path, tmp_path: Path, gid_map: str, packages: tuple[str, ...], own: str, last: int | None
) -> None:
    write(tmp_path / "proc/self/gid_map", f"{gid_map}\n")
    write(tmp_path / "after", "".join(f"{name}\t1\n" for name in packages))
    write(tmp_path / "etc/sysctl.d/local.conf", own)
    said = call(awk, PARTS, f"{SETTING}allow_ping; allow_ping", tmp_path)
    file = tmp_path / "etc/sysctl.d/60-nanny-ops-ping.conf"
    if last is None:
        assert said == []
        assert not file.exists()
    else:
        assert said == [f"/etc/sysctl.d/{file.name} was written, so that ping still works for ordinary users."] * 2
        assert file.read_text().splitlines()[1:] == [f"-net.ipv4.ping_group_range = 0 {last}"]


def with_other_minutes(text: str) -> str:
    minutes = iter(("3", "58", "0", "41"))
    return re.sub(r"^\d+(?=(\s+\S+){4}\s+root\s)", lambda _: next(minutes), text, flags=re.MULTILINE)


@pytest.mark.parametrize("name", ["crontab", "e2scrub_all"])
@pytest.mark.parametrize("edit", ["", "MAILTO=anna\n", "5 4 * * * root backup\n"])
def test_a_crontab_is_replaced_only_if_nothing_but_its_minutes_was_changed(
    awk: Path, tmp_path: Path, name: str, edit: str
) -> None:
    old, new = ((CRONTABS / f"{name}.{suite}").read_text() for suite in ("bookworm", "trixie"))
    own, beside = tmp_path / name, tmp_path / f"{name}.dpkg-dist"
    own.write_text(with_other_minutes(old) + edit)
    beside.write_text(new)
    write(tmp_path / "crontabs", f"/{name} {hashlib.md5(old.encode(), usedforsecurity=False).hexdigest()}\n")
    call(awk, PARTS, f"{SETTING}merge_crontabs", tmp_path)
    assert own.read_text() == with_other_minutes(old if edit else new) + edit
    assert beside.exists() == bool(edit)
