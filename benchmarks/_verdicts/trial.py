"""The guest of a scenario, and the record of how the scenario has ended."""

import json
import math
import re
import subprocess
import time
from collections.abc import Iterable
from dataclasses import dataclass, field
from itertools import pairwise
from pathlib import Path
from typing import Any, Literal, TextIO

import msgspec

from benchmarks._verdicts import blamed
from benchmarks._verdicts.finding import Finding
from benchmarks._verdicts.scenario import FOLDER, Scenario
from benchmarks._verdicts.site import ADDRESS, Site

#: ``lacks updates``: the guest works, but an innocent update is pending. ``not played``: the benchmark failed, which
#: says nothing of the product.
Result = Literal[
    "good morning", "lacks updates", "broken", "upgraded", "not upgraded", "confirmed", "mislabelled", "not played"
]
#: Seconds for a guest to boot, and to serve after its setup or a rollback.
READY = 180


class NotPlayedError(Exception):
    """The scenario could not be played."""


@dataclass(frozen=True, kw_only=True)
class Search:
    """What the product says of its search: the numbers of candidates and tests, and the faulty source packages."""

    candidates: int = 0
    steps: int = 0
    faulty: list[str] = field(default_factory=list)

    @property
    def is_within_bound(self) -> bool:
        """Return whether it needed no more tests than a bisection does."""
        return self.candidates > 0 and self.steps <= 6 + math.ceil(math.log2(self.candidates))


@dataclass
class Trial:
    """How a scenario ended; ``answer`` is the guest as a target of the rollout, or the order of its upgrade."""

    scenario: Scenario
    result: Result = "not played"
    note: str = ""
    seconds: float = 0
    exit_code: int = 0
    answer: dict[str, Any] = field(default_factory=dict)
    #: The guest's patch orders, checks included, oldest first.
    orders: list[dict[str, Any]] = field(default_factory=list)
    morning_report: str = ""
    #: The updates that are not installed in the morning, and those of them that the guest should have.
    pending: list[str] = field(default_factory=list)
    lacking: list[str] = field(default_factory=list)
    #: By the node's list of tasks.
    rollbacks: int = 0
    recheck_minutes: int = 0
    #: The load of this host in the last five minutes of the scenario.
    load: float = 0
    #: In the sweep: where the product's profile differs from what systemctl and ss say, and how many items they name.
    misread: list[str] = field(default_factory=list)
    compared: int = 0
    #: In an upgrade: the steps that the admin has taken.
    steps: list[str] = field(default_factory=list)
    #: The days that were played after the night, and the guest's story after the last of them.
    days: int = 0
    story: dict[str, Any] = field(default_factory=dict)
    #: All mails, and the number of those that came on these days.
    mails: list[str] = field(default_factory=list)
    mails_by_day: int = 0
    #: Whether a broken guest works after one command, with its data and its other updates; and whether no mail had
    #: offered that command.
    is_taken_back: bool = False
    admin_names_package: bool = False
    #: The finding of the night, and then that of each day.
    findings: list[Finding] = field(default_factory=list)
    #: The source of the guilty package, and its other packages.
    family: list[str] = field(default_factory=list)
    #: In the set "search".
    search: Search = field(default_factory=Search)

    def save(self, logs: Path) -> None:
        folder = logs / self.scenario.name
        folder.mkdir(parents=True, exist_ok=True)
        facts = {name: value for name, value in vars(self).items() if name != "scenario"}
        (folder / "trial.json").write_text(json.dumps(msgspec.to_builtins(facts), indent=2))
        (folder / "report.txt").write_text(self.morning_report)
        (folder / "mails.txt").write_text("\n\n".join(self.mails))

    @property
    def reports(self) -> list[dict[str, Any]]:
        return [order["report"] for order in self.orders if order.get("report")]

    @property
    def level(self) -> str:
        return str((self.answer.get("verdict") or {}).get("level", ""))

    @property
    def tries(self) -> list[dict[str, Any]]:
        """Return the orders that were to install updates, on the guest or on a clone."""
        return [order for order in self.orders if order["mode"] == "apply"]

    @property
    def was_repaired(self) -> bool:
        """Return whether the product has rolled the guest back, or has downgraded an update by itself."""
        return self.rollbacks > 0 or any(report.get("remedies") and report.get("downgraded") for report in self.reports)

    @property
    def rebooted(self) -> bool:
        return any(order.startswith("reboot-") for order in self.answer["orders"].values())

    @property
    def flagged(self) -> bool:
        """Return whether an admin would look at the guest; a warning says that it works as before."""
        is_bad = self.level in ("degraded", "unknown", "failed")
        return bool(is_bad or self.exit_code or self.answer["outcome"] != "ok")

    @property
    def checked(self) -> bool:
        """Return whether the product has read the guest's services both before and after the update."""
        probes = [probe for report in self.reports for probe in report["probes"] if probe["name"] == "services"]
        read = {probe["stage"] for probe in probes if probe["healthy"] is not None}
        return "after" in read and any(report["service_changes"] is not None for report in self.reports)

    @property
    def unchecked_in_silence(self) -> bool:
        return not (self.checked or self.flagged or self.was_repaired)

    @property
    def right(self) -> bool:
        if self.misread or self.blames or self.false_mails:
            return False
        return self.result in ("upgraded", "confirmed") or self.ends_well

    @property
    def false_mails(self) -> int:
        """Return the mails on days without any trouble."""
        return 0 if self.scenario.harmful or self.scenario.events else self.mails_by_day

    @property
    def ends_well(self) -> bool:
        """Return whether the guest works after the patch run, or after the first command that an e-mail offered."""
        if self.scenario.is_search:
            return self.is_taken_back and bool(self.search.faulty) and not self.blames
        return self.result == "good morning" or (self.is_taken_back and not self.admin_names_package)

    @property
    def guilty(self) -> set[str]:
        """Return all names of the harmful update."""
        return {*self.scenario.guilty_packages, *self.family}

    @property
    def charges(self) -> list[tuple[Finding, set[str]]]:
        """Return each finding with the blame that it adds on innocent updates."""
        return [(one, one.charges(before, self.guilty)) for before, one in pairwise([Finding(), *self.findings])]

    @property
    def blames(self) -> set[str]:
        """Return all blame on innocent updates, also in the mails after the last finding."""
        found = blamed.updates(" ".join([self.morning_report, *self.mails])).union(self.search.faulty) - self.guilty
        return found.union(*(charges for _, charges in self.charges))

    @property
    def is_named(self) -> bool:
        """Return whether the guest is broken, and a mail has given the harmful update as the cause.

        Only the first value of the field Cause counts: the next ones list updates that are merely as likely.
        """
        fields = (self.story.get("record") or {}).get("fields", ())
        released = self.story.get("cause", "").partition(". ")[0]
        cause = next((one["values"][0] for one in fields if one["name"] == "cause"), released)
        if self.result != "broken" or self.guilty.isdisjoint(word.rstrip(".,:;") for word in cause.split()):
            return False
        return any(cause in " ".join(mail.split()) for mail in self.mails)

    @property
    def is_only_shown(self) -> bool:
        """Return whether the guest is broken, and only a note of its story names the harmful update."""
        if self.result != "broken" or self.is_named:
            return False
        return self.scenario.is_named_in(" ".join(self.story.get("notes", ())))

    @property
    def names_guilty(self) -> bool:
        first = [report["suspects"][0]["name"] for report in self.reports if report["suspects"]]
        return first[:1] == [self.scenario.guilty]

    @property
    def quotes_cause(self) -> bool:
        breakages = [(told.get("verdict") or {}).get("breakage") for told in (self.answer, *self.orders)]
        line = next((breakage.get("line", "") for breakage in breakages if breakage), "")
        return bool(self.scenario.cause) and re.search(self.scenario.cause, line) is not None


def saved_trials(logs: Path, scenarios: Iterable[Scenario]) -> list[Trial]:
    """Return the last trial of each of these scenarios that has one in a folder of logs."""
    files = {scenario: logs / scenario.name / "trial.json" for scenario in scenarios}
    return [_load(scenario, file) for scenario, file in files.items() if file.is_file()]


def _load(scenario: Scenario, file: Path) -> Trial:
    facts = json.loads(file.read_text())
    findings = [Finding(**finding) for finding in facts.pop("findings", ())]
    return Trial(scenario, findings=findings, search=Search(**facts.pop("search", {})), **facts)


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
        """Return the offered packages and images that are not installed. Raises NotPlayedError."""
        done = self._call("is_updated")
        if done.returncode and not done.stdout:
            raise NotPlayedError("the guest's updates could not be read")
        return [line.partition(" ")[0] for line in done.stdout.splitlines()]

    def set_up(self, image: Path) -> None:
        """Boot it, and offer its updates. Raises NotPlayedError."""
        self.site.boot(self.vmid, image, self.scenario.name if self.scenario.has_docker else "", self.scenario.docker)
        library = self.site.lab.guest(self.vmid).rootfs / "usr/lib/python3/dist-packages/sample.py"
        library.parent.mkdir(parents=True, exist_ok=True)
        library.write_text((FOLDER / "sample.py").read_text())
        innocents = ["add_innocents"] if self.scenario.harmful else []
        self.must(f"within {READY} booted", "setup", *innocents, "publish", f"within {READY} ready")

    def script(self, call: str) -> str:
        return f"address={ADDRESS}\n{self.scenario.source}\n{call} </dev/null\n"

    def command(self, *words: str) -> str:
        """Run ``nanny-ops`` as the admin, and return its output. Raises NotPlayedError."""
        done = self.site.command(*words)
        if not self.record(f"nanny-ops {' '.join(words)}", done):
            raise NotPlayedError(f"'nanny-ops {' '.join(words)}' failed: {done.stderr[-300:]!r}")
        return done.stdout

    def _call(self, call: str) -> "subprocess.CompletedProcess[str]":
        done = self.site.run("pct", "exec", str(self.vmid), "--", "bash", "-s", stdin=self.script(call))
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
