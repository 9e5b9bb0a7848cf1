"""A clock on which sleeping is quick, while work takes the time that it takes."""

import time

from nanny_ops.machine.proxmox.task import Pace


def quick_pace(factor: float) -> Pace:
    """Return a pace that sleeps ``factor`` times as fast; a clock that ran faster would time out on a busy machine."""
    skipped = 0.0

    def sleep(seconds: float) -> None:
        nonlocal skipped
        time.sleep(seconds / factor)
        skipped += seconds - seconds / factor

    return Pace(tick=lambda: time.monotonic() + skipped, sleep=sleep)
