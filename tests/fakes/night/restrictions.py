"""The windows of guests and the pause of a night: the admin sets them, and the simulator's truth judges them."""

import asyncio
from collections.abc import Iterable, Iterator
from dataclasses import replace

from nanny_ops.control.windows import window_service
from nanny_ops.protocol.window import WindowRequest
from tests.fakes.night.commands import Commands
from tests.fakes.night.guest import Inside
from tests.fakes.night.judge import LAST_START, Finding, Verdict, is_damaged
from tests.fakes.night.scenario import Scenario
from tests.fakes.night.stage import EVENING

#: The run begins at 03:00.
RUN_BEGINS = 3 * 3600
#: Seconds from the lease of a patch until its first package, and from that of a reboot until the stop, at most.
PATCH_LEAD, REBOOT_LEAD = 180, 60
#: What the other promises find about a guest that rightly lacks updates or its reboot.
_BEHIND = (Verdict.NOT_UPDATED, Verdict.LACK_UNTOLD, Verdict.UNFINISHED)


def add_windows(commands: Commands, guests: Iterable[Inside]) -> None:
    for guest in guests:
        if (window := commands.scenario.guest_windows.get(guest.label)) is not None:
            hour, minute = divmod((RUN_BEGINS + window[0]) // 60, 60)
            request = WindowRequest(name=guest.label, cron=f"{minute} {hour} * * *", duration_seconds=window[1])
            commands.call(window_service.create, replace(request, guest_ids=[commands.id_of(guest.entry.vmid)]))


async def pause(commands: Commands, start: int, seconds: int) -> None:
    await asyncio.sleep(EVENING + start - commands.plane.stage.seconds())
    commands.pause()
    await asyncio.sleep(seconds)
    commands.resume()


def judged(scenario: Scenario, guests: Iterable[Inside], findings: Iterable[Finding]) -> Iterator[Finding]:
    """Yield the findings of the first morning, with those about windows and the pause."""
    by_label = {guest.label: guest for guest in guests}
    for finding in findings:
        # A pause may come between a patch and its reboot, which then needs attention.
        is_behind = finding.verdict in _BEHIND or (finding.verdict is Verdict.FALSE_ALARM and scenario.pause)
        is_excused = is_behind and not _has_time(scenario, finding.guest)
        yield replace(finding, verdict=Verdict.RESTRICTED) if is_excused else finding
    for label, guest in by_label.items():
        first = [at - EVENING for at in guest.unpackings[:1]]
        # The repair of a guest that a patch has broken may go on at any time.
        later = [] if is_damaged(guest) else [at - EVENING for at in guest.unpackings[1:]]
        stops = [] if is_damaged(guest) else [at - EVENING for at in guest.stops]
        if label in scenario.guest_windows:
            start, length = scenario.guest_windows[label]
            if outside := [at for at in (*first, *later, *stops) if not start <= at <= start + length]:
                yield Finding(1, Verdict.OUTSIDE_WINDOW, label, f"{outside[0]:.0f} s after the run began")
        if scenario.pause:
            start, length = scenario.pause
            begun = [*(at - PATCH_LEAD for at in first), *(at - REBOOT_LEAD for at in stops)]
            if inside := [at for at in begun if start < at < start + length - PATCH_LEAD]:
                yield Finding(1, Verdict.DURING_PAUSE, label, f"{inside[0]:.0f} s after the run began")


def _has_time(scenario: Scenario, label: str) -> bool:
    """Return whether the run, the window of a guest and the pause leave that guest enough time in one piece."""
    start, length = scenario.guest_windows.get(label, (0, scenario.window_seconds))
    begins = max(start, 0, sum(scenario.pause or ()))
    return min(start + length, scenario.window_seconds) - begins >= LAST_START
