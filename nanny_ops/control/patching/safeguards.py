"""The safeguards that a request gets for the fields that it leaves out, on every route.

:class:`Policy` and :class:`Run` declare them, and :func:`defaults` has the exceptions. :func:`patch`, :func:`rollout`,
:func:`schedule` and :func:`maintenance` fill them into the JSON of a request before its validation, since only then is
it known which fields were left out. The result is stored, so a later release changes no stored request.

A default only adds protection: it replaces no given value, and never decides whether to install or to reboot.
"""

from collections.abc import Mapping
from dataclasses import dataclass, replace
from typing import Any, Literal, NamedTuple, TypeVar

import msgspec

from nanny_ops.control.agents import capability
from nanny_ops.control.agents.store.agent_store import Agent
from nanny_ops.protocol.patch import PatchTerms
from nanny_ops.protocol.patch_order import ANY_STORAGE, Protect, Rollback
from nanny_ops.protocol.probe import MAX_PROBES, Probe
from nanny_ops.protocol.rollout import AfterFailure, Ring, RolloutRequest, Versions

Json = dict[str, Any]
T = TypeVar("T", bound=PatchTerms)
#: ``offline``: guests whose agents may open the window themselves. ``nodes``: a host, or a node maintenance.
Work = Literal["guests", "nodes", "offline"]
HEALTH_CHECK = Probe(kind="services")
CANARY = Ring(name="canary", canary=True, widen=True)
#: It has an error budget, since one guest that is rolled back should not leave the others without their updates.
REST = Ring(name="rest", max_failures=1, max_failure_percent=20, widen=True)
#: The only ring where a failure endangers no other target.
WHOLE = Ring(name="all", max_failure_percent=100)
LACKING = (
    "NannyAgent cannot take a snapshot, check health or restart services, so this patch cannot be undone. "
    "Replace it with the agent of nanny-ops."
)


@dataclass(frozen=True, kw_only=True)
class Policy:
    """The defaults of the fields of ``PatchTerms``."""

    protect: Protect = "prefer-snapshot"
    backup_storage: str = ANY_STORAGE
    probes: tuple[Probe, ...] = (HEALTH_CHECK,)
    restart_services: bool = True
    save_packages: bool = True
    rollback: Rollback = "auto"
    undo_losses: bool = True
    replace_packages: bool = True
    portainer_stacks: bool = True


@dataclass(frozen=True, kw_only=True)
class Run:
    """The defaults of the fields of ``RolloutTerms``."""

    rings: tuple[Ring, ...] = (CANARY, REST)
    versions: Versions = "tested"
    after_failure: AfterFailure = "continue"
    recheck_minutes: int = 15


@dataclass(frozen=True, kw_only=True)
class Drain:
    """The defaults of the options of a schedule for nodes; the snapshots of patched guests would otherwise block it."""

    remove_snapshots: bool = True


class Defaults(NamedTuple):
    """The defaults of one request."""

    policy: Policy = Policy()
    run: Run = Run()


_NODE = Policy(
    protect="none",
    backup_storage="",
    undo_losses=False,
    replace_packages=False,
    portainer_stacks=False,
)
_UNSTAGED = Run(rings=(), versions="newest", after_failure="wait", recheck_minutes=0)


def defaults(*, installs: bool, work: Work = "guests", by_hand: bool = False) -> Defaults:
    """Return the defaults for a kind of request. What NannyAgent lacks is left out later, for each target."""
    policy, run = _NODE if work == "nodes" else Policy(), Run() if work == "guests" else _UNSTAGED
    if not installs:  # a person's dry run lists the updates that the patch would install
        policy = replace(_NODE, probes=(), restart_services=False, replace_packages=by_hand)
        run = replace(_UNSTAGED, rings=(WHOLE,) if work == "guests" else ())
    if by_hand:  # a person is waiting
        run = replace(run, recheck_minutes=0)
    return Defaults(policy, run)


def patch(given: Mapping[str, Any]) -> Json:
    """Return the fields of a single task with its defaults; without a guest it is for the host."""
    is_guest = any(given.get(name) not in (None, "") for name in ("vmid", "lxc_id"))
    usual = defaults(installs=given.get("mode") == "apply", work="guests" if is_guest else "nodes").policy
    if given.get("as_shown"):  # the dry run has decided on the packages
        usual = replace(usual, replace_packages=False)
    return _policy(given, usual)


def rollout(given: Mapping[str, Any]) -> Json:
    """Return the fields of a rollout with its defaults. It starts at once, so it reboots a host only if it says so."""
    if given.get("careful") is True:
        given = _spelt_out(given, reboots=not _may_select_host(given.get("select")))
    installs = isinstance(policy := given.get("policy"), Mapping) and policy.get("mode") == "apply"
    return _terms(given, defaults(installs=installs, by_hand=given.get("by_hand") is True))


def schedule(given: Mapping[str, Any]) -> Json:
    """Return the fields of a new schedule with its defaults.

    One that has a time or names no mode is ``careful``, and takes all guests unless it has a selection.
    """
    work, policy = work_of(given), given.get("policy", {})
    has_mode = isinstance(policy, Mapping) and "mode" in policy
    if given.get("careful") or not has_mode or (given.get("time") and given.get("careful") is None):
        given = _spelt_out({"all": "select" not in given, **given}, reboots=work != "offline")
    # A schedule that scans has them too, without effect, so that it is safe when only its mode is changed.
    found = _terms(given, defaults(installs=True, work=work))
    if isinstance(options := given.get("maintenance"), Mapping):
        found["maintenance"] = _json(Drain()) | dict(options)
    return found


def maintenance(given: Mapping[str, Any]) -> Json:
    """Return the fields of a node maintenance with its defaults.

    A plan has them too, so that it checks what the maintenance needs, and is safe when only its mode is changed.
    """
    if not isinstance(policy := given.get("policy"), Mapping):
        return dict(given)
    return {**given, "policy": _policy(policy, defaults(installs=True, work="nodes").policy)}


def of_guest_patch() -> Json:
    """Return the defaults of a rollout that installs and those of its policy, by field name."""
    usual = rollout({"policy": {"mode": "apply"}})
    return {name: value for name, value in (usual | usual["policy"]).items() if name not in {"policy", "mode"}}


def rings_for(request: RolloutRequest, targets: int) -> list[Ring]:
    """Return the rings of a plan. A dry run needs no canary, and neither does one guest that a person has named."""
    is_needless = request.policy.mode != "apply" or (request.by_hand and targets == 1)
    return [WHOLE] if is_needless and request.rings == [CANARY, REST] else request.rings


def are_left_out(terms: PatchTerms, agent: Agent) -> bool:
    """Return whether an agent lacks the default safeguards, and patches without them."""
    are_defaults = terms.protect in {"none", Policy.protect} and terms.probes in ([], [HEALTH_CHECK])
    return capability.is_nannyagent(agent) and terms.optional_safeguards and are_defaults


def without(terms: T) -> T:
    """Return terms without the safeguards that NannyAgent lacks."""
    bare = replace(terms, protect="none", backup_storage="", snapshot_keep=None, snapshot_max_age_hours=None, probes=[])
    return replace(bare, undo_losses=False, replace_packages=False, portainer_stacks=False)


def work_of(schedule_fields: Mapping[str, Any]) -> Work:
    """Return the kind of work of a schedule."""
    if schedule_fields.get("maintenance") is not None:
        return "nodes"
    return "offline" if schedule_fields.get("offline") else "guests"


def _spelt_out(given: Mapping[str, Any], *, reboots: bool) -> Json:
    """Return a request with what ``careful`` stands for: install, reboot if required, and let its own rings widen."""
    found = dict(given)
    if not isinstance(policy := given.get("policy", {}), Mapping):
        return found
    found["policy"] = {"mode": "apply", **policy}
    if found["policy"]["mode"] != "apply":
        return found
    if isinstance(rings := given.get("rings"), list):
        found["rings"] = [
            {"widen": "concurrency" not in ring, **ring} if isinstance(ring, Mapping) else ring for ring in rings
        ]
    return {"reboot": "if-required", **found} if reboots else found


def _terms(given: Mapping[str, Any], usual: Defaults) -> Json:
    if not isinstance(policy := given.get("policy"), Mapping):  # the validation refuses it
        return dict(given)
    return {**_json(usual.run), **given, "policy": _policy(policy, usual.policy)}


def _policy(given: Mapping[str, Any], usual: Policy) -> Json:
    found = _json(usual) | dict(given)
    if "backup_storage" not in given and found["protect"] in ("none", "require-snapshot"):
        found["backup_storage"] = ""
    probes = given.get("probes")
    if isinstance(probes, list) and usual.probes and 0 < len(probes) < MAX_PROBES:
        kinds = [probe.get("kind") for probe in probes if isinstance(probe, Mapping)]
        if HEALTH_CHECK.kind not in kinds:  # a further probe must not make a patch less safe
            found["probes"] = [*probes, _json(HEALTH_CHECK)]
    names_none = given.get("protect", "none") == "none" and not probes
    return {"optional_safeguards": names_none and bool(found["protect"] != "none" or found["probes"]), **found}


def _may_select_host(select: object) -> bool:
    if not isinstance(select, Mapping):
        return False
    kinds = select.get("kinds")
    if kinds and isinstance(kinds, list):
        return "host" in kinds
    return bool(select.get("agents"))


def _json(record: object) -> Json:
    found: Json = msgspec.json.decode(msgspec.json.encode(record))
    return found
