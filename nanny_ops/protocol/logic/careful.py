"""The defaults named ``careful``.

The control plane fills them in where a schedule or a rollout asks for them: :func:`schedule` and :func:`rollout`. The
result is stored, so a later release changes no stored schedule. :func:`policy`, :func:`terms` and :func:`by_hand` give
only a part of them, to requests whose terms are released or whose user is watching.
"""

from collections.abc import Mapping, Sequence
from copy import deepcopy
from dataclasses import asdict
from typing import Any

from nanny_ops.protocol.patch_order import ANY_STORAGE, DECLARED

#: Fields of ``PatchTerms``. Old snapshots are pruned by the settings of the control plane, as after any patch.
POLICY: dict[str, Any] = {
    "mode": "apply",
    "protect": "prefer-snapshot",
    "backup_storage": ANY_STORAGE,
    "probes": [{"kind": "services"}],
    "restart_services": True,
}
#: Further fields of ``RolloutTerms``. The last ring has an error budget, since a halt ends the run:
#: one guest that is rolled back should not leave the others without their updates.
ROLLOUT: dict[str, Any] = {
    "reboot": "if-required",
    "versions": "tested",
    "rings": [
        {"name": "canary", "canary": True},
        {"name": "rest", "max_failures": 1, "max_failure_percent": 20},
    ],
}
#: Further fields of a schedule or a careful rollout that installs updates; nobody is watching it.
SCHEDULE: dict[str, Any] = {"after_failure": "continue", "recheck_minutes": 15, "max_rollbacks": 8}
#: And of its policy. A rollback for a lost function needs the tries that install the other updates afterwards.
SCHEDULE_POLICY: dict[str, Any] = {name: True for name, option in DECLARED.items() if option.careful}
#: Of the options of a schedule for nodes: the snapshots of the guests' schedule would otherwise block it.
MAINTENANCE: dict[str, Any] = {"remove_snapshots": True}
#: What each default that a stored schedule may lack is called in its preview.
WORDS = {
    "protect": "a snapshot or backup",
    "probes": "the health check",
    "restart_services": "restarts of services",
    "rings": "a canary",
    "versions": "tested versions",
    "after_failure": "continuing after a failure",
    "recheck_minutes": "a second health check before the report",
    "max_rollbacks": "the search for a faulty update in the same run",
    "remove_snapshots": "the removal of patch snapshots that block the migration of a healthy guest",
    **{name: DECLARED[name].careful for name in SCHEDULE_POLICY},
}
_PLAIN: dict[str, Any] = {"rings": [], "versions": "newest", "after_failure": "wait"}
_PLAIN |= {"recheck_minutes": 0, "max_rollbacks": 1}


def policy(given: Mapping[str, Any]) -> dict[str, Any]:
    """Return the fields of ``PatchTerms``: the given ones, and the defaults that go with them."""
    found = deepcopy(POLICY) | dict(given)
    if "backup_storage" not in given and found["protect"] in ("none", "require-snapshot"):
        del found["backup_storage"]
    if isinstance(probes := given.get("probes"), list) and probes:  # a further probe must not make it less safe
        found["probes"] = [*probes, *(probe for probe in deepcopy(POLICY["probes"]) if probe not in probes)]
    return found


def protected(given: Mapping[str, Any], *, restart_services: bool) -> dict[str, Any]:
    """Return the fields of ``PatchTerms`` for a guest's patch that an investigation or the assistant proposes.

    It is always protected and checked. Only restarts are a choice, since they interrupt the guest's users.
    """
    return policy({**given, "restart_services": restart_services})


def terms(given: Mapping[str, Any]) -> dict[str, Any]:
    """Return the fields of a rollout or schedule: the given ones, and the defaults that go with them.

    Without a selection it takes all guests.
    """
    found = deepcopy(ROLLOUT) | dict(given) | {"policy": policy(given.get("policy", {}))}
    offline, maintenance = given.get("offline"), given.get("maintenance") is not None
    if "reboot" not in given and (offline or found["policy"]["mode"] != "apply"):
        del found["reboot"]
    if "rings" not in given and (offline or maintenance):
        del found["rings"]
    if "versions" not in given and (offline or maintenance):
        del found["versions"]
    return found if "select" in given else {"all": True} | found


def by_hand(
    names: Sequence[str], select: Mapping[str, Any], given: Mapping[str, Any], *, reboots: bool
) -> dict[str, Any]:
    """Return the request for a patch of the targets that somebody has named; ``given`` has fields of ``PatchTerms``.

    It is a rollout, since only a rollout reboots where that is required.
    """
    request: dict[str, Any] = {
        "name": ", ".join(names)[:128],
        "select": dict(select),
        "policy": given,
        "by_hand": True,
    }
    if given.get("update_images"):  # its plan names the stacks
        request["policy"] = {"portainer_stacks": True, **given}
    request["rings"] = [ring_by_hand(len(names))]
    if not reboots:
        request["reboot"] = "never"
    return terms(request)


def ring_by_hand(size: int) -> dict[str, Any]:
    """Return the only ring of a patch by hand. All its targets may fail, so that it ends, and is never left halted."""
    return {"max_failures": size}


def schedule(given: Mapping[str, Any]) -> dict[str, Any]:
    """Return the fields of a schedule: the given ones, and the defaults that go with them."""
    found = terms(given)
    if isinstance(options := given.get("maintenance"), Mapping):
        found["maintenance"] = MAINTENANCE | dict(options)
    is_rollout = not given.get("offline") and given.get("maintenance") is None
    if not is_rollout or found["policy"]["mode"] != "apply":
        return found
    return SCHEDULE | found | {"policy": SCHEDULE_POLICY | found["policy"], "rings": _widening(found["rings"])}


def plain_schedule(given: Mapping[str, Any]) -> dict[str, Any]:
    """Return the fields of a schedule without the careful defaults. A maintenance halts at a broken node even so."""
    return dict(given)


def _widening(rings: object) -> object:
    """Let the rings widen that name no concurrency; they have not been validated yet."""
    if not isinstance(rings, list):
        return rings
    return [{"widen": True} | ring if isinstance(ring, dict) and "concurrency" not in ring else ring for ring in rings]


def rollout(given: Mapping[str, Any]) -> dict[str, Any]:
    """Return the fields of a careful rollout, which are those of a schedule.

    It starts at once and without a preview. So it takes all guests, or reboots a host, only if the request says so.
    """
    own: dict[str, Any] = {"all": False}
    if _may_select_host(given.get("select")):
        own["reboot"] = "never"
    return schedule(own | dict(given))


def _may_select_host(select: object) -> bool:
    """Read a selection that has not been validated yet."""
    if not isinstance(select, Mapping):
        return False
    kinds = select.get("kinds")
    if kinds and isinstance(kinds, list):
        return "host" in kinds
    return bool(select.get("agents"))


def missing(stored: Mapping[str, Any]) -> dict[str, Any]:
    """Return the defaults that a schedule with all its fields lacks; its reboot rule is always its own choice."""
    own = stored["policy"]
    if own["mode"] != "apply":
        return {}
    usual, found = schedule({name: stored[name] for name in ("offline", "maintenance")}), {}
    if own["protect"] == "none" and stored["maintenance"] is None:
        found["protect"] = POLICY["protect"]
    if not any(probe["kind"] == "services" for probe in own["probes"]):
        found["probes"] = [*own["probes"], *usual["policy"]["probes"]]
    if not own["restart_services"]:
        found["restart_services"] = True
    if stored["maintenance"] is not None:
        found |= {name: value for name, value in MAINTENANCE.items() if not stored["maintenance"].get(name)}
    for name in SCHEDULE_POLICY:
        if name in usual["policy"] and not own[name] and DECLARED[name].matters(own):
            found[name] = True
    return found | {name: usual[name] for name, plain in _PLAIN.items() if name in usual and stored[name] == plain}


def completed(stored: Mapping[str, Any]) -> dict[str, Any]:
    """Return a schedule with the defaults that it lacks."""
    from nanny_ops.protocol.rollout import Ring  # every command loads this module, and few need these many records

    found = missing(stored)
    own = stored["policy"] | {name: found.pop(name) for name in POLICY | SCHEDULE_POLICY if name in found}
    if own["protect"] != stored["policy"]["protect"]:
        own["backup_storage"] = own["backup_storage"] or ANY_STORAGE
    if options := {name: found.pop(name) for name in MAINTENANCE if name in found}:
        found["maintenance"] = stored["maintenance"] | options
    if own["mode"] == "apply" and stored["rings"] == [asdict(Ring(**ring)) for ring in ROLLOUT["rings"]]:
        found["rings"] = _widening(ROLLOUT["rings"])
    return dict(stored) | found | {"policy": own}
