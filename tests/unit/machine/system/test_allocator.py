"""What threads have used is given back."""

import os
import subprocess
import sys

import pytest

from tests.support.processes import TIME_LIMIT

PROGRAM = """
import sys, threading
from nanny_ops.machine.system.allocator import limit_heap
small = limit_heap() if sys.argv[1] == "small" else False
def work():
    [bytes(2000) for _ in range(5000)]
threads = [threading.Thread(target=work) for _ in range(8)]
[thread.start() for thread in threads]
[thread.join() for thread in threads]
with open("/proc/self/maps") as maps:
    # A heap of a thread is a mapping of 64 MiB that is used from its beginning; the first one is [heap].
    arenas = sum(1 for line in maps if len(line.split()) == 5 and line.split()[1] == "---p")
print(small, arenas)
"""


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


def heaps(word: str) -> tuple[str, int]:
    done = subprocess.run(
        [sys.executable, "-c", PROGRAM, word], capture_output=True, text=True, check=True, timeout=TIME_LIMIT
    )
    small, arenas = done.stdout.split()
    return small, int(arenas)


@pytest.mark.skipif("CS_GNU_LIBC_VERSION" not in os.confstr_names, reason="needs glibc")
def test_threads_share_one_heap() -> None:
    assert heaps("plain")[1] > heaps("small")[1]
    assert heaps("small")[0] == "True"


@pytest.mark.skipif("CS_GNU_LIBC_VERSION" not in os.confstr_names, reason="needs glibc")
def test_unused_pages_in_the_middle_of_the_heap_are_released() -> None:
    done = subprocess.run([sys.executable, "-c", HOLES], capture_output=True, text=True, check=True, timeout=TIME_LIMIT)
    before, after = map(int, done.stdout.split())
    assert (before - after) * os.sysconf("SC_PAGE_SIZE") > 10_000_000
