"""The days after a night: what the mails tell the admin, and whether one command then mends the guest."""

import re
import shlex
import time
from typing import Any

from benchmarks._verdicts import day
from benchmarks._verdicts.night import PAUSE, morning, play_night
from benchmarks._verdicts.scenario import DAYS_BEFORE
from benchmarks._verdicts.site import EMAIL
from benchmarks._verdicts.trial import Guest, Result, Trial
from tests.fakes.receiver import Mailbox, serve_mail

#: The days of a busy guest after its patch. They are compressed, so all fall into the observation period.
BUSY_DAYS = 15
#: Seconds for a mail to arrive.
MAIL = 120
#: Written after the night, so that any way back through a snapshot loses it.
_LATER_DATA = "/var/lib/sample/written-by-day"


def with_days(guest: Guest, trial: Trial) -> Result:
    """Play a night, and the days that its scenario has. Return the result of the night. Raises NotPlayedError."""
    scenario = guest.scenario
    days_before = DAYS_BEFORE.get(scenario.set, 0)
    with serve_mail() as mailbox:
        server = f"--server=127.0.0.1:{mailbox.port}"
        guest.command("notification", "add", "me", "--mail", EMAIL, server, "--security=none")
        if days_before:
            day.use_before_night(guest, days_before)
        play_night(guest, trial, "--vmid", str(guest.vmid))
        trial.mails = mailbox.texts
        # Grading uses the guest, so it comes last: its failures in the logs would help the check.
        if days_before:
            _play(guest, trial, mailbox, BUSY_DAYS if scenario.is_busy else 1)
        result = morning(guest, trial)
        if result == "broken" and scenario.harmful and guest.does("true"):
            if not days_before:
                _play(guest, trial, mailbox, 1)
            _take_back(guest, trial)
        return result


def _play(guest: Guest, trial: Trial, mailbox: Mailbox, days: int) -> None:
    """Play days that each end with a check, and note the story and the mails."""
    _await_mail(mailbox, 1)  # the morning report
    of_night = len(mailbox.mails)
    first = DAYS_BEFORE.get(guest.scenario.set, 0) + 1
    for number in range(first, first + days):
        if guest.does("true"):
            day.use(guest, number)
        guest.record("check", guest.site.command("patch", str(guest.vmid), "--dry-run"))
        record = _record(guest)
        if record["condition"]["state"] == "regressed":
            _await_mail(mailbox, of_night + 1)
        trial.story = record["story"] or {}
        trial.days += 1
    trial.mails_by_day = len(mailbox.mails) - of_night


def _take_back(guest: Guest, trial: Trial) -> None:
    """Run one command: the downgrade that the mails offer, or else that of the guilty package."""
    offers = re.findall(r"'nanny-ops (patch downgrade \S+ [^']+)'", " ".join(" ".join(trial.mails).split()))
    trial.admin_names_package = not offers
    words = shlex.split(offers[0]) if offers else ["patch", "downgrade", str(guest.vmid), guest.scenario.guilty]
    guest.must(f"touch {_LATER_DATA}")
    guest.record(shlex.join(words), guest.site.command(*words, "--yes"))
    works = morning(guest, Trial(guest.scenario)) == "good morning"
    trial.is_taken_back = works and guest.does(f"test -e {_LATER_DATA}") and guest.does("has_data")


def _record(guest: Guest) -> dict[str, Any]:
    records: list[dict[str, Any]] = guest.site.get("/api/proxmox/guests").json()["items"]
    return next(record for record in records if record["vmid"] == guest.vmid)


def _await_mail(mailbox: Mailbox, count: int) -> None:
    """Wait until there are so many mails; one that does not come is the product's miss."""
    deadline = time.monotonic() + MAIL
    while len(mailbox.mails) < count and time.monotonic() < deadline:
        time.sleep(PAUSE)
