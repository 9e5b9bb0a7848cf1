"""Upgrade a guest to Debian 13 as an admin who does only what the product prints."""

import re
import time
from dataclasses import dataclass, field
from pathlib import Path

from benchmarks._verdicts.scenario import Stage, Step
from benchmarks._verdicts.trial import READY, Guest, NotPlayedError, Result, Trial

#: Seconds between two looks at the order, and for all of an upgrade.
PAUSE, DEADLINE = 5, 5400


class StuckError(Exception):
    """The product's words do not lead any further."""


@dataclass
class Admin:
    """Who reads the product's output, and takes the steps that it asks for."""

    guest: Guest
    trial: Trial
    #: A file that is made after each output. Its removal lets the admin go on, with the steps that the guest has then.
    pause: Path | None = None
    taken: list[Step] = field(default_factory=list)

    def types(self, *words: str) -> str:
        """Run ``nanny-ops``, and return what it prints, as one line."""
        done = self.guest.site.command(*words)
        self.guest.record(f"nanny-ops {' '.join(words)}", done)
        self.trial.exit_code = done.returncode
        return " ".join(f"{done.stdout}\n{done.stderr}".split())

    def follow(self, printed: str, *stages: Stage) -> list[Step]:
        """Take the open steps of these stages whose words were printed, and return them. Raises StuckError."""
        if self.pause:
            self.pause.touch()
            while self.pause.exists():
                time.sleep(1)
        steps = [step for step in self.open_steps() if step.stage in stages and step.words in printed]
        for step in steps:
            call = step.function
            if step.stage == "prepared":
                call = f"prepare {_named(r'/etc/[a-z/-]+/repairs[.]d', printed)} {call}"
            if not self.guest.does(call):
                raise StuckError(f"the step {step.function} has failed")
            self.taken.append(step)
            self.trial.steps.append(f"{step.stage}: {step.function}")
        return steps

    def open_steps(self) -> list[Step]:
        return [step for step in self.guest.scenario.steps if step not in self.taken]

    def prepare(self) -> list[str]:
        """Follow the readiness check until it asks for nothing new, and return the command that it ends with."""
        while True:
            printed = self.types("release-upgrade", "check", str(self.guest.vmid))
            if not any(step.stage == "before" for step in self.follow(printed, "before", "prepared")):
                return _named(r"(?<=nanny-ops )release-upgrade run \d+(?: --override \S+)*", printed).split()

    def upgrade(self, command: list[str]) -> str:
        """Order the upgrade, repair the guest whenever it waits, and return the printed result."""
        if self.pause or any(step.stage == "waiting" for step in self.open_steps()):
            command = [*command, "--wait-for-repair", "4h"]
        order = self.types(*command, "--yes", "--no-wait").partition(" ")[0]
        if self.trial.exit_code:
            raise StuckError("the upgrade was not ordered")
        while self._waits(order):
            printed = self.types("patch", "show", order)
            if not self.follow(printed, "waiting"):
                self.guest.does("works")
                raise StuckError("the upgrade waits, and no step answers what it prints")
            self.types(*_named(r"(?<=nanny-ops )release-upgrade continue [\w-]+", printed).split(), "--no-wait")
            if self.trial.exit_code:
                raise StuckError("the upgrade was not continued")
        return self.types("patch", "show", order)

    def check(self) -> None:
        """Raise StuckError unless the guest has arrived, and the product has asked for each step."""
        if self.trial.answer["outcome"] != "ok" or not self.guest.does("is_debian_13"):
            raise StuckError("the upgrade has failed, or apt or dpkg has something left to do")
        if not (self.guest.does("works") or self.guest.does(f"within {READY} works")):
            raise StuckError("it has Debian 13, but does not serve its data")
        if unasked := self.open_steps():
            raise StuckError(f"the product never printed '{unasked[0].words}'")

    def _waits(self, order: str) -> bool:
        """Wait until the order ends or waits for the admin, and return whether it is the latter."""
        deadline = time.monotonic() + DEADLINE
        while time.monotonic() < deadline:
            time.sleep(PAUSE)
            self.trial.answer = told = self.guest.site.get(f"/api/patches/{order}").json()
            self.trial.orders = [told]
            if told["outcome"] or told["repair_wait"]:
                self.guest.log.write(self.guest.site.get(f"/api/patches/{order}/stdout").text)
                return not told["outcome"]
        raise NotPlayedError(f"the upgrade has not ended within {DEADLINE} s")


def _named(pattern: str, printed: str) -> str:
    """Return the command or path that the product has named. Raises StuckError."""
    found = re.search(pattern, printed)
    if found is None:
        raise StuckError(f"nothing like '{pattern}' was printed")
    return found[0]


def with_upgrade(guest: Guest, trial: Trial, pause: Path | None = None) -> Result:
    """Upgrade the guest, and return whether it then has Debian 13 and serves its data."""
    admin, began = Admin(guest, trial, pause), time.monotonic()
    guest.site.lab.cluster.update(guest.vmid, features="nesting=1")
    guest.site.await_report(guest.vmid)
    try:
        admin.follow(admin.upgrade(admin.prepare()), "afterwards")
        trial.note = f"{trial.answer['outcome']}, {trial.level}: {trial.answer['reason']}"
        admin.check()
    except StuckError as error:
        trial.note = f"{error}; {trial.note}".removesuffix("; ")
        return "not upgraded"
    finally:
        trial.seconds = time.monotonic() - began
    return "upgraded"
