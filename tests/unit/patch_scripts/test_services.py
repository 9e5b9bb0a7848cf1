"""The init scripts that --restart-also may run without systemd, and a failed reading of the packages' files."""

from pathlib import Path

import pytest

from nanny_ops.patch_scripts.assembled import FOLDER
from nanny_ops.protocol.agents.restart import unit_problem
from tests.unit.patch_scripts.apt_parts import call

pytestmark = [pytest.mark.process, pytest.mark.safeguard]

REFUSED = ["rc", "rcS", "rcK", "halt", "reboot", "killprocs", "mount-ro", "pve-manager", "systemd-soft-reboot"]


def run_scripts(awk: Path, work: Path, *, dry_run: bool) -> list[str]:
    """Return the calls of init scripts when all of them are named."""
    folder = work / "etc/init.d"
    folder.mkdir(parents=True)
    names = [*REFUSED, "shop"]
    for name in names:
        (folder / name).write_text(f'#!/bin/sh\necho "{name} $1" >>"{work}/calls"\n')
        (folder / name).chmod(0o755)
    text = f"""root=$work dry_run={str(dry_run).lower()} restart_also={",".join(names)} restart_except=
        tab=$(printf '\\t')
        awk_matches='function matches(name, glob) {{ gsub(/[*]/, ".*", glob); return name ~ "^" glob "$" }} '
        sleep() {{ :; }}; note() {{ :; }}
        touch "$work/processes" "$work/stale" "$work/calls"
        restart_stale false >/dev/null; cat "$work/calls"
    """
    return call(awk, ("init_scripts", "services"), text, work)


def test_a_dry_run_runs_no_named_script(awk: Path, tmp_path: Path) -> None:
    assert run_scripts(awk, tmp_path, dry_run=True) == []


def test_a_patch_runs_no_script_that_a_restart_order_refuses(awk: Path, tmp_path: Path) -> None:
    assert all(map(unit_problem, REFUSED))
    assert run_scripts(awk, tmp_path, dry_run=False) == ["shop status", "shop restart", "shop status"]


@pytest.mark.parametrize("part", ["apt_inventory", "rpm", "pacman", "apk"])
@pytest.mark.parametrize("fails", [False, True])
def test_unread_files_of_packages_differ_from_code_without_a_package(
    awk: Path, tmp_path: Path, part: str, fails: bool
) -> None:
    if not fails:
        (tmp_path / "info").mkdir()
        (tmp_path / "info/app.list").touch()
        (tmp_path / "installed").touch()
    text = rf"""database=$work records=$work tab=$(printf '\t')
        eval "$(sed -n '/^package_files()/,/^}}/p' "{FOLDER}/{part}.sh")"
        rpm() {{ return {int(fails)}; }}; pacman() {{ rpm; }}
        interpreters_to_read() {{ echo 7; }}
        install_times() {{ printf 'app\t200\n'; }}
        loaded_code() {{ printf '7\tmodule\t%s\t100\n' "$work/own.py"; }}
        replaced_code
    """
    assert call(awk, ("services",), text, tmp_path) == []
    assert (tmp_path / "code-unread").exists() == fails
