"""Plan a downgrade: its updates, the security updates that it removes, and the reason for a refusal."""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from datetime import datetime

from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.agents import capability
from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.db.database import Tx
from nanny_ops.control.dependencies import storage_server
from nanny_ops.control.downgrades import choices, names, steps, symptoms
from nanny_ops.control.downgrades import images as downgrade_images
from nanny_ops.control.downgrades import kernel as downgrade_kernel
from nanny_ops.control.downgrades.machine import Machine
from nanny_ops.control.downgrades.progress import DowngradeSpec, Progress
from nanny_ops.control.downgrades.search import planning
from nanny_ops.control.failure_details import downgrade_offer, target_details
from nanny_ops.control.failures import failure_history, recent_updates
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.patch_records import downgrade as patch_downgrade
from nanny_ops.control.patch_records import options
from nanny_ops.control.settings import Settings
from nanny_ops.errors import Conflict, NoScriptForTarget, NotFound, ValidationFailed
from nanny_ops.protocol.action import Action, Advice
from nanny_ops.protocol.downgrade import SAVED_FOR
from nanny_ops.protocol.downgrade_run import DowngradePlan, DowngradeRequest
from nanny_ops.protocol.image_name import is_image
from nanny_ops.protocol.patch_order import PatchOptions
from nanny_ops.protocol.probe import STATELESS
from nanny_ops.protocol.pve.volume import named_storages
from nanny_ops.protocol.text.clock import EPOCH

_RESTARTS = "Services that use these packages are restarted, except protected services such as Docker's engine."


@dataclass(frozen=True)
class Prepared:
    """A downgrade that is planned, and not yet stored."""

    spec: DowngradeSpec
    progress: Progress
    #: Set for the kernel of a node.
    kernel: downgrade_kernel.KernelPlan | None = None


def show(tx: Tx, person: Person, request: DowngradeRequest, settings: Settings, now: datetime) -> DowngradePlan:
    """Return what a request would do; a viewer may ask. Raises NotFound, Conflict, ValidationFailed."""
    if (agent := agent_store.get(tx, request.agent_id, person.teams)) is None:
        raise NotFound(f"There is no agent '{request.agent_id}'.")
    machine = Machine.read(tx, agent, request.vmid)
    updates = choices.of(tx, machine, now, allow_vendor=request.allow_vendor)
    listed = DowngradePlan(name=machine.name, updates=updates, symptoms=list(symptoms.known(tx, machine).values()))
    if not (request.packages or request.search):
        offer = _offer(tx, machine)
        advice = f"{offer.state} {offer.text}".strip()
        steps = [Advice.of(one) for one in (*_next_steps(tx, machine, listed), *downgrade_kernel.offer(machine))]
        actions = [action for step in steps for action in step.actions]
        return replace(listed, notes=list(map(str, steps)), actions=actions, way_back=offer.command, advice=advice)
    try:
        found = prepare(tx, machine, request, settings, now)
    except (Conflict, NoScriptForTarget) as error:
        may_override = bool(error.details.get("may_override"))
        return replace(listed, refusal=error.message, may_override=may_override, actions=list(error.actions))
    if found.kernel is not None:
        return downgrade_kernel.show(machine, found.kernel)
    planned = replace(listed, chosen=found.progress.waiting, warnings=found.spec.warnings)
    if (search := found.progress.search) is None:
        served = storage_server.served_by(tx, machine.place.scope, machine.target.vmid).storages
        return replace(planned, notes=_effects(machine, found, served))
    restarts = planning.restarts(tx, [one for one in updates if one.source in planned.chosen])
    notes = planning.notes(tx, machine, found.spec, search, restarts)
    return replace(planned, notes=notes, steps=planning.max_tests(search), restarts=restarts, left_out=search.left_out)


def prepare(tx: Tx, machine: Machine, request: DowngradeRequest, settings: Settings, now: datetime) -> Prepared:
    """Plan a downgrade. Raises Conflict, ValidationFailed, NoScriptForTarget."""
    _validate(request)
    _require_free(tx, machine)
    if downgrade_kernel.is_requested(tx, machine, request):
        return _prepare_kernel(tx, machine, request, now)
    updates = choices.of(tx, machine, now, allow_vendor=request.allow_vendor)
    warnings = []
    if request.packages:
        named = names.resolve(tx, machine, request, now)
        warnings += named.warnings
        sources = {one.source for one in named.updates}
        updates = [one for one in updates if one.source in sources]
    if request.search:
        progress = planning.start(tx, machine, request, updates, now)
        updates = [one for one in updates if one.source in progress.waiting]
    else:
        waiting = list(dict.fromkeys(one.source for one in updates))
        keys, known = symptoms.keys(tx, machine, request), symptoms.known(tx, machine)
        progress = Progress(
            waiting=waiting, symptoms=keys, descriptions={key: known[key] for key in keys if key in known}
        )
    progress.cves = {one.source: one.cves for one in updates if one.cves}
    if progress.search is not None:
        warnings += planning.warnings(machine, progress.search, updates)
    else:
        warnings = [*(text for one in updates if (text := one.reopens())), *warnings]
        warnings += downgrade_images.warnings(machine, updates)
    progress.changed_at = max((one.at for one in recent_updates.record_of(machine.status).downgraded), default=EPOCH)
    terms = options.with_defaults(steps.options_for(tx, machine, request, updates), settings)
    spec = DowngradeSpec(**vars(request), name=machine.name, place=machine.place, options=terms)
    drafts = steps.Drafts(tx, machine, spec, "", now)
    if updates:
        first = drafts.step(updates, [], progress.search) if progress.search else drafts.downgrade(updates)
        warnings += first.spec.warnings
    if progress.symptoms:
        drafts.check(progress.symptoms)  # refuses an invalid probe before anything is changed
    return Prepared(replace(spec, warnings=warnings), progress)


def _prepare_kernel(tx: Tx, machine: Machine, request: DowngradeRequest, now: datetime) -> Prepared:
    found = downgrade_kernel.prepare(tx, machine, request, now)
    spec = DowngradeSpec(**vars(request), name=machine.name, place=machine.place, options=PatchOptions())
    return Prepared(replace(spec, kernel=found.kernel, warnings=found.warnings), Progress(), found)


def _validate(request: DowngradeRequest) -> None:
    if not (request.packages or request.search):
        message = "packages: name a package, or set search; POST /api/downgrades/plan lists the recent updates."
        raise ValidationFailed(message, field="packages")
    for entry in request.packages:
        if not entry.isprintable() or " " in entry or entry.strip("=") != entry:
            raise ValidationFailed(f"packages: {entry!r} is neither NAME nor NAME=VERSION.", field="packages")
    if request.ask and not request.search:
        raise ValidationFailed("ask: only a search asks for test results; set search too.", field="ask")
    if request.run_timeout and not request.ask:
        raise ValidationFailed("run_timeout: it limits the wait for an answer; set ask too.", field="run_timeout")
    if request.ask and request.probes:
        raise ValidationFailed("ask: a search has one test; set either ask or probes.", field="ask")
    if any(probe.kind not in STATELESS for probe in request.probes):
        raise ValidationFailed(
            "probes: use the kinds unit, tcp, http, load and check, which change nothing.", field="probes"
        )


def _require_free(tx: Tx, machine: Machine) -> None:
    capability.require_current(machine.agent, "downgrade packages")
    for other in order_store.open_of_kind(tx, machine.agent.team_id, patch_downgrade.PARENT_KIND):
        if other.request_as(DowngradeSpec).place == machine.place:
            advice = Advice.of("Wait for its result, or run ", Action.CANCEL_TASK(other.id), ".")
            raise Conflict(
                Advice.of(f"Another downgrade of {machine.name} is still running. ", advice), order_id=other.id
            )


def _effects(machine: Machine, found: Prepared, served: list[str]) -> list[str]:
    spec, waiting = found.spec, found.progress.waiting
    if not waiting:
        return ["None of the named updates is still installed, so there is nothing to downgrade."]
    if spec.options.protect == "none":
        rollback = "A host has no snapshot, so it cannot be rolled back if the downgrade breaks a service."
    elif served:
        rollback = (
            f"The guest serves {named_storages(served)}, so it is not rolled back if the downgrade breaks a service."
        )
    elif downgrade_images.outside_data(machine, waiting):
        rollback = "The project has data outside the snapshot, so the guest is not rolled back if the downgrade fails."
    elif spec.options.rollback == "never":
        rollback = "The patch had --rollback never, so the guest is not rolled back if the downgrade breaks a service."
    else:
        rollback = "If possible, a snapshot is taken first. The guest is rolled back if the downgrade breaks a service."
    kept = "The guest keeps running, and keeps all other updates."
    if not all(map(is_image, waiting)):
        kept += f" {_RESTARTS}"
    if any(map(is_image, waiting)):
        kept += f" {downgrade_images.RECREATED}"
    if machine.target.vmid is not None:
        rollback += " The guest's state or a copy of its data folders is kept, and the data is compared afterwards."
    return [kept, rollback, "The removed version is held until a newer version is available."]


def _offer(tx: Tx, machine: Machine) -> downgrade_offer.Offer:
    """Return the offer in the target's failure details, with its words on options and on the limits of a search."""
    if not failure_history.at(tx, machine.place).is_open:
        return downgrade_offer.Offer()
    return target_details.at(tx, machine.agent.team_id, machine.place).offer


def _next_steps(tx: Tx, machine: Machine, listed: DowngradePlan) -> Sequence[str | Advice]:
    notes = []
    for update in machine.downgraded:
        again = downgrade_offer.reinstall_action(machine.named, [update], is_excluded=machine.is_excluded)
        notes.append(Advice.of(f"{update.source} is downgraded. To install the update again, run ", again, "."))
    if refusal := patch_downgrade.obstacle(tx, machine.agent, str(machine.target.vmid or "host")):
        return [*notes, refusal]
    if not listed.updates:
        rule = (
            f"A patch with safeguards saves the Debian packages and images that it replaces for {SAVED_FOR.days} days."
        )
        rollback = "" if machine.target.vmid is None else ", roll back to a snapshot, or restore a backup"
        instead = f"For other updates, install an older version by hand{rollback}."
        return [*notes, f"{machine.name} has no update that can be downgraded. {rule} {instead}"]
    if listed.symptoms:
        return notes
    advice = "If a service fails, downgrade an update that this service uses, or start a search with your own test."
    return [*notes, f"nanny-ops knows of no failure. {advice}"]
