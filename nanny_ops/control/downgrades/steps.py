"""The drafts of the orders that a downgrade places. Each is an ordinary patch order, and passes the gate."""

from collections.abc import Collection, Sequence
from dataclasses import dataclass, replace
from datetime import datetime, timedelta

from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.agents import capability, policies
from nanny_ops.control.db.database import Tx
from nanny_ops.control.downgrades import symptoms
from nanny_ops.control.downgrades.machine import Machine
from nanny_ops.control.downgrades.progress import DowngradeSpec, SearchProgress
from nanny_ops.control.failures import failure_history
from nanny_ops.control.orders import order_service
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.patch_records import image
from nanny_ops.control.patch_records.spec import PatchSpec
from nanny_ops.control.patching import script_support
from nanny_ops.control.scripts import scripts
from nanny_ops.errors import Conflict
from nanny_ops.patch_scripts.distribution import SERVED, WITH_DOWNGRADES
from nanny_ops.protocol.agents.policy import how_to_allow
from nanny_ops.protocol.agents.restart import DATABASE
from nanny_ops.protocol.downgrade import Downgrade, RecentUpdate
from nanny_ops.protocol.downgrade_run import DowngradeRequest
from nanny_ops.protocol.image_name import is_image
from nanny_ops.protocol.patch import Mode, PatchRequest
from nanny_ops.protocol.patch_order import ANY_STORAGE, PatchOptions
from nanny_ops.protocol.probe import Probe
from nanny_ops.protocol.text.clock import stamp

#: How long a step waits for its agent: the admin has agreed to restarts now, and not to some tomorrow.
LIFETIME = timedelta(hours=1)


def options_for(tx: Tx, machine: Machine, request: DowngradeRequest, updates: Sequence[RecentUpdate]) -> PatchOptions:
    """Return the options for a request, by the patch that has installed the newest update."""
    newest = max(updates, key=lambda one: one.installed_at, default=None)
    patch = order_store.get(tx, newest.patch_id, "patch", [machine.agent.team_id]) if newest else None
    found = options_of(patch, is_guest=machine.target.vmid is not None)
    if request.allow_vendor and found.protect not in ("none", "require-snapshot"):
        return replace(found, backup_storage=found.backup_storage or ANY_STORAGE, backup_max_age_hours=0)
    return found


def options_of(patch: StoredOrder | None, *, is_guest: bool) -> PatchOptions:
    """Return the careful options, with the admin's own choices in a patch.

    Its hooks are left out: one that expects a working service would keep the repair from a broken guest.
    """
    own = patch.request_as(PatchOptions) if patch else PatchOptions(backup_storage=ANY_STORAGE)
    found = PatchOptions(
        rollback=own.rollback,
        undo_losses=True,
        probes=own.probes or [Probe(kind="services")],
        restart_services=True,
        restart_except=own.restart_except,
    )
    protect = "prefer-snapshot" if own.protect == "none" else own.protect
    return replace(found, protect=protect, backup_storage=own.backup_storage) if is_guest else found


def require_search_steps(tx: Tx, machine: Machine) -> None:
    """Raise Conflict if a node pins a version of the script that cannot run the steps of a search."""
    if (manager := machine.manager(tx)) not in WITH_DOWNGRADES:  # only its images can be searched
        return
    script = scripts.among(
        tx, scripts.for_families(tx, SERVED[manager][:1]), policies.pinned_scripts(tx, machine.agent)
    )
    if not script_support.declares(script, script_support.DOWNGRADE_STEP):
        newer = scripts.replacement_of(script)
        raise Conflict(
            f"The policy of {machine.agent.hostname} pins a version of the script {script.name} that cannot run a "
            f"search. {how_to_allow(newer) if newer else ''}".strip()
        )


@dataclass(frozen=True)
class Drafts:
    """Makes the drafts for one target. Each method raises as ``order_service.draft`` does."""

    tx: Tx
    machine: Machine
    spec: DowngradeSpec
    author: str
    now: datetime

    def step(
        self, downgrade: Sequence[RecentUpdate], restore: Sequence[RecentUpdate], search: SearchProgress
    ) -> StoredOrder:
        """Return one step of a search, which downgrades some updates and installs downgraded updates again.

        The node takes one snapshot or backup for an admin's whole search. No exclusion, pause or window stops a step
        towards the last state: a search must be able to end.
        """
        require_search_steps(self.tx, self.machine)
        is_unattended = bool(self.spec.repaired_by)
        options = replace(self.spec.options, rollback="never", probes=[], bake_seconds=0)
        request = self._request("apply", replace(options, repair=bool(search.unfinished)))
        if downgrade or is_unattended:  # a reinstallation that could not be undone would leave the guest broken
            self._require_downgrades(downgrade or restore)
        if is_unattended or not downgrade:  # on ZFS, a further snapshot would prevent the rollback of the patch
            request = replace(request, protect="none")
        if search.ending is not None or not (restore if is_unattended else downgrade):
            request = replace(request, ignore_exclusion=True)
        order = self._draft(request)
        wanted = Downgrade(
            packages=list(dict.fromkeys(one.source for one in downgrade)),
            restore=list(dict.fromkeys(one.source for one in restore)),
            patch_ids=sorted({one.patch_id for one in (*downgrade, *restore)}),
            allow_vendor=self.spec.allow_vendor,
            is_search_step=True,
            is_unattended=is_unattended,
            reboots=search.reboots,
        )
        # A running database may have data only in its memory, and the script sees whether it needs a restart.
        further = [name for name in (*search.failing, *search.restarts) if not DATABASE.search(name)]
        services = list(dict.fromkeys([*self._broken, *further]))
        order = order.with_request(replace(order.request_as(PatchSpec), downgrade=wanted, restart_also=services))
        if search.ending is not None:
            order = order.with_request(replace(order.spec, is_urgent=True))
        return order_service.vetted(self.tx, order, self.now)

    def downgrade(self, updates: Sequence[RecentUpdate]) -> StoredOrder:
        """Return the patch that takes updates back."""
        self._require_downgrades(updates)
        order = self._draft(self._request("apply", self.spec.options))
        wanted = Downgrade(
            packages=list(dict.fromkeys(one.source for one in updates)),
            patch_ids=sorted({one.patch_id for one in updates}),
            allow_vendor=self.spec.allow_vendor,
        )
        spec = replace(order.request_as(PatchSpec), downgrade=wanted, restart_also=self._broken)
        return order_service.vetted(self.tx, order.with_request(spec), self.now)

    def check(self, wanted: Collection[str]) -> StoredOrder:
        """Return the dry run that looks for some symptoms."""
        order = self._draft(self._request("dry-run", PatchOptions(probes=self.spec.probes)))
        return order.with_request(symptoms.as_check(self.tx, self.machine, order.request_as(PatchSpec), wanted))

    def health_check(self, patch_id: str) -> StoredOrder:
        """Return the dry run that repeats the health check of a patch."""
        own = self.spec.options
        options = PatchOptions(probes=own.probes, undo_losses=True, start_stopped=own.start_stopped)
        order = self._draft(replace(self._request("dry-run", options), ignore_exclusion=True))
        spec = replace(order.request_as(PatchSpec), verifies=patch_id, dry_run_probes=True, regression_check=None)
        return order.with_request(spec)

    def _require_downgrades(self, updates: Sequence[RecentUpdate]) -> None:
        agent = self.machine.agent
        capability.require_current(agent, "downgrade packages")
        policies.require_downgrades(self.tx, agent, self.machine.target.vmid, self.now)
        if any(is_image(one.source) for one in updates) and (refusal := image.obstacle(self.tx, agent)):
            raise Conflict(refusal)

    @property
    def _broken(self) -> list[str]:
        return failure_history.of(self.machine.status).units if symptoms.needs_repair(self.machine) else []

    def _request(self, mode: Mode, options: PatchOptions) -> PatchRequest:
        return PatchRequest(
            agent_id=self.machine.agent.id,
            vmid=self.spec.vmid,
            mode=mode,
            expires_at=stamp(self.now + LIFETIME),
            ignore_exclusion=self.spec.ignore_exclusion,
            emergency=self.spec.emergency,
            **vars(options),
        )

    def _draft(self, request: PatchRequest) -> StoredOrder:
        agent = self.machine.agent
        person = Person(self.author, "", "", is_admin=False, roles={agent.team_id: "operator"})
        return order_service.draft_step(self.tx, person, "patch", agent, request, self.now)
