"""Run the demo in a child process, and remove whatever that leaves, however it ends.

Jobs and their scripts detach themselves, so as to outlive an agent. The kernel hands such orphans to this process.
"""

import contextlib
import ctypes
import os
import signal
import sys
import tempfile
from collections.abc import Callable
from pathlib import Path
from typing import NoReturn

import psutil

from nanny_ops.lab.images.mounts import remove_tree

#: Options of prctl(2).
_SET_PDEATHSIG, _SET_CHILD_SUBREAPER = 1, 36
_ENDING = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP, signal.SIGQUIT)


def keep(main: Callable[[], int]) -> int:
    """Return the exit code of ``main``, which gets one KeyboardInterrupt for any number of signals."""
    signal.pthread_sigmask(signal.SIG_BLOCK, _ENDING)
    ctypes.CDLL(None).prctl(_SET_CHILD_SUBREAPER, 1, 0, 0, 0)
    scratch = Path(tempfile.mkdtemp(prefix="nanny-demo-")).resolve()
    scratch.chmod(0o711)  # root's simulated guests run as nobody
    if not (child := os.fork()):
        _run(main, scratch)

    def pass_on(*_signal: object) -> None:
        with contextlib.suppress(ProcessLookupError):
            os.kill(child, signal.SIGTERM)

    for number in _ENDING:
        if number != signal.SIGHUP or signal.getsignal(number) != signal.SIG_IGN:  # as under nohup
            signal.signal(number, pass_on)
    signal.pthread_sigmask(signal.SIG_UNBLOCK, _ENDING)
    pid = status = 0
    while pid != child:
        pid, status = os.wait()
    signal.pthread_sigmask(signal.SIG_BLOCK, _ENDING)
    _kill_orphans()
    remove_tree(scratch)
    return os.WEXITSTATUS(status) if os.WIFEXITED(status) else 128 + os.WTERMSIG(status)


def _run(main: Callable[[], int], scratch: Path) -> NoReturn:
    os.setsid()  # a second Ctrl-C must not reach the programs that clean up
    ctypes.CDLL(None).prctl(_SET_PDEATHSIG, signal.SIGTERM, 0, 0, 0)
    tempfile.tempdir = str(scratch)
    signal.signal(signal.SIGTERM, _interrupt_once)
    try:
        signal.pthread_sigmask(signal.SIG_UNBLOCK, _ENDING)
        code = main()
    except KeyboardInterrupt:
        code = 0
    with contextlib.suppress(OSError):  # the terminal was closed
        sys.stdout.flush()
    os._exit(code)  # an ordinary exit would wait for threads that still follow a job


def _interrupt_once(*_signal: object) -> NoReturn:
    signal.signal(signal.SIGTERM, lambda *_: None)
    with contextlib.suppress(OSError):
        os.write(sys.stdout.fileno(), b"\nEnding; everything the demo made is being removed.\n")
    raise KeyboardInterrupt


def _kill_orphans() -> None:
    while orphans := psutil.Process().children(recursive=True):
        for orphan in orphans:
            with contextlib.suppress(psutil.NoSuchProcess):
                orphan.kill()
        os.wait()
