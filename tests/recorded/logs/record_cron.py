"""Record Debian's real cron with Postfix. As root: ``.venv/bin/python -m tests.recorded.logs.record_cron``."""

import json
import lzma
import os
import tempfile
import time
from pathlib import Path

from benchmarks._verdicts.server_image import package_image
from nanny_ops.lab.images.image import cache_dir
from nanny_ops.lab.systemd_machine import SystemdMachine

HERE = Path(__file__).parent
#: Each is a function in ``cron.sh``, and a folder of the recording.
SETUPS = ("mailbox", "forwarded", "no_mta", "exit_status")


def record(machine: SystemdMachine) -> None:
    def call(function: str, stdin: str = "") -> None:
        machine.run(["bash", "-c", f"{(HERE / 'cron.sh').read_text()}\n{function}"], stdin=stdin.encode(), timeout=300)

    call("set_up")
    for setup in SETUPS:
        call(setup)
        began = {}
        for phase, function in {"usual": "sound", "broken": "broken", "mended": "sound"}.items():
            began[phase] = int(time.time())
            call(function)
        call(f"keep {setup}", json.dumps(began | {"end": int(time.time()) + 1}))
    (HERE / "cron.tar.xz").write_bytes(lzma.compress((machine.rootfs / "logs.tar").read_bytes()))


if __name__ == "__main__":
    words = ("--no-install-recommends", "cron", "e2fsprogs", "postfix", "rsyslog")
    image = package_image(cache_dir(dict(os.environ)), "cron", "bookworm", words)
    with tempfile.TemporaryDirectory(dir="/var/tmp") as folder, SystemdMachine(image, Path(folder), "guest") as guest:
        record(guest)
