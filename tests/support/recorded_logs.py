"""Run the real reader of logs on a folder that stands for a guest, such as the one of ``tests/recorded/logs``."""

import gzip
import json
import os
import shutil
import subprocess
from collections.abc import Sequence
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

from nanny_ops.machine.procedure.health.logs import reading
from nanny_ops.machine.procedure.target_query import QueryResult
from tests.support.processes import TIME_LIMIT
from tests.support.shells import SHELLS, path_for

RECORDING = Path(__file__).parents[1] / "recorded/logs/debian-12.tar.xz"
#: The first minutes of a year, so the lines before it are of another.
PATCH = int(datetime(2027, 1, 1, 0, 2, tzinfo=UTC).timestamp())
ACCESS = '192.0.2.7 - - [%d/%b/%Y:%T +0000] "GET /items/%M HTTP/1.1" STATUS 512 "-" "curl/8"'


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
    print(done.stderr.decode(errors="replace"))  # shown if the test fails
    return QueryResult(code=done.returncode, output=done.stdout.decode())


def write(file: Path, text: str, written: float = PATCH + 300) -> None:
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_bytes(gzip.compress(text.encode()) if file.suffix == ".gz" else text.encode())
    os.utime(file, (written, written))


def lines(old: str, new: str = "", seconds: range = range(-300, 301, 60)) -> str:
    """Return a log that changes at the patch; STATUS turns from 200 to 500."""
    text = []
    for second in seconds:
        line = old.replace("STATUS", "200") if second < 0 else (new or old).replace("STATUS", "500")
        text.append(datetime.fromtimestamp(PATCH + second, UTC).strftime(line.replace("%s", str(PATCH + second))))
    return "\n".join(text) + "\n"


def look(root: Path, shell: list[str] = SHELLS[1], **options: Any) -> QueryResult:
    return answer(root, PATCH, PATCH, PATCH + 400, shell, **options)
