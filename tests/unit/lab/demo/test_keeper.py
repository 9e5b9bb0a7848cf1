"""However the demo ends, its detached processes and its files go with it."""

import os
import signal
import subprocess
import sys
from pathlib import Path

import pytest

pytestmark = pytest.mark.process
PROGRAM = """
import os, sys, tempfile
from nanny_ops.lab.demo.keeper import keep

def main():
    tempfile.mkdtemp()
    print(os.popen("setsid sleep 60 >/dev/null & echo $!").read(), end="", flush=True)
    return int(input())

sys.exit(keep(main))
"""


@pytest.mark.parametrize("ending", [signal.SIGINT, signal.SIGTERM, signal.SIGHUP, None])
def test_nothing_is_left_after_a_signal_or_the_end(ending: signal.Signals | None, tmp_path: Path) -> None:
    argv = ["env", "--default-signal", f"TMPDIR={tmp_path}", sys.executable, "-c", PROGRAM]
    with subprocess.Popen(argv, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as demo:
        assert demo.stdin is not None
        assert demo.stdout is not None
        orphan = int(demo.stdout.readline())
        os.kill(orphan, 0)
        demo.stdout.close()  # as a closed terminal, it takes no more output
        if ending:
            demo.send_signal(ending)
        else:
            print(3, file=demo.stdin, flush=True)
        assert demo.wait(30) == (0 if ending else 3)
    assert not Path(f"/proc/{orphan}").exists()
    assert list(tmp_path.iterdir()) == []
