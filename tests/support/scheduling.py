"""How the kernel shares cores among the processes of a run. Children inherit both settings."""

import contextlib
import ctypes
import os
import platform
import struct
from pathlib import Path

#: The number of sched_setattr(2), for which Python has no function.
SCHED_SETATTR = {"x86_64": 314, "aarch64": 274}
#: Nanoseconds. Since Linux 6.12 a task may ask for its time slice; older kernels ignore that.
TIME_SLICE = 30_000_000


def lengthen_time_slice() -> None:
    """Let busy processes take turns less often: each turn begins with cold caches. A refusal only costs time."""
    if (number := SCHED_SETATTR.get(platform.machine())) is not None:
        nice = os.getpriority(os.PRIO_PROCESS, 0)
        attributes = struct.pack("IIQiIQQQ", 48, os.SCHED_OTHER, 0, nice, 0, TIME_SLICE, 0, 0)
        ctypes.CDLL(None).syscall(number, 0, attributes, 0)


def core_of(worker: int) -> int:
    """Return the core of a worker by its number."""
    cores = sorted(os.sched_getaffinity(0))
    return cores[worker % len(cores)]


def stay_on(core: int) -> None:
    """Bind this process to a core: there its threads pass the GIL, and its children start, more cheaply."""
    for thread in Path("/proc/self/task").iterdir():
        with contextlib.suppress(ProcessLookupError):
            os.sched_setaffinity(int(thread.name), {core})
