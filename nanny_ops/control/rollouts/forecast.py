"""What a rollout is expected to do to each target."""

from collections import defaultdict
from collections.abc import Sequence
from dataclasses import replace
from datetime import datetime, timedelta
from functools import cached_property
from typing import Literal

from nanny_ops.control.applications.status import Guest
from nanny_ops.control.db.database import Tx
from nanny_ops.control.failures import condition, held_versions
from nanny_ops.control.failures.failure_history import FailureHistory
from nanny_ops.control.fleet import left_alone, own_machine
from nanny_ops.control.fleet.selection import Candidate
from nanny_ops.control.fleet.store import patch_status_store, proxmox_store
from nanny_ops.control.fleet.target_id import TargetId
from nanny_ops.control.forecasts import estimate
from nanny_ops.control.forecasts.forecast import Forecast, Outlook, Work
from nanny_ops.control.gate import patch_gate
from nanny_ops.control.gate.availability import Availability
from nanny_ops.control.gate.patch_gate import PatchGate
from nanny_ops.control.holds import skips, withholding
from nanny_ops.control.orders import capacity as order_capacity
from nanny_ops.control.patch_records import image, updater
from nanny_ops.control.rollouts import databases, image_limit, updater_limit
from nanny_ops.control.rollouts.store import rollout_plan_store
from nanny_ops.control.rollouts.store.rollout_store import Target
from nanny_ops.control.snapshots import backup_storage
from nanny_ops.control.snapshots.interface import describe_served_storages
from nanny_ops.control.update_status import cve
from nanny_ops.control.update_status.package_pattern import bare_name, first_match, matches_of
from nanny_ops.control.update_status.store import offered_store
from nanny_ops.protocol.application import ImagePlan
from nanny_ops.protocol.package_name import namesakes
from nanny_ops.protocol.patch_order import PatchOptions
from nanny_ops.protocol.patch_report import AUTOMATIC_UPDATES, LEFT_FOR_NODE, NEXT_BOOT, NOT_CHECKED, NOT_SAVED
from nanny_ops.protocol.rollout import (
    IMAGES,
    RESTART_SERVICES,
    UPDATERS,
    VERSIONS,
    PlannedApplication,
    PlannedImage,
    PlannedPackage,
    PlannedTarget,
    RolloutTerms,
)
from nanny_ops.protocol.text.clock import stamp_optional

#: Packages that usually require a reboot; a container has no kernel of its own.
KERNELS = ("linux-image-*", "proxmox-kernel-*", "pve-kernel-*", "kernel", "kernel-core", "kernel-default", "linux")
CORE = ("libc6", "glibc", "musl", "systemd", "dbus")
Entry = tuple[Target, PlannedTarget]
#: Names of packages that are still worth a filter in the query.
FEW_PACKAGES = 20
#: Characters of an earlier failure that a plan repeats.
MAX_TROUBLE = 300
#: Such a target is still no canary: it tests no held package, and a newer version may be out by its turn.
CAUSE_HELD = "The update that caused the last failure is held."


class Planner:
    """Plans the targets of one rollout; it reads a cluster at a time, so ask for targets in the order of scopes."""

    def __init__(self, tx: Tx, team_id: str, terms: RolloutTerms, now: datetime) -> None:
        """Read the team-wide data."""
        self._tx, self._team_id, self._terms, self._now = tx, team_id, terms, now
        self.fleet = Availability(tx, team_id, patch_gate.service_tags(tx, team_id, terms), now)
        self._gate = PatchGate.for_rollout(self.fleet, terms)
        self._estimates = estimate.load(tx, team_id, terms.policy.mode, now)
        self._skips = skips.Team(tx, team_id, terms.policy.include_held)
        self._suspects = self._skips.suspects
        self._first_seen: dict[str, dict[str, datetime]] = {}
        self._wanted: dict[str, bool] = {}
        self._excluding: dict[str, set[str]] = {}
        self._scope = ""
        self._pending: dict[str, list[PlannedPackage]] = {}
        self._seen: dict[str, datetime] | None = None
        self._update_status: dict[TargetId, patch_status_store.PatchStatus] = {}

    def expect(self, machines: Sequence[Candidate], starts: Sequence[datetime]) -> None:
        """Read what is known of the targets that will be planned; call it before :meth:`plan`."""
        self._update_status = patch_status_store.get_many(
            self._tx, [self._team_id], [machine.place for machine in machines]
        )
        kinds = [] if self._terms.reboot == "never" else ["reboot"]
        work = Work(self._terms.policy, starts, kinds, holds_back=self._terms.continues)
        self._forecast = Forecast(self._tx, self._team_id, work, machines, self._now)
        self._has_rings = self._terms.versions == "tested" and bool(self._terms.rings) and len(machines) > 1
        self._start = starts[0] if starts else self._now
        changes = self._terms.policy.mode == "apply"
        self._databases = databases.among(self._tx, machines, self._update_status)
        self._own = own_machine.warnings(self._tx, self._team_id, machines) if changes else {}

    def plan(self, machine: Candidate, ring: int, position: int) -> Entry:
        """Return the row and the plan of a target."""
        place, policy = machine.place, self._terms.policy
        self._enter(place.scope)
        known = self._update_status.get(place) or patch_status_store.PatchStatus(*place, self._team_id)
        looked_at = known.looked_at or self._last_listed(place.key)
        is_known = looked_at is not None and not known.is_set_back and not self._lacks_offer(machine)
        packages, held = self._without_suspects(place, self._packages(machine)) if is_known else (None, [])
        reboot = self._reboot(machine, packages, required=known.body.get("reboot_required"))
        has_history = place in self._estimates.patches
        patching = max(self._estimates.patch(place), policy.bake_seconds + estimate.MIN_SECONDS)
        patching = patching if has_history else self._estimates.patch(place) + policy.bake_seconds
        rebooting = 0 if self._terms.reboot == "never" else self._estimates.reboot(place)
        outlook = self._forecast.of(machine)
        warnings, cautions = list(outlook.warnings), list[str]()
        if policy.mode == "apply":
            warnings += self._gate.warnings(machine, self._start, reboots=reboot != "no")
            warnings.append(self._warning(machine, reboots=reboot != "no"))
            cautions += [*self._as_storage_server(machine), *self._return(machine)]
            cautions += _cautions(known, packages or [], policy)
        images = self._images(machine, known) if policy.update_images and policy.mode == "apply" else []
        planned = PlannedTarget(
            target=machine.target,
            name=machine.name,
            node=machine.node,
            services=self.fleet.services(machine),
            packages=packages,
            dry_run_at=stamp_optional(looked_at),
            reboot=reboot,
            protection=outlook.protection,
            hashed_gap=outlook.own_gap,
            needs_bind_snapshots=outlook.needs_bind_snapshots,
            protection_gap=self._gap(machine, outlook),
            warning=" ".join(filter(None, [*warnings, self._unlimited(machine), self._own.get(place)])),
            estimate_seconds=patching + (0 if reboot == "no" else rebooting),
            estimate_source="history" if has_history else "default",
            held_back=held,
            doubt=self._doubt(machine, known) if policy.mode == "apply" else "",
            needs_repair=condition.of(self._suspects.of(place)).may_be_broken,
            has_regression=self._suspects.of(place).regression is not None,
            has_failure=self._suspects.of(place).first_symptom is not None,
            is_left_out=policy.mode == "apply" and bool(self._gate.refusal(machine)),
            cautions=cautions,
            lacks=self._lacks(machine),
            images=images,
            applications=self._applications(machine, known, outlook),
            storages=self._storages(machine, outlook),
            serves_dns=policy.mode == "apply" and self.fleet.serves_dns(machine),
            served_storages=self.fleet.served_by(machine).storages if policy.mode == "apply" else [],
            uses=[server.name for server in map(self.fleet.find, self.fleet.dependencies.servers(place)) if server],
        )
        planned = self._with_interruption(planned, machine)
        if policy.mode == "apply" and not planned.doubt and self._suspects.holds_proven_cause(place):
            planned = replace(planned, doubt=CAUSE_HELD, is_cause_held=True)
        return Target(
            "", position, self._team_id, ring, *place, machine.name, machine.node, patching, rebooting
        ), planned

    def _with_interruption(self, planned: PlannedTarget, machine: Candidate) -> PlannedTarget:
        """Add whom the interruption of a target affects, and when it is allowed."""
        is_needed = bool(self.fleet.dependencies.clients(machine.place)) or machine.place in self._databases
        own = self.fleet.windows.of(machine.guest)
        if own is None or self._terms.policy.mode != "apply" or self._terms.policy.emergency:
            return replace(planned, is_needed_by_others=is_needed) if is_needed else planned
        is_closed = not own.is_open(self._start)
        cautions = [own.describe(self._start), *planned.cautions] if is_closed else planned.cautions
        return replace(
            planned, is_needed_by_others=is_needed, windows=own.names, awaits_window=is_closed, cautions=cautions
        )

    def _as_storage_server(self, machine: Candidate) -> list[str]:
        served, reboots = self.fleet.served_by(machine), self._terms.reboot != "never"
        return list(describe_served_storages(served, self._terms.policy, machine.agent, reboots=reboots))

    def _storages(self, machine: Candidate, outlook: Outlook) -> list[str]:
        policy = self._terms.policy
        if policy.protect == "none" or machine.guest is None or machine.agent is None:
            return []
        guest = proxmox_store.known_guest(self._tx, machine.guest.scope, machine.guest.vmid)
        if guest is None:
            return []
        names = order_capacity.disk_storages(guest.body)
        if outlook.protection == "backup":
            names.add(backup_storage.of_guest(self._tx, machine.agent, guest, policy.backup_storage))
        local = {name for name, storage in backup_storage.on_node(self._tx, guest).items() if not storage.shared}
        return sorted(f"{guest.node}/{name}" if name in local else name for name in names if name)

    def _without_suspects(
        self, place: TargetId, packages: list[PlannedPackage]
    ) -> tuple[list[PlannedPackage], list[PlannedPackage]]:
        """Return the packages that are installed, and those that are held back after a failure."""
        if self._terms.policy.mode != "apply" or not self._suspects.versions:
            return packages, []
        held = {name for name, _ in self._skips.of(place).pending}
        return [item for item in packages if item.name not in held], [item for item in packages if item.name in held]

    def _doubt(self, machine: Candidate, known: patch_status_store.PatchStatus) -> str:
        """Return why a target may fail for a reason that is known already."""
        own = self._suspects.of(machine.place)
        if refusal := self._gate.refusal(machine):
            if condition.is_given_up(own):
                return f"{refusal} The target is skipped."
            broken = "it" if condition.needs_repair_check(own) else "that member"
            return f"{refusal} The target is skipped unless a health check shows that {broken} is healthy."
        if doubt := self._gate.doubt(machine):
            return doubt
        if (own.versions.blamed or own.versions.undecided) and not self._suspects.holds_proven_cause(machine.place):
            return _last_failure(own)
        if own.released:
            released = held_versions.describe(own.released)
            return (
                f"The patch of {own.broken_at:%Y-%m-%d} failed, and the suspected update is no longer held: {released}."
            )
        if known.has_source_fault:
            return known.trouble
        if known.trouble:
            return f"{known.trouble[:MAX_TROUBLE].rstrip('. ')}."
        if known.unreadable and any(probe.kind == "services" for probe in self._terms.policy.probes):
            return f"Its health check does not work. {known.unreadable}"
        if next_boot := known.body.get(NEXT_BOOT):
            return f"The target will not be rebooted. {next_boot}"
        return "Its last patch failed." if own.has_failed else ""

    def _return(self, machine: Candidate) -> list[str]:
        """Return the caution for a guest that is left alone now, and no longer at the start."""
        if left_alone.exclusion_of(machine.guest, self._now) and not left_alone.exclusion_of(
            machine.guest, self._start
        ):
            return ["The exclusion ends before this run; 'nanny-ops guest exclude' extends it."]
        return []

    def _lacks(self, machine: Candidate) -> list[str]:
        """Return the features that the rollout would use, and that the target's agent or script does not have."""
        policy, agent = self._terms.policy, machine.agent
        if policy.mode != "apply" or agent is None:
            return []
        used = {RESTART_SERVICES: policy.restart_services, VERSIONS: self._has_rings or self._terms.min_age_hours}
        lacks = [name for name, is_used in used.items() if is_used and self._forecast.lacking(machine, name)]
        if policy.update_images and image.obstacle(self._tx, agent):
            lacks.append(IMAGES)
        if policy.run_updaters and updater.obstacle(self._tx, agent):
            lacks.append(UPDATERS)
        return lacks

    def _enter(self, scope: str) -> None:
        if scope != self._scope:
            self._scope, self._seen = scope, None
            only = self._terms.policy.only  # a name also matches with an architecture suffix
            self._pending = rollout_plan_store.pending(
                self._tx,
                self._team_id,
                scope,
                only if len(only) <= FEW_PACKAGES else (),
                replaces=self._terms.policy.replace_packages,
            )

    def _last_listed(self, target: str) -> datetime | None:
        if self._seen is None:
            self._seen = rollout_plan_store.last_listed(self._tx, self._team_id, self._scope)
        return self._seen.get(target)

    def _named(self, machine: Candidate) -> list[str]:
        """Return the patterns of the policy's exclusions and of the holds on a target."""
        holds = self._skips.of(machine.place, machine.guest or machine.agent).rows(self._now) if machine.agent else []
        return [*self._terms.policy.exclude, *(row.package for row in holds)]

    def _excluded(self, machine: Candidate) -> list[str]:
        names = self._named(machine)
        return [*names, *namesakes(names)]

    @cached_property
    def _origins(self) -> dict[str, set[str]]:
        """Return each exclusion of any target, with the patterns from which it follows."""
        found = defaultdict[str, set[str]](set)
        for name in (*self._terms.policy.exclude, *(row.package for row in self._skips.rows(self._now))):
            for pattern in (name, *namesakes([name])):
                found[pattern].add(name)
        return found

    def _patterns_for(self, package: str) -> set[str]:
        """Return the patterns that exclude a package on any target; most targets have the same packages."""
        if package not in self._excluding:
            self._excluding[package] = {
                name for one in matches_of(package, self._origins) for name in self._origins[one]
            }
        return self._excluding[package]

    def _images(self, machine: Candidate, known: patch_status_store.PatchStatus) -> list[PlannedImage]:
        if known.images is None or machine.agent is None or image.obstacle(self._tx, machine.agent):
            return []
        guest = Guest.of(self._tx, known)
        plan = ImagePlan(portainer_stacks=self._terms.policy.portainer_stacks)
        plan = image_limit.narrow(plan, self._terms, guest, self._start, None)
        plan = withholding.of_images(plan, self._suspects, machine.place)
        return list(image_limit.forecast(plan, guest, self._excluded(machine), self._terms.policy.accept_outside_data))

    def _applications(
        self, machine: Candidate, known: patch_status_store.PatchStatus, outlook: Outlook
    ) -> list[PlannedApplication]:
        policy = self._terms.policy
        if not (policy.run_updaters and policy.mode == "apply" and known.applications):
            return []
        if machine.agent is None or updater.obstacle(self._tx, machine.agent):
            return []
        plan = withholding.of_updaters(updater.plan_of(known, self._now), self._suspects, machine.place)
        plan = updater_limit.narrow(plan, self._terms, known, self._start, follows_canary=False)
        excluded, has_snapshot = self._excluded(machine), outlook.protection == "snapshot"
        return list(
            updater_limit.forecast(plan, known, excluded, policy.accept_outside_data, has_snapshot=has_snapshot)
        )

    def _lacks_offer(self, machine: Candidate) -> bool:
        """Return whether a target needs a fix for the CVEs that its last check was not offered yet."""
        cves = self._terms.policy.cves
        closing = set(cve.closing(self._tx, cves, machine.place) or ()) if cves else set()
        offered = (bare_name(package.name) for package in self._pending.get(machine.place.key, ()))
        return bool(closing) and closing.isdisjoint(offered)

    def _packages(self, machine: Candidate) -> list[PlannedPackage]:
        policy, excluded = self._terms.policy, set(self._named(machine))
        closing = cve.closing(self._tx, policy.cves, machine.place) or () if policy.cves else None
        # The unrated updates of a node are mostly those of Proxmox, which security_only installs too.
        found = [
            package
            for package in sorted(self._pending.get(machine.place.key, ()), key=lambda item: item.name)
            if self._is_wanted(package)
            and (closing is None or bare_name(package.name) in closing)
            and (package.security or not policy.security_only or (package.security is None and machine.guest is None))
            and self._patterns_for(package.name).isdisjoint(excluded)
        ]
        return self._old_enough(machine, found) if self._terms.min_age_hours and policy.mode == "apply" else found

    def _old_enough(self, machine: Candidate, packages: list[PlannedPackage]) -> list[PlannedPackage]:
        if self._forecast.lacking(machine, VERSIONS):
            return packages
        unread = {package.name for package in packages} - self._first_seen.keys()
        self._first_seen |= offered_store.first_seen(self._tx, self._team_id, unread)
        before = self._start - timedelta(hours=self._terms.min_age_hours)
        urgent = cve.security_fixes(self._tx, machine.place, exploited=True)
        return [
            package
            for package in packages
            if bare_name(package.name) in urgent
            or self._first_seen[package.name].get(package.version, self._now) <= before
        ]

    def _unlimited(self, machine: Candidate) -> str:
        """Return the warning for a target that cannot be limited to tested or old versions."""
        terms = self._terms
        limited = terms.policy.mode == "apply" and (terms.min_age_hours or self._has_rings)
        lacking = self._forecast.lacking(machine, VERSIONS) if limited else ""
        return lacking and f"{lacking} cannot choose versions, so the newest are installed."

    def _is_wanted(self, package: PlannedPackage) -> bool:
        if package.name not in self._wanted:
            only = self._terms.policy.only
            self._wanted[package.name] = not only or first_match(package.name, only) is not None
        return self._wanted[package.name]

    def _reboot(
        self, machine: Candidate, packages: list[PlannedPackage] | None, *, required: bool | None
    ) -> Literal["yes", "no", "unknown"]:
        is_stopped = self.fleet.down_reason(machine) == "stopped" and not self.fleet.interruption(machine)
        if self._terms.reboot == "never" or is_stopped or self.fleet.served_by(machine).why_it_must_run:
            return "no"
        patterns = CORE if machine.kind == "lxc" else CORE + KERNELS
        if (
            self._terms.reboot == "always"
            or required
            or any(first_match(item.name, patterns) for item in packages or ())
        ):
            return "yes"
        return "unknown" if packages is None else "no"

    def _gap(self, machine: Candidate, outlook: Outlook) -> str:
        policy = self._terms.policy
        if policy.mode == "dry-run" or policy.protect != "none":
            return outlook.gap
        return "The policy asks for no snapshot or backup." if machine.guest else "A host has no snapshot or backup."

    def _warning(self, machine: Candidate, *, reboots: bool) -> str:
        in_scope = (other for other in self.fleet.scope(self._scope).machines.values() if other.node == machine.node)
        if (
            reboots
            and machine.guest is None
            and not any(self.fleet.reboot_objections(machine))
            and any(other.guest and not self.fleet.down_reason(other) for other in in_scope)
        ):
            return "A reboot stops its guests; 'nanny-ops node patch' migrates them first."
        return ""


def _cautions(
    known: patch_status_store.PatchStatus, packages: Sequence[PlannedPackage], policy: PatchOptions
) -> list[str]:
    """Return the warnings of a target's last check, without those about updates that it does not get."""
    names = {bare_name(item.name) for item in packages}
    return [
        caution.text
        for caution in known.cautions
        if caution.code != NOT_SAVED or policy.saves_packages
        if caution.code in (LEFT_FOR_NODE, AUTOMATIC_UPDATES, NOT_CHECKED)
        or (bare_name(caution.package) in names if caution.package else names)
    ]


def _last_failure(own: FailureHistory) -> str:
    if own.versions.refused:
        return f"The installation of {held_versions.describe(own.versions.refused)} failed."
    return f"Its patch of {own.broken_at:%Y-%m-%d} broke {'its clone' if own.broke_clone else 'it'}."
