"""Decide a trial after a boot: confirm the new kernel, return to the old kernel, or pin the old kernel.

A call may be killed at any point; the call after the next boot continues from the stored phase. Only the first boot of
the trial entry ever reboots the node.
"""

import logging
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, replace
from datetime import datetime

from nanny_ops.errors import KernelNotPinned, MachineError
from nanny_ops.machine.kernel_trial import loader, pin, record, state, timer, units
from nanny_ops.machine.kernel_trial.node import Node
from nanny_ops.machine.kernel_trial.record import Missing
from nanny_ops.machine.kernel_trial.state import TrialRecord
from nanny_ops.machine.kernel_trial.trial import boot_id, disarm, recall, reject, running_kernel
from nanny_ops.machine.proxmox.task import PACE, Pace
from nanny_ops.protocol.agents.kernels import UNPIN
from nanny_ops.protocol.kernel_trial import KernelTrial
from nanny_ops.protocol.text import clock

log = logging.getLogger(__name__)
#: Seconds between two comparisons, and between two attempts to start a guest.
POLL, START_PAUSE = 5.0, 60.0
INTERRUPTED = "The node restarted before the check of the new kernel had ended."


@dataclass(frozen=True)
class Verdict:
    """The work of a trial's unit in one boot."""

    node: Node
    pace: Pace = PACE
    now: Callable[[], datetime] = clock.now

    def reach(self) -> None:
        """Do what the trial needs in this boot. Raises MachineError, OSError."""
        timer.stop(self.node)  # first, since this call may start guests
        # In the trial boot, a damaged state fails the unit, and systemd reboots into the old kernel.
        trial = state.read(self.node) if loader.is_trial_boot(self.node) else recall(self.node)
        if trial is None or trial.phase == "done":
            self._clean_up(trial)
            return
        if trial.armed_in == boot_id(self.node):
            return
        if trial.result is None:
            is_first = trial.tried_in in ("", boot_id(self.node))
            if is_first and loader.is_trial_boot(self.node):
                trial = self._try(trial)
            else:
                trial = state.write(self.node, trial, phase="decided", result=self._judge_return(trial))
        if trial.result is not None:
            self._finish(trial, trial.result)

    def _try(self, trial: TrialRecord) -> TrialRecord:
        """Confirm the new kernel, or reboot."""
        if trial.phase != "returning":
            trial = state.write(self.node, trial, phase="trying", tried_in=boot_id(self.node))
            missing = self._await_record(trial)
            if not missing:
                return state.write(self.node, trial, phase="decided", result=trial.ended("confirmed"))
            trial = state.write(self.node, trial, phase="returning", missing=missing)
        log.warning("event=kernel_trial kernel=%s missing=%r", trial.new_kernel, list(trial.missing.values()))
        self.node.output("systemctl", "reboot", f"--message=nanny-ops: returning to the kernel {trial.old_kernel}")
        return trial

    def _judge_return(self, trial: TrialRecord) -> KernelTrial:
        """Return the result in a boot that is not the trial."""
        missing_now = self._await_record(trial)  # in any case, since that starts the guests
        if not trial.tried_in and not self._was_started():
            return trial.ended("not_started", _still_missing(missing_now))
        if not trial.missing:
            cause = INTERRUPTED if trial.tried_in else ""
            return trial.ended("failed", f"{cause} {_still_missing(missing_now)}".strip())
        if running_kernel(self.node) != trial.old_kernel:  # there is nothing to compare with
            return trial.ended("failed", missing=trial.missing)
        only_new = {key: words for key, words in trial.missing.items() if key not in missing_now}
        if only_new:
            return trial.ended("failed", _still_missing(missing_now), only_new)
        only_now = {key: words for key, words in missing_now.items() if key not in trial.missing}
        return trial.ended("unrelated", _still_missing(only_now), trial.missing)

    def _was_started(self) -> bool:
        try:
            return loader.was_started(self.node)
        except (MachineError, OSError) as error:  # a needless pin does less harm than a kernel that does not boot
            log.error("event=kernel_trial problem=%r", str(error))
            return True

    def _await_record(self, trial: TrialRecord) -> Missing:
        """Wait until everything in the record works, and return what is still missing at the deadline."""
        until = self.pace.tick() + trial.record.start_delay + trial.confirm_seconds
        next_start = self.pace.tick()
        while True:
            is_last = self.pace.tick() >= until
            # Asked first: a guest that pve-guests starts during the comparison must not be started again.
            may_start = bool(trial.record.guests) and self.pace.tick() >= next_start and self._boot_has_started_guests()
            missing = record.missing(self.node, trial.record)
            if not missing or is_last:
                return missing
            if may_start:
                self._start([guest for guest in trial.record.guests if f"guest:{guest.vmid}" in missing], until)
                next_start = self.pace.tick() + START_PAUSE
            self.pace.sleep(POLL)

    def _boot_has_started_guests(self) -> bool:
        with suppress(MachineError):
            return "pve-guests.service" not in self.node.output("systemctl", "list-jobs", "--no-legend", "--full")
        return False

    def _start(self, guests: list[record.Guest], until: float) -> None:
        """Start the guests that the boot has not started: those without ``onboot``, and those that needed another."""
        for guest in guests:
            if self.pace.tick() >= until:
                return
            try:
                record.start(self.node, guest)
            except MachineError as error:
                log.warning("event=kernel_trial guest=%s reason=%r", guest.vmid, error.message)
            else:
                self.pace.sleep(max(0, min(guest.delay if guest is not guests[-1] else 0, until - self.pace.tick())))

    def _finish(self, trial: TrialRecord, result: KernelTrial) -> None:
        """Change the pin while the old kernel is still the default, and then disarm."""
        notes, is_disarmed = [self._change_pin(trial, result)], False
        is_pinned = not notes[0] and pin.pinned_kernel(self.node) == trial.old_kernel
        if result.state != "failed" or not notes[0]:
            try:
                disarm(self.node, trial)
                is_disarmed = True
            except (MachineError, OSError) as error:
                notes.append(f"The trial's boot entry could not be removed; the next boot tries again: {_short(error)}")
        if result.state == "failed" and not notes[0] and not is_pinned:
            notes.append(pin.obstacle(self.node))
        running = running_kernel(self.node)
        if running != (trial.new_kernel if result.state == "confirmed" else trial.old_kernel):
            notes.append(f"The node now runs the kernel {running}.")
        note = " ".join(filter(None, [*notes, result.note]))[: state.MAX_TEXT]
        state.write(self.node, trial, phase="done", result=replace(result, note=note, pinned=is_pinned))
        log.info("event=kernel_trial kernel=%s result=%s note=%r", trial.new_kernel, result.state, note)
        if is_disarmed:
            units.remove(self.node)

    def _clean_up(self, trial: TrialRecord | None) -> None:
        """Repeat what an earlier boot could not do after the result."""
        if trial is not None and trial.lacks_pin:
            try:
                reject(self.node, trial, self.now())
            except KernelNotPinned as error:
                log.error("event=kernel_trial problem=%r", error.message)
                return
        disarm(self.node, trial)
        units.remove(self.node)

    def _change_pin(self, trial: TrialRecord, result: KernelTrial) -> str:
        """Set or remove our pin as the result demands; return a note if that fails."""
        try:
            if result.state == "confirmed":
                pin.remove(self.node)
            elif result.state == "failed":
                reject(self.node, trial, self.now())
        except KernelNotPinned as error:
            return error.message
        except (MachineError, OSError) as error:
            return f"The pin could not be removed; run '{UNPIN}'. {_short(error)}"
        return ""


def _still_missing(missing: Missing) -> str:
    return f"Missing now: {', '.join(missing.values())}." if missing else ""


def _short(error: Exception) -> str:
    return str(error)[:200]
