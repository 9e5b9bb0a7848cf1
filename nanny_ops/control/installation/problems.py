"""All problems of the installation."""

from collections.abc import Collection
from datetime import datetime

from nanny_ops.control.db.database import Tx
from nanny_ops.control.installation.problem import Problem
from nanny_ops.control.notifications import heartbeat
from nanny_ops.control.settings import Settings


def find(tx: Tx, teams: Collection[str], settings: Settings, now: datetime) -> list[Problem]:  # noqa: ARG001
    """Return the problems that concern some teams."""
    return [
        Problem(
            code="heartbeat_fails",
            subject=one.id,
            tone="warn",
            title=f"Heartbeat {one.name} fails",
            detail=one.reason,
            path=f"/console/notifications/{one.id}",
        )
        for one in heartbeat.failing(tx, teams, now)
    ]
