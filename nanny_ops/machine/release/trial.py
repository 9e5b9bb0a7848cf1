"""Test a guest's configuration with the programs of the next release, on a copy of its files.

Each test runs twice, with the old program and with the new. Only a test that the old one passes shows anything: the
copy may lack something that the server has, or the configuration may be wrong already.
"""

import re
from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass

from nanny_ops.errors import MachineError
from nanny_ops.machine.procedure.shell import CONFIG_TESTS
from nanny_ops.machine.release.check import found, repair
from nanny_ops.machine.release.facts import Facts
from nanny_ops.machine.release.shell import FOLDER, Rows, run_script, text_of
from nanny_ops.machine.release.simulation import PRIVATE_APT, Simulation
from nanny_ops.machine.targets.target import Target
from nanny_ops.protocol.logic.package_list import plain
from nanny_ops.protocol.readiness import MAX_CHECKS, MAX_TEXT, Check, ServiceTrial
from nanny_ops.protocol.text.redaction import masked_text

#: Time limit in seconds, and what is left to the rest of the check.
SECONDS, RESERVE = 900, 120
_PARTS = (FOLDER / "trial_arguments.sh", *PRIVATE_APT, CONFIG_TESTS, FOLDER / "trial.sh")
#: Services of every system, which are not worth a line.
_BASE = re.compile(r"systemd-.*|.*getty.*|user@\d+|dbus|cron|polkit|qemu-guest-agent|postfix@-|unattended-upgrades")
_COMPLAINT = re.compile(r"error|fatal|emerg|alert|fail|unknown|invalid|\bbad\b|no longer|^/\S+:\d+: ", re.IGNORECASE)
#: What a program says if the copy, and not the configuration, is at fault.
_NO_TEST = re.compile(
    r"error while loading shared libraries|symbol lookup error|version `[^']+' not found|No space left on device"
    r"|Cannot allocate memory"
)
#: From here on an exit code is that of ``timeout``, of a program that could not be started, or of a signal. sshd ends
#: with 255 for a wrong setting.
_NOT_RUN = range(124, 193)


@dataclass(frozen=True)
class _Run:
    """One test with one release's program."""

    service: str
    command: str
    code: int
    lines: list[str]


def run(target: Target, facts: Facts, simulation: Simulation, seconds_left: float) -> list[ServiceTrial]:
    """Return a trial for each service; one that could not be tested is ``not_checked``, with the reason."""
    testable = sorted(set(facts.all("testable")))
    seconds = int(min(SECONDS, seconds_left - RESERVE))
    if not testable:
        trials = []
    elif "base-files" not in simulation.installs:
        trials = [_unchecked(service, "apt has no plan for the upgrade.") for service in testable]
    elif seconds < RESERVE:
        trials = [_unchecked(service, "The check had no time left.") for service in testable]
    else:
        scripts = text_of([FOLDER / "trial_copy.sh"]), text_of([CONFIG_TESTS, FOLDER / "trial_tests.sh"])
        try:
            arguments = (" ".join(testable), *scripts, *simulation.arguments)
            # Every Debian has dash. BusyBox as sh would use its own unshare, tar and mount, which lack options.
            rows = run_script(target, _PARTS, *arguments, seconds=seconds, sh="dash")
            trials = [judge(service, rows) for service in testable]
        except MachineError as error:
            trials = [_unchecked(service, error.message) for service in testable]
    others = sorted(name for name in facts.all("service") if name not in testable and not _BASE.fullmatch(name))
    trials += [_unchecked(name, "No test is known for it.") for name in others]
    if facts.has("services_unread"):
        trials.insert(0, _unchecked("the running services", "systemd did not list them."))
    return trials[:MAX_CHECKS]


def judge(service: str, rows: Rows) -> ServiceTrial:
    """Return what the lines of ``trial.sh`` show of one service."""
    for name, _, reason in (row.partition("\t") for row in rows.get("untried", [])):
        if name == service:
            return _unchecked(service, reason)
    before, after = ({one.command: one for one in _runs(rows, key) if one.service == service} for key in ("old", "new"))
    if not after or before.keys() != after.keys():
        return _unchecked(service, "Its test gave no answer.")
    for command, new in after.items():
        old = before[command]
        if new.code == 0:
            continue
        if new.code in _NOT_RUN or any(_NO_TEST.search(line) for line in new.lines):
            return _unchecked(service, f"The new '{command}' did not run to its end. {_quoted(new)}")
        if old.code != 0:
            return _unchecked(service, f"'{command}' fails with the present version too. {_quoted(old)}")
        return ServiceTrial(service=service, result="failed", detail=_text(f"'{command}': {_quoted(new, old.lines)}"))
    return ServiceTrial(service=service, result="passed")


def checks(trials: Sequence[ServiceTrial], explained: Collection[str] = ("dovecot",)) -> Iterator[Check]:
    """Yield a blocker for each failed trial, except for the services that a check of their own has ``explained``."""
    for trial in trials:
        if trial.result == "failed" and trial.service not in explained:
            text = f"The new version of {trial.service} rejects its configuration. {trial.detail}"
            remedy = "Change that setting now if both versions accept the new form, and check again. Otherwise: "
            yield found("configuration", "blocker", text, remedy + repair("changes it", "configuration"))


def _runs(rows: Rows, release: str) -> Iterator[_Run]:
    for row in rows.get(release, []):
        match row.split("\t"):
            case [service, command, code, *lines] if code.isdecimal() and len(code) < 4:
                yield _Run(service, command, int(code), lines)


def _quoted(test: _Run, said_before: Sequence[str] = ()) -> str:
    """Return the lines in which a program complains, or else its last; warnings that it had before are left out."""
    # A program may quote a line of its configuration, with a password in it.
    lines = [masked_text(line.strip()) for line in test.lines if line not in said_before]
    complaints = [line for line in lines if _COMPLAINT.search(line)]
    if len(lines) > 3:
        lines = complaints[:3] or lines[-3:]
    return " ".join(lines) or f"It ended with exit code {test.code}."


def _unchecked(service: str, reason: str) -> ServiceTrial:
    return ServiceTrial(service=plain(service)[:255], result="not_checked", detail=_text(reason))


def _text(text: str) -> str:
    return plain(text)[:MAX_TEXT]
