"""Threads of the control plane and the agent decode the same records; msgspec before 0.23 can crash at that."""

import subprocess
import sys

import pytest

from tests.support.processes import TIME_LIMIT

#: The annotation of Inner is evaluated while msgspec inspects Outer, and lets a second thread convert an Outer.
PROGRAM = """
import threading
from dataclasses import dataclass

import msgspec

def convert():
    print(msgspec.convert({"inner": {"number": 1}}, Outer).inner.number)

threads = [threading.Thread(target=convert)]

def interrupt():
    if threads:
        thread = threads.pop()
        thread.start()
        thread.join(5)  # limited, so that a release that takes a lock passes too
    return int

@dataclass
class Inner:
    number: "interrupt()"

@dataclass
class Outer:
    inner: Inner

convert()
"""


@pytest.mark.process
def test_two_threads_may_use_a_record_for_the_first_time() -> None:
    done = subprocess.run([sys.executable, "-c", PROGRAM], capture_output=True, text=True, timeout=TIME_LIMIT)
    assert (done.returncode, done.stdout.split()) == (0, ["1", "1"]), done.stderr
