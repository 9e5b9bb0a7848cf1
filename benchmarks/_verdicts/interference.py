"""What happens in the middle of an update of images: the agent is killed, or a tag moves behind the canary."""

import contextlib
import threading
from collections.abc import Callable, Iterator
from dataclasses import replace
from pathlib import Path

from benchmarks._verdicts.night import morning, play_night, with_night
from benchmarks._verdicts.trial import Guest, NotPlayedError, Result, Trial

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
        result = with_night(guest, trial)
    if not killed.is_set():
        raise NotPlayedError(f"the update never reached its middle; {trial.note}")
    return result


def with_second_ring(canary: Guest, trial: Trial, image: Path) -> Result:
    """Roll an update out to a canary and a second guest, and move the tag as soon as the canary has its image."""
    site = canary.site
    second = replace(canary, vmid=site.lab.real_vmids()[1])
    second.set_up(image)
    site.await_report(second.vmid)
    ring = f"name={site.lab.cluster.guests[canary.vmid].name}"
    with _once(lambda: canary.does("in_mid_update"), lambda: canary.does("move_tag")) as moved:
        play_night(second, trial, "--guest", f"{canary.vmid},{second.vmid}", "--ring", ring)
    if not moved.is_set():
        raise NotPlayedError(f"the canary never got its image; {trial.note}")
    return morning(second, trial) if canary.does("works") else "broken"
