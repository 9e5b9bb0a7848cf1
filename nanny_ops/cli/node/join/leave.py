"""``nanny-agent leave``: undo a join or the Ansible roles on one node, and list what remains."""

import argparse
import os
import shlex
from collections.abc import Iterator
from dataclasses import dataclass, field, replace
from functools import partial
from pathlib import Path

from nanny_ops.agent.app import Dependencies
from nanny_ops.agent.settings import Settings
from nanny_ops.cli.node.join import access, cluster, control_plane, hold_pins, installation, open_runs, step
from nanny_ops.cli.node.join.cluster import Cluster
from nanny_ops.cli.node.join.join import READ_TOKEN, read_cluster, require_quorum, require_root
from nanny_ops.cli.node.join.step import Step
from nanny_ops.cli.node.status import NOBODY, agent_id_of
from nanny_ops.cli.terminal.exit_code import DONE, FAILED, NOT_REVOKED
from nanny_ops.errors import MachineError, NannyError
from nanny_ops.helper import settings as helper_settings
from nanny_ops.machine import remains
from nanny_ops.machine.kernel_trial import uninstall
from nanny_ops.machine.kernel_trial.node import Node
from nanny_ops.machine.procedure.downgrade.record_file import SHARED_FOLDER, STATE_DIRS
from nanny_ops.machine.proxmox import pending
from nanny_ops.machine.proxmox.pvesh import Pvesh
from nanny_ops.protocol.pve.pve_access import CLONE_POOL

GO_ON = "Remove the cause and run 'nanny-agent leave' again; it continues where it stopped."
REMOTE = f"if {cluster.HAS_AGENT}; then nanny-agent leave --yes; else echo It has no agent.; fi"
APT_CACHE = Path(remains.APT_CACHE)  # rm follows no link that somebody has put there
#: Seconds to wait for open runs; with --cluster, a node must name its run before the deadline of SSH.
RUN_WAIT = step.DEADLINE / 2
NODE = Node()


def leave(settings: Settings, dependencies: Dependencies, options: argparse.Namespace) -> int:
    """Show what is removed, ask, and remove it. Raises SettingsError, MachineError."""
    require_root()
    settings = control_plane.with_saved_token(settings)
    found = read_cluster(settings)
    others = found.others if found and options.cluster else []
    removal = Removal(settings, dependencies, found)
    steps = removal.plan()
    step.show(f"To leave, {removal.name} will:", steps)
    if others:
        print(f"First the same is done over SSH on {', '.join(member.name for member in others)}.")
        print("The last node that leaves deletes the users and roles of nanny-ops.")
    if options.dry_run:
        removal.find_remains()
        removal.report()
        return DONE
    if not options.yes and not step.is_confirmed():
        return FAILED
    if others:  # no node is to leave while this one has to stay
        removal.wait_for_runs()
    codes = {member.name: cluster.exit_code_on(member, settings.pmxcfs_root, REMOTE) for member in others}
    if failed := [name for name, code in codes.items() if code not in {DONE, NOT_REVOKED}]:
        advice = "Run this again when that is fixed, or without --cluster for this node alone."
        raise MachineError(f"Not left: {', '.join(failed)}; so {removal.name} keeps its agent too. {advice}")
    if others:  # their tokens are gone, so this node may be the last
        print(f"\n{removal.name}:")
        removal = Removal(settings, dependencies, found)
        steps = removal.plan()
    try:
        step.make(steps, GO_ON)
        print(f"{removal.name} has left.")
    finally:  # a purge that fails may already have deleted the records that the list is made of
        removal.report()
    if installation.is_from_wheelhouse():
        print("The agent was installed from a wheelhouse; 'install.sh --remove' removes its programs.")
    if unconfirmed := [name for name, code in codes.items() if code == NOT_REVOKED]:
        print(f"The revocation is not confirmed for {', '.join(unconfirmed)}; see above.")
    return NOT_REVOKED if unconfirmed or removal.is_unconfirmed else DONE


@dataclass
class Removal:
    """The removal of the agent from this machine; ``found`` is None on a host without Proxmox VE."""

    settings: Settings
    dependencies: Dependencies
    found: Cluster | None
    #: What remains or could not be removed, each with its command.
    notes: list[str] = field(default_factory=list)
    #: Whether the control plane has not confirmed the revocation.
    is_unconfirmed: bool = False

    @property
    def name(self) -> str:
        """Return the name of the node or host."""
        return self.found.node if self.found else os.uname().nodename

    @property
    def _pmxcfs(self) -> Path | None:
        return self.settings.pmxcfs_root if self.found else None

    @property
    def _state_dirs(self) -> list[Path]:
        return list(dict.fromkeys([*map(Path, STATE_DIRS), self.settings.state_dir]))

    def plan(self) -> list[Step]:
        """Return the steps that are still needed; the package goes last, since it has this command."""
        settings, steps = self.settings, []
        if control_plane.has_identity(settings):
            steps.append(Step("Wait until no run needs this machine", self.wait_for_runs))
            steps.append(Step(f"Ask {settings.url} to revoke the agent", self._revoke))
        steps.append(Step("Stop the agent", partial(step.must, "systemctl", "disable", "--now", installation.UNIT)))
        steps.append(Step("Wait until no job runs", installation.wait_for_jobs))
        steps.append(Step("Remove the pins of admins' holds, here and in running guests", self._remove_hold_pins))
        if uninstall.has_trial(NODE):
            steps.append(Step("Disarm the trial boot of the new kernel", partial(uninstall.disarm, NODE)))
        if self.found and (removals := list(self._plan_in_cluster(self.found))):
            require_quorum(self.found)
            steps += removals
        # Saved values of pending changes may be secrets, and a purge covers only the package's own folders.
        folders = [APT_CACHE, *(folder / pending.FOLDER for folder in self._state_dirs)]
        steps += [_delete(folder) for folder in folders if folder.exists()]
        steps.append(Step("List what remains on this machine and in its guests", self.find_remains))
        if installation.installed_version():
            text = f"Purge the package {installation.PACKAGE}, with its settings, policy, saved tokens and state"
            steps.append(Step(text, installation.purge))
        return steps

    def wait_for_runs(self) -> None:
        """Wait until no run needs the agent. Raises Conflict."""
        open_runs.wait(self.settings, self.dependencies, RUN_WAIT)

    def find_remains(self) -> None:
        """Note the snapshots, backups, pins and files that remain."""
        planned = [str(APT_CACHE), str(self.settings.pmxcfs_root / SHARED_FOLDER)]
        listed = remains.describe(self.name, self._pmxcfs, self._state_dirs, planned)
        self.notes[:0] = [listed, uninstall.describe_pin(NODE)]

    def report(self) -> None:
        """Print the notes."""
        for note in filter(None, self.notes):
            print(note)

    def _remove_hold_pins(self) -> None:
        self.notes.append(hold_pins.remove(self.name, self._pmxcfs, self._state_dirs))

    def _revoke(self) -> None:
        """Revoke this agent; a control plane that is gone must not keep a node from leaving."""
        agent_id = agent_id_of(self.settings)
        try:
            if control_plane.request(self.settings, self.dependencies, "POST", "/api/join/leave"):
                return
            problem = "The control plane does not accept this agent's identity; the agent may be revoked already."
        except NannyError as error:
            problem = f"The control plane did not confirm the revocation: {error.message}"
        command = "nanny-ops agent list" if agent_id == NOBODY else f"nanny-ops agent revoke {agent_id}"
        print(problem)
        self.is_unconfirmed = True
        self.notes.append(f"The agent's revocation is not confirmed. Run this on the control plane:\n  {command}")

    def _plan_in_cluster(self, found: Cluster) -> Iterator[Step]:
        """Yield the steps that need quorum."""
        api = Pvesh()
        present, held = access.read_present(api), _held_tokens(self.settings)
        yield from access.plan_removal(present, found.node, held)
        for token_id in sorted(held - present.tokens_of(found.node, held)):
            if _exists(token_id, api):
                command = shlex.join(["pveum", "user", "token", "delete", *token_id.split("!")])
                self.notes.append(
                    f"The API token {token_id} stays, because nanny-ops did not create it for this node. "
                    "If nothing else uses the token, remove its permissions, which 'pveum acl list' shows. "
                    f"Then run:\n  {command}"
                )
        if not present.shared_users(found.node, held):
            yield from self._plan_pool(present, api)
            yield from self._plan_shared_folder(found)

    def _plan_pool(self, present: access.Present, api: Pvesh) -> Iterator[Step]:
        """Yield the step that deletes the empty pool of rehearsals, after our users and roles are gone."""
        if members := access.in_clone_pool(api):
            self.notes.append(
                f"The pool {CLONE_POOL} stays, because it holds {', '.join(members)}. "
                f"When it is empty, run:\n  pveum pool delete {CLONE_POOL}"
            )
            return
        grants = {grant for grant in present.grants if grant[1].partition("!")[0] not in present.users}
        yield from access.plan_end_of_rehearsals(replace(present, roles={}, users={}, grants=grants), api)

    def _plan_shared_folder(self, found: Cluster) -> Iterator[Step]:
        """Yield the step that removes the cluster's record of recent updates, if no other node can have an agent.

        The absence of tokens does not prove that: an agent may have a token of any user, or none. The playbooks do not
        ask the other nodes, so they always keep the record.
        """
        pmxcfs = self.settings.pmxcfs_root
        folder = pmxcfs / SHARED_FOLDER
        if not folder.exists():
            return
        if users := [member.name for member in found.others if cluster.may_have_agent(member, pmxcfs)]:
            self.notes.append(
                f"The cluster's record of recent updates stays, because {', '.join(users)} may still have an agent. "
                f"When no node has an agent, run:\n  rm -rf {shlex.quote(str(folder))}"
            )
        else:
            yield _delete(folder)


def _held_tokens(settings: Settings) -> set[str]:
    """Return the IDs of the API tokens that the agent and its helper hold."""
    in_files = map(access.held_token_id, (READ_TOKEN, helper_settings.load(None).pve_token_file))
    return {token_id for token_id in (*in_files, settings.pve_token.partition("=")[0]) if "!" in token_id}


def _exists(token_id: str, api: Pvesh) -> bool:
    user, _, name = token_id.partition("!")
    has_user = any(row["userid"] == user for row in api.get("access/users"))
    return has_user and name in (api.get(f"access/users/{user}").get("tokens") or {})


def _delete(folder: Path) -> Step:
    return Step(f"Remove {folder}", partial(step.must, "rm", "-rf", "--", str(folder)))
