"""Unused memory is given back."""

import os
import subprocess
import sys

import pytest

from tests.support.processes import TIME_LIMIT

#: Frees 20 MB below one block that stays, and prints the resident pages before and after they are released.
HOLES = """
from nanny_ops.machine.system.allocator import release_unused
def resident():
    with open("/proc/self/statm") as sizes:
        return sizes.read().split()[1]
blocks = [b"x" * 20_000 for _ in range(1000)]
del blocks[:-1]
print(resident())
release_unused()
print(resident())
"""


@pytest.mark.skipif("CS_GNU_LIBC_VERSION" not in os.confstr_names, reason="needs glibc")
def test_unused_pages_in_the_middle_of_the_heap_are_released() -> None:
    done = subprocess.run([sys.executable, "-c", HOLES], capture_output=True, text=True, check=True, timeout=TIME_LIMIT)
    before, after = map(int, done.stdout.split())
    assert (before - after) * os.sysconf("SC_PAGE_SIZE") > 10_000_000
