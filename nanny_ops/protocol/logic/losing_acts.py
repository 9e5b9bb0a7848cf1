"""The requests that can lose something, and their losses as lines. The control plane and its clients share both."""

import re
from collections.abc import Callable, Sequence
from enum import Enum
from urllib.parse import parse_qsl, unquote

from nanny_ops.protocol.loss import Loss, LossRequest


class Act(Enum):
    """A method and a path below ``/api``, as a pattern in which ``*`` is an ID or a name."""

    REMOVE_SCHEDULE = "DELETE schedules/*"
    CHANGE_SCHEDULE = "PUT schedules/*"
    REMOVE_WINDOW = "DELETE windows/*"
    CHANGE_WINDOW = "PUT windows/*"
    REMOVE_NOTIFICATION = "DELETE notifications/*"
    CHANGE_NOTIFICATION = "PATCH notifications/*"
    RELEASE_HOLD = "DELETE package-exceptions/*(?:/targets/*)?"
    END_EXCLUSION = "(?:PUT|DELETE) proxmox/guests/*/exclusion"
    REOPEN_CVE = "DELETE cve-acceptances/*"
    ACCEPT_CVE = "POST cve-acceptances"
    REMOVE_SUPPLY = "DELETE supply-catalog/*"
    CHANGE_SETTINGS = "PATCH settings"
    PRUNE = "POST prunes"
    PLACE_ORDER = "POST (orders|patches|reboots)"
    START_ROLLOUT = "POST rollouts"
    START_MAINTENANCE = "POST maintenances"
    ROLL_BACK_UPGRADE = "POST patches/*/rollback"
    RELEASE_TARGET = "POST patches/*/release"
    CANCEL_ORDER = "POST (?:orders|patches|reboots|prunes|updates|investigations|playbook-runs)/*/cancel"
    CUT_ROLLOUT = "POST rollouts/*/(abort|skip-ring)"
    ABORT_MAINTENANCE = "POST maintenances/*/abort"
    REVOKE_AGENT = "POST agents/*/revoke"
    MOVE_AGENT = "PUT agents/*/team"
    REVOKE_TOKEN = "POST (?:enrollment-)?tokens/*/revoke"  # noqa: S105  a route
    RETIRE_KEY = "POST signing-keys/*/retire"
    RENEW_TEAM_KEY = "POST teams/*/ssh-key"
    REMOVE_TEAM = "DELETE teams/*"
    END_ROLE = "(?:PUT|DELETE) teams/*/members/*"
    REMOVE_USER = "DELETE users/*"
    CHANGE_USER = "PATCH users/*"
    SET_PASSWORD = "PUT users/*/password"  # noqa: S105  a route
    END_LEFT_BEHIND = "POST users/*/end-left-behind"
    END_SECOND_FACTOR = "POST auth/second-factor/(remove|recovery-codes)"
    UNDO = "POST saved-copies/*/restore"


def find(request: LossRequest) -> tuple[Act, list[str]] | None:
    """Return the act of a request with the variable parts of its path; None if it can lose nothing."""
    if request.body.get("dry") is True or has_flag(request, "dry"):
        return None
    path = re.sub(r"^/api/(v1/)?", "", request.path.partition("?")[0])
    for act in Act:
        if match := re.fullmatch(act.value.replace("*", "([^/]+)"), f"{request.method} {path}"):
            if _is_safe_patch(act, request):
                return None
            return act, [unquote(part) for part in match.groups() if part]
    return None


def has_flag(request: LossRequest, name: str) -> bool:
    """Return whether the query of a request switches something on."""
    value = dict(parse_qsl(request.path.partition("?")[2])).get(name, "")
    return value.lower() in {"true", "t", "yes", "y", "on", "1"}


def lines(losses: Sequence[Loss], way_back: Callable[[str], str] = "To undo: {}".format) -> list[str]:
    """Return a line for each loss, and then for each way back, which ``way_back`` writes from its command."""
    final = "The undo below does not cover this." if any(loss.undo for loss in losses) else "This cannot be undone."
    told = [f"{loss.text} {final}" if loss.final else loss.text for loss in losses]
    return [*told, *dict.fromkeys(way_back(loss.undo) for loss in losses if loss.undo)]


def _is_safe_patch(act: Act, request: LossRequest) -> bool:
    """Return whether a request starts a dry run, or a patch with a way back; a node has none."""
    terms = request.body.get("order") or request.body.get("policy") or request.body
    if request.method != "POST" or not isinstance(terms, dict):
        return False
    is_protected = terms.get("protect", "none") != "none" and act is not Act.START_MAINTENANCE
    return terms.get("mode") == "dry-run" or is_protected
