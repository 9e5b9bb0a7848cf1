"""The days after a night: what the mails tell the admin, and whether one command then mends the guest."""

import shlex
import subprocess
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor, wait
from dataclasses import replace
from itertools import count

from benchmarks._verdicts import blamed, day
from benchmarks._verdicts.finding import Finding
from benchmarks._verdicts.night import PAUSE, morning, play_night
from benchmarks._verdicts.scenario import DAYS_BEFORE
from benchmarks._verdicts.site import EMAIL
from benchmarks._verdicts.trial import Guest, Result, Trial
from tests.fakes.receiver import serve_mail

#: The days of a busy guest after its patch. They are compressed, so all fall into the observation period.
BUSY_DAYS = 15
#: Seconds for a mail to arrive, and for the control plane to decide on a mail about a new symptom.
MAIL, DECISION = 120, 20
#: Seconds between two uses of a guest while a search waits for them.
BETWEEN_USES = 15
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
        tests = len(mailbox.texts)
        play_night(guest, trial, "--guest", str(guest.vmid))
        trial.mails = mailbox.texts
        _wait_until(lambda: len(trial.mails) > tests, MAIL)  # the morning report
        _note_finding(guest, trial)
        # Grading uses the guest, so it comes last: its failures in the logs would help the check.
        if scenario.events:
            _play_events(guest, trial)
        elif days_before:
            _play_days(guest, trial, BUSY_DAYS if scenario.is_busy else 1)
        result = morning(guest, trial)
        if result == "broken" and scenario.harmful and guest.does("true"):
            if not days_before:
                _play_days(guest, trial, 1)
            _take_back(guest, trial)
        return result


def _next_day(trial: Trial) -> int:
    return DAYS_BEFORE.get(trial.scenario.set, 0) + trial.days + 1


def _play_days(guest: Guest, trial: Trial, days: int) -> None:
    for _ in range(days):
        if guest.does("true"):
            day.use(guest, _next_day(trial))
        _check(guest, trial)


def _play_events(guest: Guest, trial: Trial) -> None:
    """Play a day for each event. Only one day can be the first after the patch, so "first-use" has all on that day."""
    events = guest.scenario.events
    for event in [" ".join(events)] if guest.scenario.set == "first-use" else events:
        with day.event(guest, event, _next_day(trial)):
            _check(guest, trial, event)


def _check(guest: Guest, trial: Trial, event: str = "") -> None:
    """End a day with the regression check of a dry run."""
    guest.record("check", guest.site.command("patch", str(guest.vmid), "--dry-run"))
    _note_finding(guest, trial, event)
    trial.story = trial.findings[-1].story
    trial.days += 1
    trial.mails_by_day += len(trial.findings[-1].mails)


def _note_finding(guest: Guest, trial: Trial, event: str = "") -> None:
    """Note what the product says of the guest now, with the mails that it sends about that."""
    site = guest.site
    (record,) = [one for one in site.get("/api/proxmox/guests").json()["items"] if one["vmid"] == guest.vmid]
    holds = site.get("/api/package-exceptions?active=true&suspects=true&limit=100").json()["items"]
    orders = site.get(f"/api/patches?vmid={guest.vmid}&limit=1").json()["items"]
    report = site.get(f"/api/patches/{orders[0]['id']}").json()["report"] if orders else None
    story = record["story"] or {}
    # The list has a suspect only while it is pending somewhere, and a scenario has no second guest.
    held = {hold["package"] for hold in holds} | blamed.held(story.get("outlook", ""))
    finding = Finding(
        event=event,
        is_regressed=record["condition"]["state"] == "regressed",
        story=story,
        held=sorted(held),
        check=report.get("regression_check") if report else None,
    )
    earlier = sum(len(one.mails) for one in trial.findings)
    _wait_until(lambda: len(trial.mails) > earlier, DECISION if finding.symptoms else PAUSE)
    _wait_until(lambda: not site.get("/api/notifications/me/deliveries?status=pending").json()["items"], MAIL)
    trial.findings.append(replace(finding, mails=trial.mails[earlier:]))


def _take_back(guest: Guest, trial: Trial) -> None:
    """Run one command: the first downgrade that the mails offer, or else that of the guilty package."""
    offers = blamed.offers(" ".join(trial.mails))
    trial.admin_names_package = not offers
    words = offers[0] if offers else ["patch", "downgrade", str(guest.vmid), guest.scenario.guilty]
    guest.must(f"touch {_LATER_DATA}")
    try:
        guest.record(shlex.join(words), _downgrade(guest, words, _next_day(trial)))
    except subprocess.TimeoutExpired:  # the product's miss, which must stay in the figures
        trial.note += " The downgrade did not end."
        return
    works = morning(guest, Trial(guest.scenario)) == "good morning"
    trial.is_taken_back = works and guest.does(f"test -e {_LATER_DATA}") and guest.does("has_data")


def _downgrade(guest: Guest, words: list[str], first_day: int) -> "subprocess.CompletedProcess[str]":
    """Run the command. A search waits for a client or a job, so its admin uses the guest meanwhile."""
    days = count(first_day)
    with ThreadPoolExecutor(1) as pool:
        command = pool.submit(guest.site.command, *words, "--yes")
        while "--search" in words and wait([command], BETWEEN_USES).not_done:
            if guest.does("true"):
                day.use(guest, next(days))
        return command.result()


def _wait_until(is_done: Callable[[], bool], seconds: float) -> None:
    """Give up in silence: a mail that does not come is the product's miss."""
    deadline = time.monotonic() + seconds
    while not is_done() and time.monotonic() < deadline:
        time.sleep(1)
