"""Run the real reader of logs on a folder that stands for a guest, such as the one of ``tests/recorded/logs``."""

import json
import shutil
import subprocess
from collections.abc import Sequence
from pathlib import Path
from typing import Any

from nanny_ops.machine.procedure.health.logs import reading
from nanny_ops.machine.procedure.target_query import QueryResult
from tests.support.processes import TIME_LIMIT
from tests.support.shells import SHELLS, path_for

RECORDING = Path(__file__).parents[1] / "recorded/logs/debian-12.tar.xz"


def unpack(root: Path) -> dict[str, int]:
    """Unpack the recording, and return when each of its phases began."""
    root.mkdir(exist_ok=True)
    subprocess.run(["tar", "--no-same-owner", "-xf", RECORDING, "-C", root], check=True, timeout=TIME_LIMIT)
    for link in root.glob("proc/*/fd/*"):
        target = link.readlink()
        link.unlink()
        link.symlink_to(f"{root}{target}")
    phases: dict[str, int] = json.loads((root / "phases.json").read_text())
    return phases


def answer(
    root: Path, began: int, since: int, now: int, shell: Sequence[str] = SHELLS[1], **options: Any
) -> QueryResult:
    """Return the answer at the time ``now``; later lines are left out, and no file is too old."""
    options["own_checks"] = [*options.get("own_checks", ()), (now, now + 300)]
    _, _, script, *arguments = reading.query(began, since, has_systemd=True, **options).argv
    # BusyBox's shell prefers its own programs to those on the PATH, but not to functions.
    outside = f"""
        date() {{ command date -d @{now} "$@"; }}
        timeout() {{ shift; "$@"; }}
        gzip() {{ command gzip "$@" | sed 's|(now - oldest) / 60|30000000|'; }}
        journalctl() {{ {shutil.which("journalctl")} -D "$NANNY_ROOT/var/log/journal" "$@"; }}
        systemctl() {{ cat "$NANNY_ROOT/timers"; }}
        docker() {{ case $* in *.Mounts*) set -- mounts ;; esac; cat "$NANNY_ROOT/docker-$1"; }}
        logread() {{ cat "$NANNY_ROOT/logread"; }}
    """
    environ = {"PATH": path_for(shell), "NANNY_ROOT": str(root), "TZ": "JST-9"}
    argv = [*shell, "-c", outside + script, *arguments]
    done = subprocess.run(argv, env=environ, capture_output=True, timeout=TIME_LIMIT, check=False)
    return QueryResult(code=done.returncode, output=done.stdout.decode())
