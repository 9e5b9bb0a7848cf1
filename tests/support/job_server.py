"""The fork server for the jobs of an agent that a test has forked; its health checks wait less.

``NANNY_TEST_WAIT_SPEED=1`` gives the real waits. Installed programs always have those, and so has ``./run test full``.
"""

import sys
from functools import partial
from pathlib import Path

from nanny_ops.lab import short_waits
from nanny_ops.machine import fork_server

VARIABLE = "NANNY_TEST_WAIT_SPEED"
#: Real services start in these tests, also on a busy machine, so the demo's speed would be too high.
SPEED = "5"
#: Seconds for which the server outlives its last job. Each start of it costs more CPU time than most jobs.
IDLE = 120


def command(speed: str, folder: Path) -> list[str]:
    """Return what an agent starts in place of its own fork server."""
    return [sys.executable, "-P", "-m", __name__, str(folder), speed]


if __name__ == "__main__":
    fork_server.serve = partial(fork_server.serve, idle=IDLE)
    with short_waits.shortened(float(sys.argv[2])):
        sys.exit(fork_server.main(sys.argv))
