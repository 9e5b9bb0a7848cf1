"""Play one scenario, and compare the product's verdict with what a user of the guest sees."""

import contextlib
import json
import re
import subprocess
import time
from collections.abc import Callable
from dataclasses import dataclass, field
from datetime import datetime
from pathlib import Path
from typing import Any, Literal, TextIO

import httpx

from benchmarks._verdicts.scenario import FOLDER, Scenario
from benchmarks._verdicts.site import ADDRESS, Site
from nanny_ops.errors import NannyError

#: ``caught``: flagged and not rolled back. ``mended``: a harmful update after which the guest works. ``harmed``: a
#: healthy update after which it does not. ``not played``: the benchmark failed, which says nothing of the product.
Result = Literal[
    "rolled back", "caught", "mended", "passed", "harmed", "false alarm", "confirmed", "mislabelled", "not played",
    "upgraded", "not upgraded",
]  # fmt: skip
#: Seconds for a guest to boot, and to serve after its setup or a rollback.
READY = 180


class NotPlayedError(Exception):
    """The scenario could not be played."""


@dataclass
class Trial:
    """How a scenario ended; ``answer`` is the output of ``nanny-ops patch GUEST --json``."""

    scenario: Scenario
    result: Result = "not played"
    note: str = ""
    seconds: float = 0
    exit_code: int = 0
    answer: dict[str, Any] = field(default_factory=dict)
    #: The order of the patch, and that of the check after a reboot, as they were read last.
    orders: list[dict[str, Any]] = field(default_factory=list)
    #: Whether the guest served after its rollback; None without one.
    restored: bool | None = None
    #: The updates that are pending after a night with clones, or a second one after a rollback; else None.
    left: list[str] | None = None
    #: In a night with clones: the rollbacks of the guest, the clones of the search, and what these have proven guilty.
    rollbacks: int = 0
    clones: int = 0
    proven: list[str] = field(default_factory=list)
    #: In the sweep: where the product's profile differs from what systemctl and ss say, and how many items they name.
    misread: list[str] = field(default_factory=list)
    compared: int = 0
    #: In an upgrade: the steps that the admin has taken.
    steps: list[str] = field(default_factory=list)

    @property
    def reports(self) -> list[dict[str, Any]]:
        return [order["report"] for order in self.orders if order.get("report")]

    @property
    def level(self) -> str:
        return str((self.answer.get("verdict") or {}).get("level", ""))

    @property
    def rolled_back(self) -> bool:
        return any(told["outcome"] in ("rolled_back", "rollback_failed") for told in (self.answer, *self.orders))

    @property
    def rebooted(self) -> bool:
        return any(order.startswith("reboot-") for order in self.answer["orders"].values())

    @property
    def queued(self) -> float:
        """Return the seconds that its orders have waited for the agent, which runs only a few at a time."""
        moment = datetime.fromisoformat
        times = [(order["delivered_at"], order["started_at"]) for order in self.orders if order["started_at"]]
        return sum((moment(end) - moment(start)).total_seconds() for start, end in times)

    @property
    def flagged(self) -> bool:
        """Return whether an admin would look at the guest; a warning says that it works as before."""
        levels = {(told.get("verdict") or {}).get("level") for told in (self.answer, *self.orders)}
        return bool(self.exit_code or self.answer["outcome"] != "ok" or levels & {"degraded", "unknown", "failed"})

    @property
    def checked(self) -> bool:
        """Return whether the product has read the guest's services both before and after the update."""
        probes = [probe for report in self.reports for probe in report["probes"] if probe["name"] == "services"]
        read = {probe["stage"] for probe in probes if probe["healthy"] is not None}
        return "after" in read and any(report["service_changes"] is not None for report in self.reports)

    @property
    def unchecked_in_silence(self) -> bool:
        return not (self.checked or self.flagged or self.rolled_back)

    @property
    def right(self) -> bool:
        good = ("rolled back", "caught", "mended") if self.scenario.harmful else ("passed", "upgraded")
        return self.result in (*good, "confirmed") and self.restored is not False and not self.misread

    @property
    def names_guilty(self) -> bool:
        first = [report["suspects"][0]["name"] for report in self.reports if report["suspects"]]
        return first[-1:] == [self.scenario.guilty]

    @property
    def quotes_cause(self) -> bool:
        line = ((self.answer.get("verdict") or {}).get("breakage") or {}).get("line", "")
        return bool(self.scenario.cause) and re.search(self.scenario.cause, line) is not None

    @property
    def is_explained(self) -> bool:
        """Return whether the suspect is right, and the quoted line shows the cause, if the guest writes such a line."""
        return self.names_guilty and (self.quotes_cause or not self.scenario.cause)


@dataclass(frozen=True)
class Guest:
    """The container of a scenario, in which the functions of guest.sh and of the scenario are called."""

    site: Site
    vmid: int
    scenario: Scenario
    log: TextIO

    def record(self, what: str, done: "subprocess.CompletedProcess[str]") -> bool:
        """Log a program's output, and return whether it has succeeded."""
        self.log.write(f"== {time.strftime('%T')} {what}: exit code {done.returncode}\n{done.stdout}{done.stderr}")
        return done.returncode == 0

    def does(self, call: str) -> bool:
        return self._call(call).returncode == 0

    def lines(self, call: str) -> list[str]:
        """Return what a call prints. Raises NotPlayedError."""
        done = self._call(call)
        if done.returncode:
            raise NotPlayedError(f"'{call}' failed in the guest")
        return done.stdout.splitlines()

    def pending(self) -> list[str]:
        """Return the offered packages that are not installed."""
        return [line.partition(" ")[0] for line in self._call("is_updated").stdout.splitlines()]

    def set_up(self, image: Path) -> None:
        """Boot it, and offer its updates. Raises NotPlayedError."""
        self.site.boot(self.vmid, image, self.scenario.name if self.scenario.has_docker else "", self.scenario.docker)
        library = self.site.lab.guest(self.vmid).rootfs / "usr/lib/python3/dist-packages/sample.py"
        library.parent.mkdir(parents=True, exist_ok=True)
        library.write_text((FOLDER / "sample.py").read_text())
        innocents = ["add_innocents"] if self.scenario.harmful else []
        self.must(f"within {READY} booted", "setup", *innocents, "publish", f"within {READY} ready")

    def _call(self, call: str) -> "subprocess.CompletedProcess[str]":
        source = f"address={ADDRESS}\n{self.scenario.source}"
        done = self.site.run("pct", "exec", str(self.vmid), "--", "bash", "-s", stdin=f"{source}\n{call} </dev/null\n")
        self.record(call.partition("\n")[0], done)
        return done

    def must(self, *calls: str) -> None:
        for call in calls:
            if not self.does(call):
                raise NotPlayedError(f"'{call}' failed in the guest")

    def reboot(self) -> None:
        if not self.record("reboot", self.site.run("pct", "reboot", str(self.vmid))):
            raise NotPlayedError("the guest did not reboot")
        self.must(f"within {READY} booted")

    def works_afterwards(self) -> bool:
        """Return whether the updated guest serves its users, also on a later day."""
        self.must("is_updated", "later")
        if self.scenario.next_boot:
            self.reboot()
            self.does("within 15 works")  # a service that is still starting is no breakage
        if self.scenario.harmful:
            return not self.does(f"within {self.scenario.settle} fails")
        return self.does(f"within {self.scenario.settle} works")


def play(
    site: Site,
    vmid: int,
    scenario: Scenario,
    image: Path,
    logs: Path,
    *,
    by_hand: bool,
    nights: int = 1,
    how: Callable[[Guest, Trial], Result] | None = None,
) -> Trial:
    """Play a scenario with the product, or with plain apt to check its label; ``logs`` gets NAME.log and NAME.json."""
    trial = Trial(scenario)
    with (logs / f"{scenario.name}.log").open("w", buffering=1) as log:
        guest = Guest(site, vmid, scenario, log)
        try:
            guest.set_up(image)
            trial.result = _check_label(guest) if by_hand else (how or judge)(guest, trial)
            if nights > 1 and scenario.harmful and trial.restored:
                _second_night(guest, trial)
        except (NotPlayedError, NannyError, subprocess.SubprocessError, httpx.HTTPError) as error:
            trial.note = str(error)
        guest.does("journalctl --no-pager --lines 150")
        site.lab.stop(vmid)
    (logs / f"{scenario.name}.json").write_text(json.dumps(trial.answer | {"orders": trial.orders}, indent=2))
    return trial


def _second_night(guest: Guest, trial: Trial) -> None:
    """Patch a guest that was rolled back again, as the next run of a careful schedule would."""
    words = ("rollout", "start", "--vmid", str(guest.vmid), "--careful", "--after-failure", "continue", "--watch")
    guest.site.await_report(guest.vmid)
    guest.record(" ".join(words), guest.site.command(*words, *guest.scenario.options))
    guest.must(f"within {READY} works")
    trial.left = guest.pending()


def _check_label(guest: Guest) -> Result:
    guest.must("just_before", "upgrade_with_apt", "by_hand")
    if guest.scenario.reboots:
        guest.reboot()
        guest.does("within 15 works")
    return "mislabelled" if guest.works_afterwards() == guest.scenario.harmful else "confirmed"


def judge(guest: Guest, trial: Trial) -> Result:
    """Patch the guest, and compare the verdict with the truth."""
    harmful, works = guest.scenario.harmful, False
    _patch(guest, trial)
    if not trial.rolled_back and not (harmful and trial.flagged):
        works = guest.works_afterwards()
        _read_orders(guest, trial)  # the product may have looked again
    if trial.rolled_back:
        trial.restored = guest.does(f"within {READY} works")
        return "rolled back"
    if harmful:
        guest.must("is_updated")  # a patch that has failed for another reason has caught nothing
        return "caught" if trial.flagged else "mended" if works else "passed"
    return "harmed" if not works else "false alarm" if trial.flagged else "passed"


def _patch(guest: Guest, trial: Trial) -> None:
    guest.site.await_report(guest.vmid)
    guest.must("just_before")
    began = time.monotonic()
    # The scenarios share a team, and the suspect of one must not be kept from another.
    words = (str(guest.vmid), "--yes", "--include-held", "*", *guest.scenario.options)
    trial.exit_code, trial.answer = _ask(guest, *words)
    trial.seconds = time.monotonic() - began
    trial.note = f"{trial.answer['outcome']}, {trial.level}: {trial.answer['reason']}"
    _read_orders(guest, trial)
    if not any((report["protection"] or {}).get("kind") == "snapshot" for report in trial.reports):
        raise NotPlayedError(f"no snapshot was made; {trial.note}")


def _read_orders(guest: Guest, trial: Trial) -> None:
    ids = [order for order in trial.answer["orders"].values() if order.startswith("patch-")]
    trial.orders = [_ask(guest, "show", order)[1] for order in ids]


def _ask(guest: Guest, *words: str) -> tuple[int, dict[str, Any]]:
    done = guest.site.command("patch", *words, "--json")
    guest.record(f"nanny-ops patch {' '.join(words)}", done)
    with contextlib.suppress(ValueError):
        if "outcome" in (answer := json.loads(done.stdout)):
            return done.returncode, answer
    raise NotPlayedError(f"nanny-ops printed no result: {done.stderr[-300:]!r}")
