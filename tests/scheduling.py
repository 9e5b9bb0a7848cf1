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


def stay_on_one_core(worker: int, workers: int) -> None:
    """Bind a worker to a core if all cores get equally many: threads pass the GIL more cheaply on one core."""
    cores = sorted(os.sched_getaffinity(0))
    if workers % len(cores) == 0:
        for thread in Path("/proc/self/task").iterdir():
            with contextlib.suppress(ProcessLookupError):
                os.sched_setaffinity(int(thread.name), {cores[worker % len(cores)]})
