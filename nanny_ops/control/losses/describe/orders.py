"""What an order destroys or risks, and what stays undone when one is cancelled."""

from dataclasses import replace

from nanny_ops.control.agents.store.agent_store import Agent
from nanny_ops.control.dependencies import storage_server
from nanny_ops.control.failure_details import target_details
from nanny_ops.control.failures import searches
from nanny_ops.control.failures.failure_history import name_of
from nanny_ops.control.fleet import selection
from nanny_ops.control.fleet.store import selection_store
from nanny_ops.control.fleet.store.selection_store import GuestSummary
from nanny_ops.control.fleet.target_id import TargetId
from nanny_ops.control.losses.describe.context import Context, Found, named
from nanny_ops.control.orders import order_kind, order_service
from nanny_ops.control.orders import target as order_target
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.patch_records.downgrade import PARENT_KIND
from nanny_ops.control.rollouts import view as rollout_view
from nanny_ops.control.rollouts.store import rollout_store
from nanny_ops.control.snapshots import need, prune
from nanny_ops.protocol.logic import node_reboot
from nanny_ops.protocol.logic.remedy import lacks_protection
from nanny_ops.protocol.loss import NEEDED_SNAPSHOT, Loss
from nanny_ops.protocol.maintenance import MaintenanceRequest
from nanny_ops.protocol.operation import OPEN, AnyKind, Status
from nanny_ops.protocol.prune import PruneRequest
from nanny_ops.protocol.reboot import RebootRequest
from nanny_ops.protocol.rollout import MAX_TARGETS, RolloutRequest
from nanny_ops.protocol.text.plural import counted

#: The code of the loss by a reboot.
UPTIME = "uptime"
#: The kinds of order that lose something, by their plural, as a route has it.
KINDS: dict[str, AnyKind] = {"patches": "patch", "reboots": "reboot", "rollbacks": "rollback"}


def remove_snapshots(context: Context) -> Found:
    """Describe a removal of snapshots, by its dry run."""
    limits = prune.Retention(context.settings.snapshot_keep, context.settings.snapshot_max_age_hours)
    request = replace(context.body(PruneRequest), dry=True)
    pruning, _ = prune.place(context.tx, context.person, request, limits, context.now)
    orders = pruning.orders
    if names := [f"{order.guest}: {name}" for order in orders for name in order.snapshots]:
        guests = named([order.guest for order in orders], "guest")
        text = f"This deletes {counted(len(names), 'snapshot')} of {guests}."
        if pruning.keep and pruning.older_than_hours:
            age, count = counted(pruning.older_than_hours, "hour"), counted(pruning.keep, "newer one")
            text += f" A snapshot is removed if it is older than {age}, or at any age if its guest has {count}."
        yield Loss(code="snapshots", text=text, names=names, final=True)
    for order in orders:
        agent = order_service.get_agent(context.tx, context.person, order.agent_id)
        state = target_details.at(context.tx, agent.team_id, TargetId(agent.cluster_pk or agent.id, order.target))
        if state.needs_attention:
            text = f"{order.guest} {state.words}, and loses the rollback to {named(order.snapshots, 'snapshot')}."
            yield Loss(code=NEEDED_SNAPSHOT, text=text, names=[order.guest])
        needs = need.of_guest(context.tx, agent.cluster_pk or agent.id, int(order.vmid), context.now)
        for name in order.snapshots:
            if name in needs and (copy := needs[name].copy):
                text = f"{order.guest} loses {name}, which may be the only copy of {copy}."
                yield Loss(code=NEEDED_SNAPSHOT, text=text, names=[order.guest], final=True)


def place(context: Context, route: str) -> Found:
    """Describe a single order: a patch without a way back, a reboot or a rollback."""
    body = context.request.body
    kind = KINDS.get(route) or next((one for one in KINDS.values() if one == body.get("kind")), None)
    if kind is None:
        return
    request = context.body(order_kind.find(kind).request)
    agent = order_service.get_agent(context.tx, context.person, request.agent_id)
    order = order_service.draft_step(context.tx, context.person, kind, agent, request, context.now)
    name = name_of(context.tx, order)
    if kind == "patch":
        if lacks_protection(request.mode, request.protect):
            yield _unprotected([name])
    elif kind == "rollback":
        yield _rolled_back(name, f"the snapshot {request.snapshot}")
    else:
        place = f" ({order.vmid} on {agent.hostname})" if order.vmid else ""
        text = f"{name}{place} goes down for a reboot, which ends its programs and connections."
        if served := storage_server.served_by(context.tx, agent.cluster_pk or agent.id, order.vmid).why_it_must_run:
            text += f" {served}"
        on_node = [] if order.vmid else _guests_on_node(context, agent.team_id, agent.id)
        running = [guest for guest in on_node if guest.status == "running"]
        guests = sorted(guest.name for guest in running)
        if guests:
            text += f" That also stops {named(guests, 'running guest')}."
            if warning := _stay_off_warning(context, running):
                text += f" {warning}"
        yield Loss(code=UPTIME, text=text, names=[name, *guests], final=True)


def rebooted_node(context: Context) -> tuple[Agent, bool] | None:
    """Return the agent of the cluster's node that a reboot is for, and whether it is forced; None for other targets."""
    request = context.body(RebootRequest)
    agent = order_service.get_agent(context.tx, context.person, request.agent_id)
    target = order_target.find(context.tx, agent, request.vmid, request.lxc_id)
    return (agent, request.force) if target.vmid is None and agent.cluster_pk else None


def start_rollout(context: Context) -> Found:
    """Describe a rollout that patches without a way back."""
    request = context.body(RolloutRequest)
    policy, team_id = request.policy, context.person.team_for("operator", "patch", request.team_id)
    if lacks_protection(policy.mode, policy.protect):
        patching = selection.Patching(policy, context.now)
        chosen = selection.choose(
            context.tx, team_id, request.select, request.exclude, start_stopped=policy.start_stopped, patching=patching
        )
        if names := sorted(target.name for target in chosen.targets):
            yield _unprotected(names)


def start_maintenance(context: Context) -> Found:
    """Describe a maintenance that patches nodes."""
    request = context.body(MaintenanceRequest)
    context.person.teams_for("operator", "patch")
    if request.policy.mode == "apply":
        yield _unprotected(list(request.nodes))


def roll_back_upgrade(context: Context, key: str) -> Found:
    """Describe the rollback of an upgrade that waits for a repair."""
    yield _rolled_back(name_of(context.tx, _order(context, key)), "the snapshot before its upgrade")


def release_target(context: Context, key: str) -> Found:
    """Describe the release of a target on which an ended order may still be at work."""
    order = _order(context, key)
    if order.status not in OPEN and order.held_until is not None:
        name = name_of(context.tx, order)
        text = f"{name} is unlocked for other tasks, although the script of this task may still be running there."
        yield Loss(code="lock", text=text, names=[name], final=True)


def cancel(context: Context, key: str) -> Found:
    """Describe the cancelling of an order; one that has not started can simply be placed again."""
    order = _order(context, key)
    if order.status not in OPEN:
        return
    subject = f"of {name_of(context.tx, order)}" if order.agent_id else order.request.get("playbook", order.id)
    has_started = order.status == Status.RUNNING
    if order.kind == PARENT_KIND:
        yield _cancelled_downgrade(order, is_search=searches.is_search(context.tx, order.id))
        return
    end = "is stopped, and what it has changed so far stays" if has_started else "will not run"
    text = f"The {order_kind.find(order.kind).noun} {subject} {end}."
    yield Loss(code="work", text=text, names=[order.id], final=has_started, asks=has_started)


def cut_rollout(context: Context, key: str, action: str) -> Found:
    """Describe the end of a rollout, or of its present ring."""
    rollout = rollout_view.get(context.tx, context.person, _order(context, key).id)
    if action not in rollout.actions:
        return
    left, _ = rollout_store.target_page(context.tx, rollout.id, MAX_TARGETS, 0, "pending", None)
    text = f"The rollout {rollout.name or rollout.id} ends"
    if action == "skip-ring":
        left = [target for target in left if target.ring == rollout.ring]
        text = f"The current ring of the rollout {rollout.name or rollout.id} ends without its bake time"
    installs = rollout.request.policy.mode == "apply"
    if names := sorted(target.name for target in left):
        text += f", and leaves {named(names, 'target')} {'unpatched' if installs else 'unchecked'}"
    yield Loss(code="work", text=f"{text}.", names=names, final=installs)


def abort_maintenance(context: Context, key: str) -> Found:
    """Describe the end of a node maintenance."""
    order = _order(context, key, "maintenance")
    if order.status not in OPEN:
        return
    shown = order_kind.find(order.kind).to_response(order)
    names = [node.name for node in shown.nodes]
    if shown.request.policy.mode != "apply":
        yield Loss(code="work", text=f"The plan for {named(names, 'node')} is not finished.", names=names, asks=False)
        return
    end = "after its running step, and all guests are migrated back"
    if context.has_flag("force"):
        end = "at once: guests stay where they are, and Ceph and HA stay as they are set"
    yield Loss(code="work", text=f"The maintenance of {named(names, 'node')} ends {end}.", names=names, final=True)


def guests_of(context: Context, team_id: str, agent_id: str) -> list[str]:
    """Return the names of the guests on an agent's node."""
    return sorted(guest.name for guest in _guests_on_node(context, team_id, agent_id))


def _guests_on_node(context: Context, team_id: str, agent_id: str) -> list[GuestSummary]:
    guests = []
    for one in selection.all_candidates(context.tx, team_id):
        if (
            one.guest is None
            or one.agent is None
            or one.agent.id != agent_id
            or one.guest.gone_at
            or one.guest.template
        ):
            continue
        guests.append(one.guest)
    return guests


def _stay_off_warning(context: Context, running: list[GuestSummary]) -> str:
    guests = selection_store.get_guests(context.tx, [(guest.scope, guest.vmid) for guest in running]).values()
    return node_reboot.stay_off_warning({**guest.body, "name": guest.name, "vmid": guest.vmid} for guest in guests)


def _order(context: Context, key: str, kind: AnyKind | None = None) -> StoredOrder:
    order = order_service.get(context.tx, context.person, key, kind)
    order_kind.find(order.kind).authorize(context.person, order.team_id)
    return order


def _cancelled_downgrade(order: StoredOrder, *, is_search: bool) -> Loss:
    has_started = order.status == Status.RUNNING
    if not has_started:
        end = "will not run"
    elif is_search:
        end = "ends without a result, and all updates that it downgraded are installed again"
    else:
        end = "ends after its running step, and an update that is already downgraded stays downgraded"
    text = f"The {'search' if is_search else 'downgrade'} on {order.spec.name} {end}."
    return Loss(code="work", text=text, names=[order.id], final=has_started and not is_search, asks=has_started)


def _unprotected(names: list[str]) -> Loss:
    text = f"Updates are installed on {named(names, 'target')} without a snapshot or backup."
    return Loss(code="way_back", text=text, names=names, final=True)


def _rolled_back(name: str, snapshot: str) -> Loss:
    text = (
        f"All data that {name} has written since {snapshot} is discarded; its files can be recovered from a kept state."
    )
    return Loss(code="data", text=text, names=[name], final=True)
