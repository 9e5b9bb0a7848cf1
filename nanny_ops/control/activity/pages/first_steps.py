"""The steps from an empty console to the first patch run, with those that are done ticked off."""

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import timedelta

from nanny_ops.control.activity.overview import Overview
from nanny_ops.control.console.display import short
from nanny_ops.control.console.page import Visit
from nanny_ops.control.fleet.guest_search import Entry
from nanny_ops.control.notifications import store as notification_store
from nanny_ops.control.patch_records.store import patch_store
from nanny_ops.control.rollouts.canary import PRODUCTION

#: How long after the first node the steps are shown; not everybody wants a schedule or a report.
SHOWN_FOR = timedelta(days=30)


@dataclass(frozen=True)
class Step:
    """A step; ``may`` says whether the person's role allows its action."""

    title: str
    is_done: bool
    detail: str
    action: str
    url: str
    may: bool = True


async def list_steps(visit: Visit, fleet: Overview) -> list[Step]:
    """Return the steps; none once all are done, or a month after the first node has joined."""
    person, joined = visit.person, [agent.created_at for agent in fleet.agents]
    if joined and min(joined) < visit.now - SHOWN_FOR:
        return []
    patched, targets = await visit.control.database.read(
        lambda tx: (patch_store.has_patched_guest(tx, person.teams), notification_store.of_teams(tx, person.teams))
    )
    operates, reports = bool(person.teams_as("operator")), any(to.enabled and "digest" in to.rules for to in targets)
    planned = [item for item in fleet.schedules if item.policy.mode == "apply" and item.state != "finished"]
    guests = fleet.guests
    join = "One command on the node installs the agent and connects it."
    when = "A preview shows what the schedule will do to each guest."
    report = "The report of each patch run lists the problems and the installed updates."
    may_plan = operates and bool(guests)  # a schedule that fits no guest is refused
    steps = [
        Step(
            "Join a node",
            bool(fleet.agents),
            join,
            "Show the join command",
            "/console/join",
            operates,
        ),
        _updates(guests),
        _first_patch(guests, is_done=patched, may=operates),
        Step("Schedule patching", bool(planned), when, "Add a schedule", "/console/new-schedule", may_plan),
        Step(
            "Set up notifications",
            reports,
            report,
            "Add an address",
            "/console/notifications",
            bool(person.teams_as("admin")),
        ),
    ]
    # The last step alone would only repeat the item under "Needs attention".
    is_listed = any(problem.code == "no_destination" for problem in fleet.installation)
    wanted = steps[:-1] if is_listed else steps
    return [] if all(step.is_done for step in wanted) else steps


def _updates(guests: Sequence[Entry]) -> Step:
    is_done = any(entry.updates not in {"", "unknown", "left_alone"} for entry in guests)
    detail = "The agent checks running guests for updates automatically, and installs nothing."
    return Step("See the updates", is_done, detail, "Show the guests", "/console/guests?sort=updates", bool(guests))


def _first_patch(guests: Sequence[Entry], *, is_done: bool, may: bool) -> Step:
    title, detail = "Patch one guest", "A preview shows how the guest is protected, and when it would be rolled back."
    due = [entry for entry in guests if entry.status == "running" and entry.updates in {"pending", "security"}]
    if spare := next((entry.guest for entry in due if PRODUCTION.isdisjoint(entry.tags)), None):
        return Step(
            title, is_done, detail, f"Try it on {short(spare.name, 20)}", f"/console/guests/{spare.id}/patch", may
        )
    return Step(title, is_done, detail, "Choose a guest", "/console/guests?sort=updates", may and bool(guests))
