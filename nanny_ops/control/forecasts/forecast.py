"""What will not work as ordered, by what the agents last reported: for every preview, plan, form and schedule.

A forecast refuses nothing, since the node may be different by the time of the patch. What an agent does not report is
named as unknown.
"""

from collections import defaultdict
from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass, replace
from datetime import datetime
from itertools import takewhile
from typing import Literal

from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.agents import capability, policies
from nanny_ops.control.agents import query as query_service
from nanny_ops.control.agents.agent_service import is_silent
from nanny_ops.control.agents.store import policy_store
from nanny_ops.control.agents.store.agent_store import Agent
from nanny_ops.control.db.database import Tx
from nanny_ops.control.dependencies import storage_server
from nanny_ops.control.fleet import left_alone, missing_agent
from nanny_ops.control.fleet.selection import Candidate, read_ahead
from nanny_ops.control.fleet.store import proxmox_store, storage_store
from nanny_ops.control.holds.interface import proposed_hold_warnings
from nanny_ops.control.holds.withholding import ContinuingPatch
from nanny_ops.control.patch_records import image, updater
from nanny_ops.control.patching import kind as patch_kind
from nanny_ops.control.patching import safeguards, script_support
from nanny_ops.control.scripts import scripts
from nanny_ops.control.scripts.store import signature_store
from nanny_ops.control.scripts.store.script_store import Script
from nanny_ops.control.snapshots import backup_storage, forecast_protection
from nanny_ops.control.snapshots.forecast_protection import GuestSetting, Shield, token_gap
from nanny_ops.control.snapshots.interface import (
    describe_served_storages,
    retention_warnings,
    rollback_warnings,
    room_obstacle,
    served_storage_warnings,
    snapshot_series,
    snapshot_stalls,
    storage_setups,
    temporary_backup_copy,
    zfs_claims,
)
from nanny_ops.control.support.name_list import join_names
from nanny_ops.control.update_status import package_pattern
from nanny_ops.control.update_status.store import package_store
from nanny_ops.errors import Conflict, NoScriptForTarget, NotFound, SettingsError, ValidationFailed
from nanny_ops.protocol.agents.policy import (
    JobToken,
    PolicyReport,
    allows_own_scripts,
    how_to_allow,
    how_to_allow_order,
)
from nanny_ops.protocol.logic import remedy, target_key
from nanny_ops.protocol.package_name import is_for_package_manager
from nanny_ops.protocol.patch import PatchTerms
from nanny_ops.protocol.pve import pending_changes
from nanny_ops.protocol.pve.volume import storages_of
from nanny_ops.protocol.text import times
from nanny_ops.protocol.text.plural import counted

#: Warnings in a list.
MAX_WARNINGS = 20
#: Package names that are checked; each may cost a search for similar ones.
MAX_NAMES = 10
#: What follows if a node does not allow a kind of order.
WITHOUT = {
    "reboot": "it is patched, but not rebooted, which can halt the work",
    "drain": "its maintenance cannot start",
    "prune": "only a later patch removes its expired snapshots",
}
BACKUP_INSTEAD = "The guest gets a backup instead, and is not rolled back automatically."
UNREPORTED = JobToken(state="unknown", reason="Its agent has not reported them.")


@dataclass(frozen=True)
class Work:
    """Patches, with the further kinds of orders that go with them and the times at which they will begin."""

    terms: PatchTerms
    starts: Sequence[datetime]
    kinds: Collection[str] = ()
    offline: bool = False
    #: Whether the versions that have broken a target are held back.
    holds_back: bool = False
    #: Whether to name the snapshots that a count removes before their time.
    names_lost_snapshots: bool = True
    #: Whether to say that hosts go without the protection that guests get.
    names_unprotected_hosts: bool = True


@dataclass(frozen=True)
class Outlook:
    """What is expected of a target; ``gap`` says why the protection that was asked for is missing or in doubt."""

    protection: Literal["none", "snapshot", "backup"]
    gap: str
    warnings: list[str]
    #: As in :class:`Shield`.
    own_gap: str | None = None
    needs_bind_snapshots: bool = False


class Forecast:
    """The forecast of some work, within one transaction."""

    def __init__(self, tx: Tx, team_id: str, work: Work, machines: Sequence[Candidate], now: datetime) -> None:
        """Read what is known of the targets with a few queries."""
        self._tx, self._team_id, self._work, self._machines, self._now = tx, team_id, work, machines, now
        self._policies: dict[str, PolicyReport | None] = {}
        self._closed: dict[str, str] = {}
        self._drafts: dict[object, tuple[str, str]] = {}
        self._storages: dict[str, dict[str, dict[str, storage_store.Storage]]] = {}
        #: By storage, what the snapshot of each guest may claim, in the order in which the guests were asked for.
        self._claims: dict[tuple[str, str, str], dict[int, int]] = defaultdict(dict)
        self._misspelt = _misspelt(tx, team_id, work.terms)
        self._rolled_back = {} if work.holds_back else proposed_hold_warnings(tx, team_id, work.terms, now)
        read_ahead(tx, team_id, machines)

    def warnings(self, *, refusals: bool = False, backups: bool = False) -> list[str]:
        """Return each warning once, after the names of its targets.

        ``refusals`` adds why a target would get no order, for callers that draft none themselves.
        ``backups`` adds why a guest gets a backup in place of a snapshot, and which guest serves a storage, for callers
        that show no plan.
        """
        names: dict[str, list[str]] = defaultdict(list)
        for machine in self._without_left_alone() if refusals else self._machines:
            if refusals and (refusal := self._draft(machine)[1]):
                names[f"{refusal} {forecast_protection.NOT_PATCHED}"].append(machine.name)
                continue
            outlook = self.of(machine)
            for text in filter(None, (outlook.gap, *outlook.warnings)):
                names[text].append(machine.name)
            is_instead = outlook.protection == "backup" and self._work.terms.protect == "prefer-snapshot"
            if backups and is_instead and outlook.own_gap:
                names[f"{outlook.own_gap} {BACKUP_INSTEAD}"].append(machine.name)
            if backups and machine.guest and self._work.terms.mode == "apply":
                served = storage_server.served_by(self._tx, machine.guest.scope, machine.guest.vmid)
                for text in describe_served_storages(served, self._work.terms, machine.agent, reboots=False):
                    names[text].append(machine.name)
        return warning_lines(names)

    def _without_left_alone(self) -> Sequence[Candidate]:
        """Return the targets without the guests that get no order by design, which is no reason for a warning."""
        if self._work.terms.script_id:
            return self._machines
        alone = left_alone.of_guests(self._tx, [machine.guest.id for machine in self._machines if machine.guest])
        return [machine for machine in self._machines if machine.guest is None or machine.guest.id not in alone]

    def of(self, machine: Candidate) -> Outlook:
        """Return the outlook of one of the targets."""
        if (agent := machine.agent) is None:
            return Outlook("none", "", [])
        if safeguards.are_left_out(self._work.terms, agent):
            return Outlook("none", safeguards.LACKING if self._work.terms.mode == "apply" else "", self._misspelt)
        rules = self._policy(agent)
        token = (rules and rules.job_token) or UNREPORTED
        guest = self._guest(machine)
        shield = self._with_obstacle(machine, guest, agent, self._shield(machine, guest, agent, token))
        kinds = [*self._work.kinds, *(["prune"] if shield.kind == "snapshot" else [])]
        of_node = [
            *self._of_token(machine, token, shield),
            *filter(None, (_forbidden(agent, rules, kind) for kind in kinds)),
            *(self._of_policy(machine, agent, rules) if rules else ()),
        ]
        if of_node or shield.by_token:
            self._ask_again(agent)
        return Outlook(
            shield.kind,
            shield.gap,
            [
                *of_node,
                *self._of_served_storages(guest, agent),
                *shield.remarks,
                *self._of_pending_changes(guest, shield),
                *self._of_updates(machine, agent),
                *self._misspelt,
            ],
            shield.own_gap,
            shield.needs_bind_snapshots,
        )

    def lacking(self, machine: Candidate, feature: str) -> str:
        """Return the agent or script of a target that lacks a further option of scripts; empty if neither does."""
        script_id = self._draft(machine)[0]
        if machine.agent is None or not script_id:
            return ""
        return script_support.obstacle(machine.agent, self._script(script_id), feature)

    def _script(self, script_id: str) -> Script:
        key = "script of a forecast", self._team_id, script_id
        return self._tx.found(key, lambda: scripts.named(self._tx, script_id, [self._team_id]))

    def _guest(self, machine: Candidate) -> proxmox_store.Guest | None:
        """Return a guest with its configuration, unless the work changes nothing."""
        if machine.guest is None or (self._work.terms.mode == "dry-run" and "reboot" not in self._work.kinds):
            return None
        return proxmox_store.known_guest(self._tx, machine.guest.scope, machine.guest.vmid)

    def _of_served_storages(self, guest: proxmox_store.Guest | None, agent: Agent) -> Iterator[str]:
        if guest is not None and self._work.terms.mode == "apply":
            yield from served_storage_warnings(self._tx, agent, guest)

    def _of_pending_changes(self, guest: proxmox_store.Guest | None, shield: Shield) -> Iterator[str]:
        effects = ["a reboot applies them"] if "reboot" in self._work.kinds else []
        if shield.kind == "snapshot":
            effects.append("a rollback discards them")
        if effects and guest and (changes := guest.body.get("pending_changes")):
            yield (
                f"The guest has pending changes in Proxmox VE ({pending_changes.listed(changes)}); "
                f"{', and '.join(effects)}."
            )

    def _of_pinned_script(self, machine: Candidate, agent: Agent) -> Iterator[str]:
        policy = self._policy(agent)
        if policy is None or policy.scripts is None or self._work.terms.script_id:
            return
        if not allows_own_scripts(policy.own_scripts, machine.target):  # it gets its agent's version in any case
            return
        if script_id := self._draft(machine)[0]:
            script = self._script(script_id)
            if newer := scripts.replacement_of(script):
                pinned = f"Its node pins an earlier version of the script {script.name}, so it gets that."
                yield f"{pinned} {how_to_allow(newer)}"

    def _of_updates(self, machine: Candidate, agent: Agent) -> Iterator[str]:
        terms = self._work.terms
        yield from self._of_pinned_script(machine, agent)
        if (
            terms.restart_services
            and terms.mode == "apply"
            and (lacking := self.lacking(machine, script_support.RESTART_SERVICES))
        ):
            yield f"{lacking} cannot restart services, so these may still need a restart afterwards."
        if terms.rehearse and terms.mode == "apply" and not target_key.parse(machine.target).is_container:
            yield f"Only containers are rehearsed. {forecast_protection.NOT_PATCHED}"
        if terms.update_images and terms.mode == "apply" and machine.guest is not None:
            yield from image.warnings(self._tx, terms, agent, machine.place)
        if terms.run_updaters and terms.mode == "apply" and machine.guest is not None:
            yield from updater.warnings(self._tx, agent, machine.place)
        yield from self._rolled_back.get((agent.id, machine.target), ())

    def _shield(self, machine: Candidate, guest: proxmox_store.Guest | None, agent: Agent, token: JobToken) -> Shield:
        terms, summary = self._work.terms, machine.guest
        if terms.mode == "dry-run":
            return Shield()
        unused = terms.backup_storage and terms.protect in {"none", "require-snapshot"}
        remarks = [f"The backup storage has no effect with the protection {terms.protect}."] if unused else []
        if terms.protect == "none":
            return Shield(remarks=remarks)
        if summary is None:
            return Shield(gap="A host has no snapshot or backup." if self._work.names_unprotected_hosts else "")
        storages = self._storages_of(summary.scope).get(machine.node, {})
        setting = GuestSetting(summary.vmid, guest.body if guest else {}, storages, token, self._bind_snapshots(agent))
        shield = self._of_guest(guest, setting) if guest else forecast_protection.of_guest(terms, setting, self._now)
        if shield.kind == "snapshot" and guest:
            remarks += rollback_warnings(self._tx, terms, agent, guest)
        if shield.kind == "snapshot" and self._work.names_lost_snapshots:
            start = min(self._work.starts, default=self._now)
            remarks += retention_warnings(self._tx, terms, agent, summary.vmid, start)
        return replace(shield, remarks=[*shield.remarks, *remarks])

    def _with_obstacle(
        self, machine: Candidate, guest: proxmox_store.Guest | None, agent: Agent, shield: Shield
    ) -> Shield:
        """Return the protection of a guest together with the reason for which its job will refuse it, if any."""
        terms = self._work.terms
        if guest is None or terms.mode == "dry-run":
            return shield
        storages = self._storages_of(guest.scope).get(machine.node, {})
        is_allowed = bool(self._bind_snapshots(agent))
        obstacle = room_obstacle(self._tx, terms, guest, storages, bind_snapshots=is_allowed)
        if not obstacle:
            return shield
        if capability.is_nannyagent(agent):
            return replace(shield, remarks=[*shield.remarks, f"{obstacle} NannyAgent does not check that."])
        refusal = f"{obstacle} {forecast_protection.NOT_PATCHED}"
        if terms.protect == "none":
            return replace(shield, remarks=[*shield.remarks, refusal])
        return replace(shield, kind="none", gap=refusal, remarks=[], needs_bind_snapshots=False)

    def _of_guest(self, guest: proxmox_store.Guest, setting: GuestSetting) -> Shield:
        """Return the protection of a guest, and count its snapshot against the room of those that follow."""
        used = filter(None, map(setting.storages.get, storages_of(guest.body)))
        pools = {item.name: self._claims[guest.scope, "" if item.shared else item.node, item.name] for item in used}
        setting = replace(
            setting,
            kind=guest.kind,
            is_running=guest.status == "running",
            setups=storage_setups(self._tx, guest),
            stalls=snapshot_stalls(self._tx, guest),
            snapshot_series=snapshot_series(self._tx, guest),
            zfs_claims=zfs_claims(self._tx, guest),
            temporary_copy=temporary_backup_copy(self._tx, guest, self._now),
            served=storage_server.served_by(self._tx, guest.scope, guest.vmid).storages,
            unread=backup_storage.unread(self._tx, guest),
            claimed={
                name: sum(pool[vmid] for vmid in takewhile(lambda other: other != guest.vmid, pool))
                for name, pool in pools.items()
            },
        )
        shield = forecast_protection.of_guest(self._work.terms, setting, self._now)
        for name, size in shield.claims.items():
            if size:
                pools[name][guest.vmid] = size
        return shield

    def _of_token(self, machine: Candidate, token: JobToken, shield: Shield) -> Iterator[str]:
        if (guest := machine.guest) is None:
            return
        path, starts = f"/vms/{guest.vmid}", self._work.terms.start_stopped and guest.status == "stopped"
        if guest.kind == "qemu" and (gap := token_gap(token, path, "VM.GuestAgent.Unrestricted", "VM.Monitor")):
            yield f"{gap} A virtual machine cannot be patched without that."
        elif starts and (gap := token_gap(token, path, "VM.PowerMgmt")):
            yield f"{gap} A stopped guest cannot be started without that."
        elif self._may_roll_back(shield) and (gap := token_gap(token, path, "VM.PowerMgmt")):
            yield f"{gap} It would stay stopped after a rollback."
        if token.state == "unknown" and (shield.kind != "none" or guest.kind == "qemu" or starts):
            yield f"The privileges of jobs on {machine.node} are unknown. {token.reason}"

    def _may_roll_back(self, shield: Shield) -> bool:
        terms = self._work.terms
        is_checked = bool(terms.probes) or any(hook.stage == "post" for hook in terms.hooks)
        facts = remedy.Facts(is_allowed=terms.rollback == "auto", has_snapshot=shield.kind == "snapshot")
        return is_checked and remedy.why_no_rollback(facts) is None

    def _of_policy(self, machine: Candidate, agent: Agent, rules: PolicyReport) -> Iterator[str]:
        where = f"The local policy of {agent.hostname}"
        if agent.id not in self._closed:
            self._closed[agent.id] = self._closed_times(machine, rules)
        if closed := self._closed[agent.id]:
            yield f"{where} {closed}"
        if self._work.offline and not rules.offline_windows:
            yield (
                f"{where} does not set offline_windows, so the target is patched only while the control plane is "
                "reachable."
            )
        offline = rules.signatures == "offline"
        if (offline or rules.threshold > 1) and (script_id := self._draft(machine)[0]):
            needing = [script_id, *(hook.script_id for hook in self._work.terms.hooks)]
            for key in (key for key in needing if self._signers(key, offline=offline) < rules.threshold):
                needed = (
                    f"{rules.threshold} {'offline ' if offline else ''}signature{'s' if rules.threshold > 1 else ''}"
                )
                yield f"{where} requires {needed}, which the script {key} lacks. {forecast_protection.NOT_PATCHED}"

    def _closed_times(self, machine: Candidate, rules: PolicyReport) -> str:
        """Return the rest of a sentence about a policy whose times do not include a start; empty if they do."""
        if rules.times is None or (self._work.terms.mode == "dry-run" and rules.dry_runs_anytime):
            return ""
        node = proxmox_store.known_node(self._tx, machine.place.scope, machine.node)
        try:
            allowed = times.parse(rules.times, rules.time_zone or (node and node.body.get("timezone")) or "")
        except SettingsError:
            allowed = None
        if allowed is None or allowed.zone is None:
            return "has times whose zone is unknown, so it may refuse the patch; set time_zone there."
        closed = next((start.astimezone(allowed.zone) for start in self._work.starts if not allowed.allow(start)), None)
        return f"lets nothing begin on {closed:%a %Y-%m-%d at %H:%M}; it allows {allowed}." if closed else ""

    def _signers(self, script_id: str, *, offline: bool) -> int:
        tx, teams = self._tx, [self._team_id]
        found = tx.found(("signatures", script_id, *teams), lambda: signature_store.of_script(tx, script_id, teams))
        return len({item.key_id for item in found if not item.retired and not (offline and item.is_control_plane)})

    def _draft(self, machine: Candidate) -> tuple[str, str]:
        """Return the script of a target, or why it gets no order; only one of a node's like containers is drafted."""
        if (agent := machine.agent) is None:
            return "", str(missing_agent.explain(self._tx, machine.place.scope, machine.node))
        rules, guest = self._policy(agent), machine.guest
        like = (
            guest
            and guest.kind == "lxc"
            and not (self._work.terms.only or self._work.terms.cves)
            and not _names_guests(rules)
        )
        key = (agent.id, guest.ostype) if guest and like else machine.place
        if key not in self._drafts:
            vmid = target_key.parse(machine.target).in_request
            request = ContinuingPatch(**vars(self._work.terms), agent_id=agent.id, vmid=vmid)
            person = Person("", "", "", is_admin=False, roles={agent.team_id: "operator"})
            try:
                self._drafts[key] = (
                    patch_kind.KIND.draft(self._tx, person, agent, request, self._now).script_id or "",
                    "",
                )
            except (Conflict, NoScriptForTarget, NotFound, ValidationFailed) as error:
                self._drafts[key] = "", error.message
        return self._drafts[key]

    def _bind_snapshots(self, agent: Agent) -> bool | None:
        policy = self._policy(agent)
        return policy.bind_snapshots if policy else None

    def _policy(self, agent: Agent) -> PolicyReport | None:
        if agent.id not in self._policies:
            self._policies[agent.id] = policies.get_policy(self._tx, agent)
        return self._policies[agent.id]

    def _ask_again(self, agent: Agent) -> None:
        """Let a request that can wait ask the agent first, since its owner may just have fixed this."""
        if not is_silent(agent, self._now) and (reported := policy_store.get_last(self._tx, agent.id, [agent.team_id])):
            query_service.record_forbidden(agent, reported.at)

    def _storages_of(self, scope: str) -> dict[str, dict[str, storage_store.Storage]]:
        if scope not in self._storages:
            self._storages[scope] = backup_storage.by_node(self._tx, scope)
        return self._storages[scope]


def warning_lines(names: dict[str, list[str]]) -> list[str]:
    """Return a line for each warning, after the ``names`` of its targets; of many, only the first ones."""
    lines = [f"{join_names(targets)}: {text}" for text, targets in names.items()]
    if len(lines) > MAX_WARNINGS:
        return [*lines[:MAX_WARNINGS], f"{counted(len(lines) - MAX_WARNINGS, 'more warning')}."]
    return lines


def _names_guests(rules: PolicyReport | None) -> bool:
    return rules is not None and bool(rules.targets or set(rules.read_only) - {"host"})


def _misspelt(tx: Tx, team_id: str, terms: PatchTerms) -> list[str]:
    """Name the packages to exclude or to install that no order has listed, if one with a similar name was listed."""
    named = [*(("excludes", name) for name in terms.exclude), *(("selects", name) for name in terms.only)][:MAX_NAMES]
    known = tx.found(("package names", team_id), lambda: package_store.names(tx, team_id)) if named else []
    return [
        f"No task has listed a package '{name}', so it probably {verb} nothing. Did you mean '{meant}'?"
        for verb, name in named
        if is_for_package_manager(name)
        and not package_pattern.is_known(name, known)
        and (meant := package_pattern.suggest(name, known))
    ]


def _forbidden(agent: Agent, rules: PolicyReport | None, kind: str) -> str:
    if refusal := capability.refusal(agent, kind):
        return f"{refusal} Until then, {WITHOUT[kind]}."
    if rules is None:
        return f"The local policy of {agent.hostname} is unknown; unless it allows {kind}, {WITHOUT[kind]}."
    if rules.operations is None or kind in rules.operations:
        return ""
    remedy = how_to_allow_order(kind, rules.file)
    return f"The local policy of {agent.hostname} does not allow {kind}, so {WITHOUT[kind]}. {remedy}"
