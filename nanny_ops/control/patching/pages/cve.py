"""Fix a CVE: a rollout with the default safeguards, of the exposed targets and the packages that close it."""

from collections.abc import Sequence
from contextlib import suppress
from typing import Annotated

from fastapi import Form, Response

from nanny_ops.control.console import directory
from nanny_ops.control.console.page import AsVisit, Visit, make_router, parse
from nanny_ops.control.rollouts import api as rollout_api
from nanny_ops.errors import Conflict, ValidationFailed
from nanny_ops.protocol.action import Advice
from nanny_ops.protocol.cve import normalize
from nanny_ops.protocol.logic import plan_words
from nanny_ops.protocol.rollout import RebootRule, RolloutPlan

router = make_router("/console/cves/{cve_id}/fix")
Text = Annotated[str, Form(max_length=64)]


@router.get("")
@directory.page("Fix a CVE", "cves#fix-a-cve", role="operator")
async def show_cve_fix(visit: AsVisit, cve_id: str) -> Response:
    """Say for each team of the person what a rollout would do, or why there can be none."""
    cve, plans, obstacles = normalize(cve_id), [], {}
    for team_id in visit.person.teams_as("operator") or [visit.person.team_for("operator", "patch")]:
        try:
            plan = await _plan(visit, cve, team_id)
        except ValidationFailed as error:
            obstacles[error.problem] = Advice.of_error(error, error.problem)
            continue
        described = plan_words.describe(plan)
        warned = [f"{plan_words.join(names)}: {text}" for text, names in plan.warnings(brief=True).items()]
        plans.append((team_id, plan, described, plan_words.unsaid(warned, described)))
    return visit.render("cve_fix.html", cve_id=cve, plans=plans, obstacles=obstacles.values())


@router.post("")
@directory.action("Fix a CVE", "/console/cves", also="patch exposed vulnerability")
async def fix_cve(visit: AsVisit, cve_id: str, team_id: Text = "", key: Text = "") -> Response:
    """Start the rollout."""
    cve = normalize(cve_id)
    try:
        plan = await _plan(visit, cve, team_id)
        request = _request(cve, team_id, plan.request.reboot)
        rollout = await rollout_api.create_rollout(request, visit.person, visit.control, Response(), key)
    except ValidationFailed as error:
        raise Conflict(Advice.of_error(error, f"No task was started. {error.problem}")) from None
    return visit.redirect(f"/console/rollouts/{rollout.id}", f"The rollout that fixes {cve} has started.")


async def _plan(visit: Visit, cve: str, team_id: str) -> RolloutPlan:
    """Plan the rollout; with a host it reboots nothing, since that would stop the host's guests."""
    reboot: RebootRule = "if-required"
    with suppress(ValidationFailed):  # no host is left to patch
        hosts = await rollout_api.plan_rollout(_request(cve, team_id, reboot, ["host"]), visit.person, visit.control)
        reboot = "never" if hosts.has_host() else reboot
    return await rollout_api.plan_rollout(_request(cve, team_id, reboot), visit.person, visit.control)


def _request(
    cve: str, team_id: str, reboot: RebootRule, kinds: Sequence[str] = ("host", "lxc", "qemu")
) -> rollout_api.RolloutOrder:
    values = {"name": cve, "team_id": team_id, "select": {"kinds": list(kinds)}, "reboot": reboot}
    return parse(rollout_api.RolloutOrder, values | {"policy": {"mode": "apply", "cves": [cve]}})
