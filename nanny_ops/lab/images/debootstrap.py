"""Fill a directory with a minimal Debian by debootstrap, and log its progress."""

import logging
import os
import tempfile
import time
from dataclasses import dataclass, field
from pathlib import Path

from nanny_ops.errors import MachineError
from nanny_ops.machine.run import run_to_files

#: Seconds; measured 28 s on two cores beside a near mirror, and ten times that on a busy machine.
BUILD_DEADLINE = 1800.0
#: Seconds between two reports of the same phase.
INTERVAL = 10.0
#: Bytes of output that are kept.
OUTPUT = 4 << 20
#: Prefixes of debootstrap's lines, in the order in which its phases come, and what they mean.
PHASES = {
    "I: Retrieving": "downloading packages",
    "I: Extracting": "extracting the first packages",
    "I: Unpacking required": "unpacking required packages",
    "I: Configuring required": "configuring required packages",
    "I: Unpacking the base": "unpacking the other packages",
    "I: Configuring the base": "configuring the other packages",
}
#: dpkg need not sync each file, since the image is discarded if its build fails.
UNSAFE_IO = {"DPKG_FORCE": "unsafe-io"}

log = logging.getLogger(__name__)


@dataclass
class Progress:
    """Reports the phases of one run of debootstrap, read from what it has written so far."""

    name: str
    output: Path
    start_time: float = field(default_factory=time.monotonic)
    reported: tuple[str, float] = ("", 0.0)

    def report(self) -> None:
        """Log the phase when it is a new one, and again every :data:`INTERVAL` seconds."""
        phase, detail = self._phase()
        now = time.monotonic()
        if phase and (phase != self.reported[0] or now - self.reported[1] >= INTERVAL):
            self.reported = (phase, now)
            log.info("%s: %s%s, %.0f s", self.name, phase, detail, now - self.start_time)

    def _phase(self) -> tuple[str, str]:
        lines = self.output.read_text(errors="replace").splitlines()
        for number, (beginning, phase) in reversed(list(enumerate(PHASES.items(), 1))):
            if count := sum(line.startswith(beginning) for line in lines):
                return f"step {number} of {len(PHASES)}, {phase}", f" ({count})" if number == 1 else ""
        return "", ""


def debootstrap(root: Path, suite: str, mirror: str, packages: tuple[str, ...] = ()) -> None:
    """Fill ``root`` with a minimal Debian and ``packages`` from a mirror, and log the progress. Raises MachineError."""
    include = [f"--include={','.join(packages)}"] if packages else []
    # All releases of Debian share the script of sid, and debootstrap does not know those after its own.
    argv = ["debootstrap", "--variant=minbase", *include, suite, str(root), mirror, "sid"]
    with tempfile.TemporaryDirectory(prefix="nanny-debootstrap-") as place:
        output, errors = Path(place) / "output", Path(place) / "errors"
        progress = Progress(f"Debian {suite}", output)
        log.info("%s: making the image, %d packages beside the smallest system", progress.name, len(packages))

        def watch() -> bool:
            progress.report()
            return False

        result = run_to_files(
            argv,
            timeout=BUILD_DEADLINE,
            stdout=output,
            stderr=errors,
            cap=OUTPUT,
            stopping=watch,
            env={**os.environ, **UNSAFE_IO},
        )
    if result.timed_out or result.exit_code != 0:
        message = (result.stdout + b"\n" + result.stderr).decode(errors="replace").strip()[-800:]
        reason = f"not done within {BUILD_DEADLINE:.0f} s" if result.timed_out else f"exit code {result.exit_code}"
        raise MachineError(f"debootstrap failed for Debian {suite}, {reason}: {message}")
