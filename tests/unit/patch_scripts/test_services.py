"""Which init scripts the names of --restart-also may run on a target without systemd."""

from pathlib import Path

import pytest

from nanny_ops.protocol.agents.restart import unit_problem
from tests.unit.patch_scripts.apt_parts import call

pytestmark = pytest.mark.process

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
        restart_stale >/dev/null; cat "$work/calls"
    """
    return call(awk, ("init_scripts", "services"), text, work)


def test_a_dry_run_runs_no_named_script(awk: Path, tmp_path: Path) -> None:
    assert run_scripts(awk, tmp_path, dry_run=True) == []


def test_a_patch_runs_no_script_that_a_restart_order_refuses(awk: Path, tmp_path: Path) -> None:
    assert all(map(unit_problem, REFUSED))
    assert run_scripts(awk, tmp_path, dry_run=False) == ["shop status", "shop restart", "shop status"]
