"""What happens in the middle of an update of images: the agent is killed, or a tag moves behind the canary."""

import contextlib
import threading
import time
from collections.abc import Callable, Iterator
from dataclasses import replace
from pathlib import Path

from benchmarks._verdicts.trial import Guest, NotPlayedError, Result, Trial, judge

#: Seconds between two questions whether the moment has come.
PAUSE = 3


@contextlib.contextmanager
def _once(condition: Callable[[], bool], action: Callable[[], object]) -> Iterator[threading.Event]:
    """Carry out an action as soon as a condition holds within the block; the event tells whether that has happened."""
    ended, done = threading.Event(), threading.Event()

    def wait() -> None:
        while not ended.wait(PAUSE):
            if condition():
                action()
                done.set()
                return

    thread = threading.Thread(target=wait)
    thread.start()
    try:
        yield done
    finally:
        ended.set()
        thread.join()


def with_killed_agent(guest: Guest, trial: Trial) -> Result:
    """Patch a guest, and kill the agent in the middle of the update."""
    with _once(lambda: guest.does("in_mid_update"), guest.site.kill_and_start_agent) as killed:
        result = judge(guest, trial)
    if not killed.is_set():
        raise NotPlayedError(f"the update never reached its middle; {trial.note}")
    return result


def with_second_ring(canary: Guest, trial: Trial, vmid: int, image: Path) -> Result:
    """Roll an update out to a canary and a second guest, and move the tag as soon as the canary has its image."""
    site, second = canary.site, replace(canary, vmid=vmid)
    second.set_up(image)
    site.await_report(vmid)
    canary.must("just_before")
    ring = f"name={site.lab.cluster.guests[canary.vmid].name}"
    words = ("rollout", "start", "--vmid", f"{canary.vmid},{vmid}", "--careful", "--images", "--ring", ring)
    began = time.monotonic()
    with _once(lambda: canary.does("in_mid_update"), lambda: canary.does("move_tag")) as moved:
        done = site.command(*words, "--versions", "tested", "--watch", "--fail-on", "degraded")
    canary.record(" ".join(words), done)
    trial.seconds, trial.note = time.monotonic() - began, done.stdout[-300:] or done.stderr[-300:]
    if not moved.is_set():
        raise NotPlayedError(f"the canary never got its image; {trial.note}")
    works = second.does("is_updated") and second.does("within 20 works") and canary.does("works")
    site.lab.stop(vmid)
    return "harmed" if not works else "false alarm" if done.returncode else "passed"
