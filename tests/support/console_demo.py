"""The demo's cluster before its story, with something for each page of the console."""

import contextlib
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path

from nanny_ops.lab.demo import demo_guests, demo_tour
from nanny_ops.lab.demo.stage import POLICY, Stage, cluster, control_plane
from nanny_ops.lab.lab import Lab
from tests.fakes.policies import OWN_SCRIPTS
from tests.support import careful

#: Saturday stays free for the schedule that the console's form proposes.
WINDOW = {"name": "wednesday", "cron": "0 2 * * wed", "duration_seconds": 3 * 3600, "time_zone": "UTC"}
TERMS = {
    "select": {"kinds": ["lxc"]},
    "policy": careful.policy({"security_only": True}),
    "rings": [{"percent": 25, "bake_seconds": 120}],
    "approvers": 1,
}


@dataclass(frozen=True)
class Demo:
    stage: Stage
    lab: Lab


@contextlib.contextmanager
def running(home: Path, settings: Mapping[str, str]) -> Iterator[Demo]:
    """Run it with checked containers, a schedule, a plan to approve, and a full disk on db1; own scripts may run."""
    lab = demo_guests.make_lab(home, guests=12)
    with control_plane(home, 0, settings) as stage, cluster(stage, lab, POLICY + OWN_SCRIPTS):
        stage.check_for_updates({"kinds": ["lxc"]})
        stage.post("/api/windows", WINDOW)
        stage.post("/api/schedules", {"name": "containers", "window": WINDOW["name"], **TERMS})
        plan_rollout(stage)
        demo_guests.run_in(lab, demo_guests.DB, demo_tour.FILL)
        yield Demo(stage, lab)


def plan_rollout(stage: Stage) -> None:
    """Add a rollout that awaits approval."""
    stage.post("/api/rollouts", {"name": "security-updates", **TERMS})
