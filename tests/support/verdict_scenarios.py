"""Play scenarios of ``./run bench verdicts`` for a test."""

import json
import os
import subprocess
import sys
import tempfile
from collections.abc import Callable
from pathlib import Path
from typing import Any

from benchmarks._verdicts.scenario import load_all
from benchmarks._verdicts.site import APART
from benchmarks._verdicts.trial import Trial, saved_trials
from nanny_ops.lab.images.image import cache_dir
from tests.support.tree import ROOT


def play(logs: Path, *names: str, seconds: int = 2000) -> dict[str, Trial]:
    """Play them side by side, since they mostly wait, and return the trial of each; no night has a last check."""
    argv = [sys.executable, "-m", "benchmarks.verdicts", *names, "--jobs", str(len(names)), "--logs", str(logs)]
    argv += ["--recheck", "0"]
    done = subprocess.run(argv, cwd=ROOT, capture_output=True, text=True, timeout=seconds, check=False)
    trials = {trial.scenario.name: trial for trial in saved_trials(logs, load_all()) if trial.result != "not played"}
    assert set(trials) == set(names), done.stderr[-3000:]
    return trials


def play_apart(module: str, image: Callable[[Path], Path]) -> Any:
    """Run a module in namespaces of its own, and return the JSON that it has written into ``seen.json``."""
    image(cache_dir(dict(os.environ)))  # its network reaches no mirror
    # The lab's sockets need a short path, and its overlays a disk.
    with tempfile.TemporaryDirectory(prefix="nanny-nights-", dir="/var/tmp") as home:
        argv = [*APART, "env", f"TMPDIR={home}", sys.executable, "-m", module, home]
        done = subprocess.run(argv, cwd=ROOT, capture_output=True, text=True, timeout=2000, check=False)
        log = Path(home, "guests.log")
        assert done.returncode == 0, done.stderr[-3000:] + (log.read_text()[-3000:] if log.is_file() else "")
        return json.loads(Path(home, "seen.json").read_text())
