"""Wait for a guest to return from its reboot, start it again if that has failed, and name how the reboot ends.

Each look gives the ending that holds if nothing changes any more. The wait stops at a final one, or at the time limit.
"""

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field, replace
from typing import Any

from nanny_ops.errors import ProxmoxError, ProxmoxGone
from nanny_ops.machine.jobs import vm_boot
from nanny_ops.machine.procedure import start_check
from nanny_ops.machine.proxmox import ha, power, start_history
from nanny_ops.machine.proxmox.guest_location import HERE, Guest
from nanny_ops.machine.proxmox.start_history import History
from nanny_ops.machine.proxmox.task import Api, Pace
from nanny_ops.protocol.logic.package_list import plain
from nanny_ops.protocol.logic.step_end import StepEnd
from nanny_ops.protocol.operation import Outcome

#: Seconds between two looks, and for which a guest must keep running.
POLL, SETTLE = 5.0, 10.0
#: The starts that must fail before the guest is blamed, and the seconds between them.
TRIES, RETRY_PAUSE = 4, 30.0
#: Seconds past the order's time limit for these tries or for a boot, since a slow shutdown may have used it up.
OVERTIME = 300.0
#: Seconds within which somebody who has stopped a booting machine may start it again, and its boot is still judged.
POWER_CYCLE = 180.0
STARTS_LATER = "The guest will be started again as soon as possible."
NOT_SHUT_DOWN = "The guest has not shut down yet, and is not forced off."


@dataclass(frozen=True)
class Ending:
    """How a reboot ends; ``after`` is the new boot marker, and ``end`` is None where the outcome says all."""

    outcome: Outcome
    reason: str
    end: StepEnd | None = None
    after: str = ""
    is_final: bool = False
    #: Whether the guest starter takes over: the guest is stopped against its owner's will, or may still shut down.
    needs_starter: bool = False


@dataclass(kw_only=True)
class GuestReturn:
    """The time after a guest was asked to reboot."""

    api: Api
    guest: Guest
    pace: Pace
    #: The boot marker before the reboot, and a function that returns the present one, or nothing if it has none here.
    before: str
    marker: Callable[[], str]
    #: When the job began, in epoch seconds; the order's time limit in seconds; and its end on the clock of ``pace``.
    since: int
    seconds: int
    until: float
    #: What went wrong with the reboot, if anything, and whether the guest is known to have shut down.
    problem: str
    went_down: bool
    #: None for a container, and for a virtual machine whose guest agent did not answer before.
    boot: vm_boot.BootWatch | None
    #: The marker with which it was last seen running, since when, and how many such markers there were.
    _life: str = field(default="", init=False)
    _up_since: float = field(default=0.0, init=False)
    _lives: int = field(default=0, init=False)
    #: When it was found that somebody has stopped it; None before that, and once it runs again.
    _stopped_at: float | None = field(default=None, init=False)

    def __post_init__(self) -> None:
        """Fix the end of all overtime, and the time of the next start; a guest that went down has just had one."""
        self._latest = max(self.until, self.pace.tick()) + OVERTIME
        self._next_start = self.pace.tick()
        self._hindrance = self.problem
        if self.went_down:
            self._pause_starts(is_suspect=True)

    def wait(self) -> Ending:
        """Look at the guest until its ending is final or the time is over."""
        while True:
            looked_at = self.pace.tick()
            ending = self._look()
            if ending.is_final or looked_at >= self.until:
                return ending
            self.pace.sleep(POLL)

    def _allow(self, seconds: float) -> None:
        """Go on looking for that long, as far as the overtime reaches."""
        self.until = min(max(self.until, self.pace.tick() + seconds), self._latest)

    def _pause_starts(self, *, is_suspect: bool) -> None:
        """Leave a pause before the next start; a guest that may be at fault gets that start also in overtime."""
        self._next_start = self.pace.tick() + RETRY_PAUSE
        if is_suspect:
            self._allow(RETRY_PAUSE)

    def _look(self) -> Ending:
        try:
            try:
                status = power.current(self.api, self.guest)
            except ProxmoxGone:
                return self._follow()
            if status.get("status") == "running":
                return self._running(status)
            return self._stopped(status)
        except ProxmoxError as error:
            return self._unseen(error)

    def _follow(self) -> Ending:
        try:
            self.guest = power.locate(self.api, self.guest)
        except ProxmoxGone:
            return Ending(Outcome.TARGET_UNKNOWN, "The guest was removed during its reboot.", is_final=True)
        self._allow(POLL)
        return Ending(Outcome.TARGET_LOST, f"The guest was migrated to {self.guest.node}.", StepEnd.OUT_OF_SIGHT)

    def _unseen(self, error: ProxmoxError) -> Ending:
        """Return the ending while Proxmox VE does not answer; the boot marker does not need its API."""
        after = self.marker()
        if not after and self._stopped_at is not None:
            return self._stopped_on_purpose()
        if after == self.before:
            return self._not_rebooted()
        if after and self.boot is None:
            return self._stays_up(after)
        reason = f"The reboot was requested, but the state of the guest is unknown: {plain(error.message[:500])}"
        return Ending(Outcome.TARGET_LOST, reason, StepEnd.OUT_OF_SIGHT, after, needs_starter=not after)

    def _running(self, status: Mapping[str, Any]) -> Ending:
        self._stopped_at = None
        after = self.marker()
        if after == self.before:
            return self._not_rebooted()
        # A container cannot move without a restart, but a virtual machine can.
        has_restarted = self.went_down or (self.guest.kind == "lxc" and self.guest.node != HERE)
        if not after and has_restarted:
            after = f"{self.guest.node}/{status.get('pid')}"
        if not after:
            reason = f"The {self.guest} runs, but nothing shows whether it has rebooted. {self.problem}"
            return Ending(Outcome.TARGET_LOST, reason.strip(), StepEnd.OUT_OF_SIGHT, needs_starter=True)
        ending = self._stays_up(after)
        if self.boot is None or ending.outcome is not Outcome.OK:
            return ending
        return self._booting(self.boot, status, ending)

    def _not_rebooted(self) -> Ending:
        reason = f"The guest did not reboot: the start time of its first process is still {self.before}."
        return Ending(
            Outcome.NOT_REBOOTED,
            f"{reason} {self.problem or NOT_SHUT_DOWN}",
            after=self.before,
            is_final=bool(self.problem),
            needs_starter=True,
        )

    def _stays_up(self, after: str) -> Ending:
        """Return the success of a guest that runs with a new marker; it is final once the guest has kept that."""
        if after != self._life:
            self._life = after
            self._up_since = self.pace.tick()
            self._lives += 1
            self._allow(SETTLE if self.boot is None else min(self.seconds, OVERTIME))
            if self.boot is not None:
                self.boot.forget()
        if self._lives > TRIES:
            return self._did_not_start(History())
        reason = f"The guest rebooted: the start time of its first process changed from {self.before} to {after}."
        if self.guest.node != HERE:
            reason = f"The guest rebooted, and is now running on {self.guest.node}."
        has_settled = self.pace.tick() - self._up_since >= SETTLE
        return Ending(Outcome.OK, reason, StepEnd.DONE, after, is_final=has_settled)

    def _booting(self, boot: vm_boot.BootWatch, status: Mapping[str, Any], success: Ending) -> Ending:
        """Return the ending of a virtual machine that was started; it has booted once its guest agent answers."""
        is_over = self.pace.tick() >= self.until
        if vm_boot.agent_answers(self.api, self.guest):
            return replace(success, is_final=True)
        boot.note(status)
        silence = f"its guest agent has not answered for {self.pace.tick() - self._up_since:.0f} s"
        if not is_over and status.get("qmpstatus") != vm_boot.PANICKED:
            return Ending(
                Outcome.TARGET_LOST, f"The guest was started, but {silence}.", StepEnd.AGENT_SILENT, success.after
            )
        judgement = boot.judge(self.guest, status)
        reason = f"The guest was started, but {silence}. {judgement.evidence} Check the guest's console."
        outcome = Outcome.OK if judgement.serves else Outcome.TARGET_LOST
        return Ending(outcome, reason, judgement.end, success.after, is_final=True)

    def _stopped(self, status: Mapping[str, Any]) -> Ending:
        self.went_down = True
        self._life = ""
        if self._stopped_at is not None:
            return self._stopped_on_purpose()
        if status.get("lock", "mounted") != "mounted":  # a failed start may leave that lock, which hinders no other
            return self._hindered(f"It is locked ({status['lock']}).")
        if self.pace.tick() < self._next_start and not ha.manages(status):
            return self._hindered()
        history = start_history.read(self.api, self.guest, self.since)
        if history.is_starting:
            self._allow(POLL)
            return self._hindered("Its start has not ended.")
        if ha.manages(status):
            return self._stopped_under_ha(ha.state(status), history)
        if history.was_stopped_again:
            return self._stopped_on_purpose()
        if obstacle := self._obstacle():
            self._pause_starts(is_suspect=False)
            return self._hindered(obstacle)
        if history.tries >= TRIES and not history.blames_node:
            return self._did_not_start(history)
        return self._start(history)

    def _start(self, history: History) -> Ending:
        try:
            power.start(self.api, self.guest, pace=self.pace)
        except ProxmoxError as error:
            # Only the task's log says why a container has failed.
            return self._hindered(start_history.read(self.api, self.guest, self.since).failure or error.message)
        finally:
            self._pause_starts(is_suspect=not history.blames_node)
        self._allow(POLL)
        return self._hindered("The guest stopped again after it was started.")

    def _stopped_under_ha(self, state: str, history: History) -> Ending:
        """Return the ending of a guest whose starts the HA manager repeats by itself, also on other nodes."""
        is_wanted = ha.requested_state(self.api, self.guest) == "started"
        was_wanted = bool(history.tries or self._lives) or self.guest.node != HERE
        if was_wanted and not is_wanted:
            return self._stopped_on_purpose()
        # It never gives up on a guest that starts and then stops by itself.
        if is_wanted and state != ha.FAILED and history.successes < TRIES:
            self._allow(POLL)
            return self._hindered(f"The guest's HA state is '{state}'. {history.failure}")
        if obstacle := self._obstacle():
            return self._hindered(obstacle)
        if history.tries and not history.blames_node:
            return self._did_not_start(history)
        # Our request to start it was lost, or the manager has given up for a fault of the node that may be over.
        if self.pace.tick() >= self._next_start:
            self._pause_starts(is_suspect=False)
            ha.restore_state(self.api, self.guest, "started", pace=self.pace)
        return self._hindered(history.failure)

    def _obstacle(self) -> str:
        try:
            start_check.check_node(self.api, self.guest)
        except ProxmoxError as error:
            return error.message
        return ""

    def _hindered(self, why: str = "") -> Ending:
        """Return the ending of a guest that is stopped, while nothing proves that this is its own fault."""
        self._hindrance = plain(why[:700]).strip() or self._hindrance
        words = (f"The {self.guest} was shut down and did not start again.", self._hindrance, STARTS_LATER)
        return Ending(Outcome.TARGET_STOPPED, " ".join(filter(None, words)), StepEnd.OUT_OF_SIGHT, needs_starter=True)

    def _did_not_start(self, history: History) -> Ending:
        reason = f"The {self.guest} ran before its reboot, and now stops again by itself after each start."
        if history.failure:
            reason = f"The {self.guest} ran before its reboot, and Proxmox VE cannot start it: {history.failure}."
        return Ending(Outcome.TARGET_STOPPED, reason, StepEnd.DID_NOT_START, is_final=True, needs_starter=True)

    def _stopped_on_purpose(self) -> Ending:
        """Leave the guest stopped. A machine that hangs is often switched off and on, so it is watched for a while."""
        if self._stopped_at is None:
            self._stopped_at = self.pace.tick()
        is_final = self.boot is None or self.pace.tick() >= self._stopped_at + POWER_CYCLE
        reason = f"Someone stopped the {self.guest} after its reboot, so it stays stopped."
        return Ending(Outcome.TARGET_STOPPED, reason, StepEnd.OUT_OF_SIGHT, is_final=is_final)
