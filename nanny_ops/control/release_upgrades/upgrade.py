"""Place the upgrade of a guest to its next release: a patch order that only a person's own request can make."""

from dataclasses import asdict, fields, replace
from datetime import datetime, timedelta

from nanny_ops.control.accounts import request_key
from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.agents import capability, policies
from nanny_ops.control.agents.store.agent_store import Agent
from nanny_ops.control.db.database import Tx
from nanny_ops.control.dependencies import storage_server
from nanny_ops.control.fleet import own_machine
from nanny_ops.control.fleet import readiness as fleet_readiness
from nanny_ops.control.fleet.store import patch_status_store
from nanny_ops.control.orders import lifecycle, order_service
from nanny_ops.control.orders import target as order_target
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.patch_records.interface import UpgradePatch, is_release_upgrade, refuse_if_upgrade_waits
from nanny_ops.errors import Conflict, ValidationFailed
from nanny_ops.protocol.agents.policy import how_to_allow_order
from nanny_ops.protocol.logic import next_release
from nanny_ops.protocol.patch_order import Protect
from nanny_ops.protocol.pve.volume import named_storages
from nanny_ops.protocol.readiness import CHECKS, ReadinessReport
from nanny_ops.protocol.release_upgrade import NO_SNAPSHOT, OPERATION, ReleaseUpgrade, ReleaseUpgradeRequest
from nanny_ops.protocol.text.clock import stamp

#: The upgrade that agents can carry out.
DISTRIBUTION, OLD, NEW = "debian", "12", "13"
#: How long an order waits for its agent: the person has agreed to a downtime now, and not to one tomorrow.
LIFETIME = timedelta(hours=1)


def obstacle(agent: Agent | None, target: str, known: ReadinessReport, *, is_own: bool) -> str:
    """Return why no upgrade is ordered, whatever is overridden; empty if one can be. ``known`` may say nothing."""
    if target == "host":
        return "nanny-ops never upgrades a node or another host, since it has no snapshot."
    if is_own:
        return (
            "The control plane runs in this guest, so a rollback would discard the record of the task. Upgrade the "
            "guest by hand."
        )
    if known.release and (known.distribution, known.release) != (DISTRIBUTION, OLD):
        return f"nanny-ops upgrades only Debian {OLD}, and the guest was last seen with {known.label(known.release)}."
    if agent is None:
        return "No agent reports for its node."
    return capability.refusal_of(agent, "upgrade a release")


def refusal_by_policy(tx: Tx, agent: Agent) -> str:
    """Return what the owner of a node has to allow first; empty if nothing, or if its policy is not known."""
    policy = policies.get_policy(tx, agent)
    if policy is None or policy.operations is None or OPERATION in policy.operations:
        return ""
    return f"The local policy of {agent.hostname} does not allow upgrades. {how_to_allow_order(OPERATION, policy.file)}"


def place(tx: Tx, person: Person, request: ReleaseUpgradeRequest, key: str, now: datetime) -> tuple[StoredOrder, bool]:
    """Place an upgrade; return it, and whether it is new. Raises NotFound, Forbidden, Conflict, ValidationFailed."""
    agent = order_service.get_agent(tx, person, request.agent_id)
    idempotency = request_key.read(person, key, request)
    if (earlier := order_service.find_repeated(tx, "patch", idempotency, now)) is not None:
        return earlier, False
    for name in request.overrides:
        if name not in CHECKS:
            raise ValidationFailed(
                f"overrides: there is no check {name!r}; use {', '.join(CHECKS)}.", field="overrides"
            )
    target = order_target.find(tx, agent, request.vmid)
    _require_possible(tx, agent, target, now)
    _spare_storages(storage_server.served_by(tx, agent.cluster_pk or agent.id, target.vmid), request)
    if request.wait_for_repair_seconds:
        _require_wait(request)
    own = {field.name for field in fields(ReleaseUpgrade)}
    terms = {field.name: getattr(request, field.name) for field in fields(request) if field.name not in own}
    terms["expires_at"] = request.expires_at or stamp(now + LIFETIME)
    protect: Protect = "prefer-snapshot" if NO_SNAPSHOT in request.overrides else "require-snapshot"
    patch = UpgradePatch(mode="apply", protect=protect, **terms)
    order = order_service.draft(tx, person, "patch", agent, patch, now)
    overrides = sorted(set(request.overrides))
    upgrade = ReleaseUpgrade(to=NEW, overrides=overrides, wait_for_repair_seconds=request.wait_for_repair_seconds)
    spec = {**order.request, "release_upgrade": asdict(upgrade)}
    order = replace(order, request=spec, request_key=idempotency.name, request_digest=idempotency.digest)
    return lifecycle.create(tx, order), True


def _spare_storages(served: storage_server.Served, request: ReleaseUpgradeRequest) -> None:
    """Raise Conflict if the reboot of an upgrade, or the rollback that it promises, would harm other guests."""
    if why := served.why_it_must_run:
        raise Conflict(f"An upgrade reboots the guest. {why} Shut down those guests first.")
    if served.storages and request.rollback != "never":
        raise Conflict(
            f"The guest serves {named_storages(served.storages)}, so a failed upgrade cannot be rolled back "
            "automatically. To accept that, start the upgrade with '--rollback never'."
        )


def _require_wait(request: ReleaseUpgradeRequest) -> None:
    """Raise ValidationFailed unless an upgrade can wait for a repair."""
    if request.rollback == "never" or NO_SNAPSHOT in request.overrides:
        raise ValidationFailed(
            f"wait_for_repair_seconds: a wait ends with a rollback; leave out the rollback 'never' and the override "
            f"'{NO_SNAPSHOT}'.",
            field="wait_for_repair_seconds",
        )


def _require_possible(tx: Tx, agent: Agent, target: order_target.Target, now: datetime) -> None:
    """Raise Conflict for what is known to refuse an upgrade. Blockers are left to the node, which checks afresh."""
    scope = agent.cluster_pk or agent.id
    is_own = any(guest.vmid == target.vmid for guest in own_machine.guests(tx, agent.team_id, [scope]))
    if reason := obstacle(agent, target.name, _last_seen(tx, scope, target.name), is_own=is_own):
        raise Conflict(reason)
    policies.require_allowed(tx, agent, OPERATION, target.vmid, now, mode="apply")
    tx.lock(f"release upgrade {scope} {target.name}")
    refuse_if_upgrade_waits(tx, agent.team_id, agent.id, target.name)
    for other in order_store.open_of_kind(tx, agent.team_id, "patch"):
        if (other.agent_id, other.target) == (agent.id, target.name) and is_release_upgrade(other):
            raise Conflict(f"The upgrade {other.id} of this guest is {other.status}.", order_id=other.id)


def _last_seen(tx: Tx, scope: str, target: str) -> ReadinessReport:
    """Return the release that a guest was last seen with; none for the new one, where the node does nothing."""
    status = patch_status_store.find(tx, scope, target)
    system = (status and status.body.get("system")) or {"id": "", "version": ""}
    release = next_release.release_of(system["id"], system["version"])
    last = fleet_readiness.of(status)
    known = last.readiness if last else ReadinessReport(state="unknown", distribution=system["id"], release=release)
    return ReadinessReport(state="unknown") if (known.distribution, known.release) == (DISTRIBUTION, NEW) else known
