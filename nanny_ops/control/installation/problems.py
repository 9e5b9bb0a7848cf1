"""All problems of the installation. They are found anew each time, so one that is mended is gone at once."""

from collections.abc import Collection
from datetime import datetime
from typing import get_args

from nanny_ops.control.db.database import Tx
from nanny_ops.control.installation.checks import (
    agents,
    certificates,
    control_plane,
    destinations,
    schedules,
    tokens,
)
from nanny_ops.control.installation.checks import pause as pause_check
from nanny_ops.control.installation.problem import Problem, Tone
from nanny_ops.control.settings import Settings

#: These rest on the absence of a stored report, which shows nothing while no report can be stored.
_OF_SILENCE = ("agent_silent", "agent_never_reported")


def find(tx: Tx, teams: Collection[str], settings: Settings, now: datetime) -> list[Problem]:
    """Return the problems of the control plane and those of some teams, the gravest first."""
    found = [*control_plane.find(tx, settings, now), *certificates.find(settings, now)]
    for team_id in teams:
        found += pause_check.find(tx, team_id, now)
        found += agents.find(tx, team_id, settings, now)
        found += schedules.find(tx, team_id, now)
        found += destinations.find(tx, team_id, now)
        found += tokens.find(tx, team_id, now)
    if tx.storage_fault:
        found = [problem for problem in found if problem.code not in _OF_SILENCE]
    return sorted(found, key=lambda problem: get_args(Tone).index(problem.tone))
