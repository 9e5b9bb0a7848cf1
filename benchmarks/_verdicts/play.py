"""Play one scenario on a site of its own, so that nothing that the product learns from it reaches another."""

import os
import subprocess
from dataclasses import dataclass
from pathlib import Path

import httpx

from benchmarks._verdicts import day, recordings
from benchmarks._verdicts.interference import with_killed_agent, with_second_ring
from benchmarks._verdicts.next_days import with_days
from benchmarks._verdicts.scenario import UPGRADE_SETS, Scenario
from benchmarks._verdicts.search import with_search
from benchmarks._verdicts.site import site
from benchmarks._verdicts.sweep import with_compared_profiles
from benchmarks._verdicts.trial import Guest, NotPlayedError, Result, Trial
from benchmarks._verdicts.upgrade import with_upgrade
from nanny_ops.errors import NannyError


@dataclass(frozen=True)
class Terms:
    """The options of the benchmark that say how a scenario is played."""

    logs: Path
    by_hand: bool
    clones: bool
    pause: bool
    recheck_minutes: int


def play(scenario: Scenario, image: Path, home: Path, terms: Terms) -> None:
    """Play a scenario in a program of ``run_apart``, and save its trial. Raises MachineError."""
    trial, folder = Trial(scenario, recheck_minutes=terms.recheck_minutes), terms.logs / scenario.name
    with (
        site(home, 2 if scenario.second_ring else 1, has_clones=terms.clones) as opened,
        (folder / "guest.log").open("w", buffering=1) as log,
    ):
        guest = Guest(opened, opened.lab.real_vmids()[0], scenario, log)
        try:
            guest.set_up(image)
            if terms.by_hand:
                trial.result = _check_label(guest)
            else:
                recordings.begin(home / "agent")
                with opened.product(folder, 1, features=scenario.features):
                    trial.result = _with_product(guest, trial, image, terms)
        except (NotPlayedError, NannyError, subprocess.SubprocessError, httpx.HTTPError) as error:
            trial.note = str(error)
        trial.load = os.getloadavg()[1]
        trial.save(terms.logs)
        recordings.pack(home / "agent", folder / f"{scenario.name}{recordings.SUFFIX}")
        recordings.save_checks(trial, folder / f"{scenario.name}{recordings.CHECKS_SUFFIX}")
        guest.does("journalctl --no-pager --lines 150")


def _with_product(guest: Guest, trial: Trial, image: Path, terms: Terms) -> Result:
    scenario = guest.scenario
    if scenario.harmful:
        trial.family = guest.lines(f"names_of_update {scenario.guilty}")
    if scenario.set in UPGRADE_SETS:
        return with_upgrade(guest, trial, terms.logs / scenario.name / "pause" if terms.pause else None)
    if scenario.is_search:
        return with_search(guest, trial)
    if scenario.group:
        return with_compared_profiles(guest, trial)
    if scenario.kills_agent:
        return with_killed_agent(guest, trial)
    if scenario.second_ring:
        return with_second_ring(guest, trial, image)
    return with_days(guest, trial)


def _check_label(guest: Guest) -> Result:
    scenario = guest.scenario
    guest.must("just_before", "upgrade_with_apt", "by_hand", "is_updated", "later")
    if scenario.reboots or scenario.next_boot:
        guest.reboot()
        guest.does("within 15 works")  # a service that is still starting is no breakage
    for number, event in enumerate(scenario.events):
        guest.must(f"within {scenario.settle} works")
        with day.event(guest, event, number):
            guest.does("works")  # for the log: an event may leave the guest working
    expected = "fails" if scenario.harmful else "works"
    return "confirmed" if guest.does(f"within {scenario.settle} {expected}") else "mislabelled"
