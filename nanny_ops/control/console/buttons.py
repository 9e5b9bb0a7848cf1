"""The button for each action of ``protocol/action.py`` that the console can do; the others stay commands.

A button is a link to the page with the form, which has the question and the CSRF token.
"""

import re
from itertools import pairwise
from typing import NamedTuple
from urllib.parse import quote, urlencode

from nanny_ops.control.accounts.principal import Role
from nanny_ops.protocol.action import Action, Advice, OfferedAction


class Button(NamedTuple):
    """A link that does what a command does."""

    label: str
    #: In :data:`BUTTONS` it is below ``/console/``, and ``{}`` is the action's first argument.
    url: str
    role: Role = "viewer"
    #: In :data:`BUTTONS`, the parameter of the query that gets each argument.
    each: str = ""


#: The places of a guest. An action has only its VMID or name, so the search leads there.
GUEST_PLACES = {
    "accept-loss": "/console/guests/{}/patch?accept_loss=true",
    "actions": "/console/guests/{}",
    "downgrade": "/console/guests/{}/downgrade",
    "exclusion": "/console/guests/{}?open=exclusion#exclusion",
    "history": "/console/guests/{}#history",
    "investigate": "/console/guests/{}#ask",
    "patch": "/console/guests/{}/patch",
    "readiness": "/console/release-upgrades/{}",
    "search": "/console/guests/{}/downgrade?search=true",
    "snapshots": "/console/guests/{}#snapshots",
}
_GUEST = "search?q={}&to="
BUTTONS: dict[Action, Button] = {
    Action.ABORT_MAINTENANCE: Button("Abort…", "maintenances/{}", "operator"),
    Action.ABORT_ROLLOUT: Button("Abort…", "rollouts/{}", "operator"),
    Action.ACCEPT_FAILURE: Button("Accept the failure…", _GUEST + "accept-loss", "operator"),
    Action.ADD_HOLD: Button("Add a hold…", "holds", "operator"),
    Action.ADD_NOTIFICATION: Button("Add a notification…", "notifications/new", "admin"),
    Action.ADD_SCHEDULE: Button("Add a schedule…", "new-schedule", "operator"),
    Action.ADD_TOKEN: Button("Create a token…", "tokens"),
    Action.ADD_USER: Button("Add a user…", "users", "admin"),
    Action.APPROVE_ROLLOUT: Button("Approve…", "rollouts/{}", "operator"),
    Action.CANCEL_TASK: Button("Cancel…", "orders/{}", "operator"),
    Action.CHANGE_NOTIFICATION: Button("Edit…", "notifications/{}", "admin"),
    Action.CHANGE_SCHEDULE: Button("Edit…", "schedules/{}/edit", "operator"),
    Action.CHANGE_WINDOW: Button("Edit the window…", "windows/{}", "operator"),
    Action.CHECK_RELEASES: Button("Release upgrades", "release-upgrades"),
    Action.CONFIRM_AGENT: Button("Confirm…", "agents/{}", "operator"),
    Action.CONTINUE_UPGRADE: Button("Continue…", _GUEST + "history", "operator"),
    Action.DOWNGRADE: Button("Downgrade…", _GUEST + "downgrade", "operator"),
    Action.DRY_RUN: Button("Dry run…", _GUEST + "actions", "operator"),
    Action.ENABLE_IMAGES: Button("Check registries for newer images…", "settings", "admin"),
    Action.END_PAUSE: Button("Allow changes again…", "pause", "operator"),
    Action.EXCLUDE_GUEST: Button("Exclude…", _GUEST + "exclusion", "operator"),
    Action.FORCE_SCHEDULE: Button("Force during a blackout…", "schedules/{}", "operator"),
    Action.INCLUDE_GUEST: Button("End the exclusion…", _GUEST + "exclusion", "operator"),
    Action.INVESTIGATE: Button("Investigate…", _GUEST + "investigate", "operator"),
    Action.JOIN: Button("Join a node…", "join", "operator"),
    Action.LIST_AGENTS: Button("Agents", "agents"),
    Action.LIST_CVES: Button("CVEs", "cves"),
    Action.LIST_CVE_TARGETS: Button("CVEs by host and guest", "cve-targets"),
    Action.LIST_FINDINGS: Button("Findings", "findings"),
    Action.LIST_GUESTS: Button("Guests", "guests"),
    Action.LIST_HOLDS: Button("Holds", "holds"),
    Action.LIST_PATCHES: Button("Tasks", "orders"),
    Action.LIST_PROPOSED_HOLDS: Button("Holds", "holds"),
    Action.LIST_REPORTS: Button("Reports", "reports"),
    Action.LIST_SCHEDULES: Button("Schedules", "schedules"),
    Action.LIST_SCRIPTS: Button("Scripts", "scripts"),
    Action.LIST_SNAPSHOTS: Button("Snapshots", _GUEST + "snapshots"),
    Action.LIST_TOKENS: Button("Tokens", "tokens"),
    Action.LIST_UPDATES: Button("Updates", "updates"),
    Action.LIST_WINDOWS: Button("Windows", "windows"),
    Action.PATCH: Button("Patch…", _GUEST + "patch", "operator"),
    Action.PATCH_NODES: Button("Plan a maintenance…", "new-maintenance", "operator", each="node"),
    Action.PATCH_NODES_WITH_TRIAL: Button("Plan a maintenance…", "new-maintenance", "operator", each="node"),
    Action.REBOOT: Button("Reboot…", _GUEST + "actions", "operator"),
    Action.REINSTALL: Button("Install again…", _GUEST + "patch", "operator"),
    Action.RELEASE_HOLD: Button("Release…", "holds", "operator"),
    Action.REMOVE_SCHEDULE: Button("Delete…", "schedules/{}", "operator"),
    Action.RESUME_MAINTENANCE: Button("Resume…", "maintenances/{}", "operator"),
    Action.RESUME_ROLLOUT: Button("Resume…", "rollouts/{}", "operator"),
    Action.RESUME_SCHEDULE: Button("Resume…", "schedules/{}", "operator"),
    Action.RETRY_NOTIFICATION: Button("Send again…", "notifications/{}", "admin"),
    Action.REVOKE_AGENT: Button("Revoke…", "agents/{}", "operator"),
    Action.REVOKE_TOKEN: Button("Revoke…", "tokens"),
    Action.ROLL_BACK: Button("Roll back…", _GUEST + "snapshots", "operator"),
    Action.ROLL_BACK_UPGRADE: Button("Roll back now…", _GUEST + "history", "operator"),
    Action.RUN_SCHEDULE: Button("Run now…", "schedules/{}", "operator"),
    Action.SEARCH: Button("Search for the cause…", _GUEST + "search", "operator"),
    Action.SEARCH_BY_HAND: Button("Search, and test by hand…", _GUEST + "search", "operator"),
    Action.SEARCH_WITH_PROBE: Button("Search with a URL…", _GUEST + "search", "operator"),
    Action.SHOW_CVE: Button("The CVE", "cves/{}"),
    Action.SHOW_ERRORS: Button("Output of the patch", "orders/{}#output"),
    Action.SHOW_PATCH: Button("The task", "orders/{}"),
    Action.SHOW_READINESS: Button("Readiness", _GUEST + "readiness"),
    Action.SHOW_ROLLOUT: Button("The rollout", "rollouts/{}"),
    Action.SHOW_TASK: Button("The task", "orders/{}"),
    Action.TEST_NOTIFICATION: Button("Send a test…", "notifications/{}", "admin"),
    Action.UPDATE_APPLICATIONS: Button("Patch…", _GUEST + "patch", "operator"),
    Action.WATCH_TASK: Button("The task", "orders/{}"),
}
_BY_CODE = {action.code: button for action, button in BUTTONS.items()}
#: Arguments of general advice. For the first two the reader chooses a guest, and the others lead to no page.
_ANY_GUEST, _UNKNOWN = ("GUEST", "NAME"), ("HOST", "ID", "NODE", "ORDER")
_RUN = re.compile(r"\b[Rr]un:? $")


def of(action: OfferedAction) -> Button | None:
    """Return the button for an action; None if only a terminal can do that."""
    button, first = _BY_CODE.get(action.code), next(iter(action.arguments), "")
    if button is None or ("{}" in button.url and first in _UNKNOWN):
        return None
    url = "guests" if button.url.startswith(_GUEST) and first in _ANY_GUEST else button.url
    query = urlencode([(button.each, one) for one in action.arguments if button.each and one not in _UNKNOWN])
    return Button(button.label, f"/console/{url.format(quote(first, safe=''))}{query and '?'}{query}", button.role)


def beside_buttons(advice: Advice) -> Advice:
    """Return advice with the verb that fits each action: a reader runs a command, but chooses a button."""
    parts = list(advice.parts)
    for at, (words, following) in enumerate(pairwise(advice.parts)):
        if isinstance(words, str) and isinstance(following, OfferedAction) and of(following):
            parts[at] = _RUN.sub(lambda verb: "Choose " if verb[0].istitle() else "choose ", words)
    return Advice(tuple(parts))
