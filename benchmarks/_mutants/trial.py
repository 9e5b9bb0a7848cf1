"""The pytest plugin that tries mutants.

One run of the tests records which expressions each test reaches, and with which truth. That warm process then forks for
each mutant. The child runs only the tests that can notice the mutant, and ends at the first failure.
"""

import contextlib
import gc
import os
import signal
import time
import traceback
from collections import Counter, defaultdict
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from itertools import accumulate
from multiprocessing import RawValue
from typing import NoReturn

import pytest

from benchmarks._mutants import live_module
from benchmarks._mutants.mutant import Kind, Mutant

#: CPU seconds of tests, as first measured, after which a mutant counts as not caught.
EFFORT = 8.0
#: A test hangs if it takes this many CPU seconds beyond three times its own, or this many by the clock.
HANGS_CPU, HANGS_WALL = 2, 90
PASSED, FAILED, BROKEN = 0, 1, 2


def renew_pools_after_fork() -> None:
    """Let each child begin with empty thread pools: it inherits no thread, and would wait for one for ever."""
    for pool in gc.get_objects():
        if type(pool) is ThreadPoolExecutor:
            os.register_at_fork(after_in_child=partial(pool.__init__, pool._max_workers))


class Trial:
    """Calls ``report`` with each mutant and the test that catches it; that is empty for a survivor."""

    def __init__(
        self, mutants: Sequence[Mutant], sample: Sequence[Mutant], report: Callable[[Mutant, str], None]
    ) -> None:
        """Only the sample is tried; the sites of all mutants tell which tests take the same path."""
        self.mutants = mutants
        self.sample = sample
        self.report = report
        self.is_child = False
        self.modules: dict[str, live_module.LiveModule] = {}
        self.seconds: dict[pytest.Item, float] = {}
        #: By a test and a file: the sites that it reaches, each with a truth.
        self.reached: dict[pytest.Item, dict[str, set[tuple[str, bool]]]] = {}
        #: By a file and a function: the tests that have caught one of its mutants.
        self.catchers: dict[tuple[str, str], set[pytest.Item]] = defaultdict(set)
        #: The tests that have passed in a child without a mutant.
        self.sound: set[pytest.Item] = set()

    def pytest_runtestloop(self, session: pytest.Session) -> bool:
        """Take the place of pytest's loop."""
        self.modules = live_module.load({mutant.path for mutant in self.mutants})
        gc.freeze()
        self._record(session)
        gc.unfreeze()
        gc.collect()
        renew_pools_after_fork()
        gc.freeze()  # a child's collector would copy all memory
        for mutant in self.sample:
            self.report(mutant, self._catcher(mutant))
        return True

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtest_makereport(self, call: pytest.CallInfo[None]) -> None:
        """End a child at its first failure."""
        if self.is_child and call.excinfo and not call.excinfo.errisinstance(pytest.skip.Exception):
            os._exit(FAILED)

    def _record(self, session: pytest.Session) -> None:
        watcher = live_module.Watcher()
        for path, module in self.modules.items():
            module.watch([mutant for mutant in self.mutants if mutant.path == path], watcher)
        for item, following in zip(session.items, [*session.items[1:], session], strict=True):
            watcher.seen.clear()
            began = time.process_time()
            item.ihook.pytest_runtest_protocol(item=item, nextitem=following)
            self.seconds[item] = time.process_time() - began
            for site, truth in watcher.seen.copy():
                self.reached.setdefault(item, defaultdict(set))[site.partition(":")[0]].add((site, truth))
        for module in self.modules.values():
            module.restore()

    def _reaching(self, mutant: Mutant, truths: set[bool]) -> list[pytest.Item]:
        wanted = {(mutant.site, truth) for truth in truths}
        return [item for item, sites in self.reached.items() if wanted & sites.get(mutant.path, set())]

    def _candidates(self, mutant: Mutant) -> list[pytest.Item]:
        """Return the tests that can notice a mutant. Cheap ones come first, and those with a new path or subject."""
        items = self._reaching(mutant, {True, False} - {mutant.fixed})
        if not items and mutant.kind == Kind.CHECK:  # a call that never raises may still wait, or change something
            items = self._reaching(mutant, {False})
        alike: Counter[object] = Counter()
        rank = {}
        for item in sorted(items, key=self.seconds.get):
            path = frozenset(self.reached[item][mutant.path])
            rank[item] = self.seconds[item] * (1 + alike[path] + 2 * alike[path, item.path])
            if item.path.name == "test_" + mutant.path.rpartition("/")[2]:
                rank[item] /= 4
            if item in self.catchers[mutant.path, mutant.function]:
                rank[item] /= 4
            alike.update([path, (path, item.path)])
        items.sort(key=rank.get)
        spent = accumulate((self.seconds[item] for item in items), initial=0)
        return [item for item, before in zip(items, spent, strict=False) if before < EFFORT]

    def _catcher(self, mutant: Mutant) -> str:
        while (items := self._candidates(mutant)) and (failed := self._first_failure(items, mutant)):
            if failed in self.sound or not self._first_failure([failed], None):
                self.sound.add(failed)
                self.catchers[mutant.path, mutant.function].add(failed)
                return failed.nodeid
            print(f"Left out, since it fails without a mutant when it is repeated: {failed.nodeid}", flush=True)
            del self.reached[failed]
        return ""

    def _first_failure(self, items: list[pytest.Item], mutant: Mutant | None) -> pytest.Item | None:
        running = RawValue("i")
        child = os.fork()
        if child == 0:
            self._be_child(items, mutant, lambda number: setattr(running, "value", number))
        os.waitid(os.P_PID, child, os.WEXITED | os.WNOWAIT)
        with contextlib.suppress(ProcessLookupError):  # the programs of a test that was cut short
            os.killpg(child, signal.SIGKILL)
        code = os.waitstatus_to_exitcode(os.waitpid(child, 0)[1])
        if code not in (PASSED, FAILED, -signal.SIGPROF, -signal.SIGALRM):
            raise RuntimeError(f"The trial of {mutant} has ended with {code}.")
        return None if code == PASSED else items[running.value]

    def _be_child(self, items: list[pytest.Item], mutant: Mutant | None, begin: Callable[[int], None]) -> NoReturn:
        try:
            self.is_child = True
            os.setpgid(0, 0)
            items[0].config.pluginmanager.unregister(name="terminalreporter")
            if mutant is not None:
                self.modules[mutant.path].mutate(mutant)
            for number, item in enumerate(items):
                begin(number)
                signal.setitimer(signal.ITIMER_PROF, HANGS_CPU + 3 * self.seconds[item])
                signal.alarm(HANGS_WALL)
                # With the session as the next test, the session's fixtures stay.
                item.ihook.pytest_runtest_protocol(item=item, nextitem=item.session)
            os._exit(PASSED)
        finally:
            traceback.print_exc()
            os._exit(BROKEN)
