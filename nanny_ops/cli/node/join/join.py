"""``nanny-agent join``: bring this machine to the state in which its agent is registered, runs and is healthy.

The script of the join command starts it from the unpacked package. On a joined machine, it adds what is missing
without a line. Exit codes: 0 done, 1 declined, failed or not healthy, 2 wrong options or a missing answer.
"""

import argparse
import os
import shlex
from collections.abc import Iterator
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path

from nanny_ops.agent.app import LOCAL_PVE, Dependencies, proxmox_access
from nanny_ops.agent.settings import CONFIG_ENV, CREDENTIAL, CREDENTIAL_STORE, DEFAULT_FILE, Settings
from nanny_ops.cli.node.join import (
    access,
    allowance,
    cluster,
    control_plane,
    first_updates,
    installation,
    migrations,
    policy_file,
    step,
)
from nanny_ops.cli.node.join.cluster import Cluster
from nanny_ops.cli.node.join.step import Step
from nanny_ops.cli.node.status import agent_id_of
from nanny_ops.cli.terminal import text_input
from nanny_ops.cli.terminal.exit_code import DONE, FAILED
from nanny_ops.errors import IdentityRefused, MachineError, ProxmoxError, ProxmoxUnauthorized, SettingsError
from nanny_ops.helper import settings as helper_settings
from nanny_ops.machine.proxmox.client import Client
from nanny_ops.machine.proxmox.pmxcfs import is_local
from nanny_ops.machine.proxmox.pvesh import Pvesh
from nanny_ops.machine.readings import host
from nanny_ops.machine.trust import policy
from nanny_ops.protocol.agents import join_script
from nanny_ops.protocol.agents.join import Allowance, JoinProgress
from nanny_ops.protocol.agents.join_script import SCRIPT_FILE, TOKEN_VARIABLE, Address
from nanny_ops.protocol.pve.pve_access import COMMENT, ONLY_AUDITS, READER, WORKER
from nanny_ops.protocol.release import ARCHIVE_CAP

READ_TOKEN = CREDENTIAL_STORE / f"{CREDENTIAL}pve-token"
HELPER_SOCKET = "/run/nanny-agent-helper.socket"
#: The oldest Proxmox VE whose privileges are known here, and whose Debian has a Python for the agent.
OLDEST = 8
NO_AGENT = "echo It has no agent yet: run the join command with --cluster. >&2; exit 1"
CUSTOMIZED = (
    "The API token {} stays as it is, since Ansible has made it with your own names or permissions. Change the "
    "variables of the role proxmox_access, or remove {} and run this again for the usual token."
)
GO_ON = "Remove the cause and run this again; it continues where it stopped. 'nanny-agent leave' undoes what is done."


def require_root() -> None:
    """Raise SettingsError unless root runs this on a machine with systemd."""
    if os.geteuid() != 0:
        raise SettingsError("Run this as root.")
    if not Path("/run/systemd/system").is_dir():
        raise SettingsError("This machine does not run systemd, which the agent's package needs.")


def read_cluster(settings: Settings) -> Cluster | None:
    """Return this node's cluster; None on a machine that is no node, or whose agent reads another one."""
    is_node = host.is_proxmox() and is_local(settings.pve_url or LOCAL_PVE)
    return cluster.read(Pvesh()) if is_node else None


def require_quorum(found: Cluster) -> None:
    """Raise MachineError if Proxmox VE would refuse to change users and tokens."""
    if not found.quorate:
        raise MachineError(
            "The cluster has no quorum, so Proxmox VE cannot change users and tokens. Bring its nodes back "
            "(see 'pvecm status'), and run this again. Nothing was changed."
        )


def join(settings: Settings, dependencies: Dependencies, options: argparse.Namespace) -> int:
    """Show what is missing, ask, make it, and wait for the first updates. Raises SettingsError, MachineError."""
    require_root()
    joining = Joining(settings, dependencies, options, read_cluster(settings))
    answer = joining.answer()
    steps, name = joining.plan(answer), joining.cluster.node if joining.cluster else os.uname().nodename
    others = joining.cluster.others if joining.cluster else []
    system = f" (Proxmox VE {joining.cluster.release})" if joining.cluster else ""
    step.show(f"To join {settings.url}, {name}{system} will:" if steps else f"{name} needs no change.", steps)
    if answer is None and not options.rehearsals:
        print(f"The policy {joining.policy_file} stays as it is; --allow replaces it.")
    if others and options.cluster:
        print(f"Then the same is done over SSH on {', '.join(member.name for member in others)}.")
    if options.dry_run:
        return DONE
    if (steps or (others and options.cluster)) and not options.yes and not step.is_confirmed():
        return FAILED
    step.make(steps, GO_ON)
    failed = joining.join_others(answer) if options.cluster else []
    joined = [name, *(member.name for member in others if options.cluster and member.name not in failed)]
    is_healthy = options.wait <= 0 or joining.wait(joined if joining.cluster else [])
    verb = "has" if len(joined) == 1 else "have"
    health = "" if is_healthy else ", but not all is healthy yet; see above"
    print(f"\n{', '.join(joined)} {verb} joined{health}. The console is at {settings.url}/console")
    if failed:
        print(f"Not joined: {', '.join(failed)}. Remove the cause and run this again, here or there.")
    elif others and options.script and not options.cluster and options.wait > 0:
        print("With --cluster at its end, the command joins the other nodes of the cluster too.")
    return DONE if is_healthy and not failed else FAILED


@dataclass(frozen=True)
class Joining:
    """The parts of a join on this machine; ``cluster`` is None unless it is a node."""

    settings: Settings
    dependencies: Dependencies
    options: argparse.Namespace
    cluster: Cluster | None

    @property
    def policy_file(self) -> Path:
        """Return the file of the policy."""
        return Path(self.settings.policy_file or policy.DEFAULT_FILE)

    @property
    def _keeps_version(self) -> bool:
        """Return whether this runs from a package that will not replace the agent, which may thus be older."""
        return bool(self.options.package) and installation.is_from_wheelhouse()

    def answer(self) -> Allowance | None:
        """Return what the node allows, asking if necessary; None keeps its policy. Raises SettingsError."""
        given: Allowance | None = self.options.allow
        if given is None and self.policy_file.exists():
            policy.load(str(self.policy_file))  # the agent would not start with a faulty one
            return None
        return given or self.options.answer or allowance.choose()

    def plan(self, answer: Allowance | None) -> list[Step]:
        """Return the steps; the agent is started late, so that an earlier failure leaves it as it was."""
        known = control_plane.progress(self.settings, self.dependencies)
        steps: list[Step] = []
        if self._keeps_version:
            print("The agent was installed from a wheelhouse, and stays at its version.")
        elif self.options.package:
            steps += installation.plan_package(self.options.package)
        grants, retirement = self._access()
        steps += [*grants, *self._policy(answer)]
        steps += [] if known else [self._registration()]
        steps += self._settings()
        agent_id = agent_id_of(self.settings)
        has_problems = known and any(agent.problems for agent in known.agents if agent.agent_id == agent_id)
        if steps or retirement or has_problems or not installation.is_running():
            steps.append(Step("Start the agent, now and at each boot", installation.start))
        if retirement:
            steps += [Step("Wait until no job runs with a former token", installation.wait_for_jobs), *retirement]
        return steps

    def _policy(self, answer: Allowance | None) -> Iterator[Step]:
        knows_key, rehearsals = True, self.options.rehearsals
        if self._keeps_version:
            if rehearsals and (refusal := policy_file.refusal_by_agent("rehearsals = true")):
                raise SettingsError(f"{refusal}\nUpgrade the installed agent first. Nothing was changed.")
            if policy_file.refusal_by_agent(allowance.STRICT):
                knows_key = False
                print("That version cannot be limited to the scripts that came with it; upgrade the agent.")
        return allowance.plan(self.policy_file, answer, knows_own_scripts=knows_key, rehearsals=rehearsals)

    def _access(self) -> tuple[list[Step], list[Step]]:
        """Return the steps that give access, and those that remove former tokens once the agent has the new ones."""
        if self.cluster is None:
            return [], []
        if int(self.cluster.release.partition(".")[0]) < OLDEST:
            raise MachineError(f"The agent needs Proxmox VE {OLDEST} or later. Nothing was changed.")
        present, node = access.read_present(Pvesh()), self.cluster.node
        files = {READER: READ_TOKEN, WORKER: helper_settings.load(None).pve_token_file}
        held = {user: access.held_token_id(file) for user, file in files.items()}
        for user, file in files.items():
            if present.is_customized(user, held[user], self.cluster.release):
                print(CUSTOMIZED.format(held.pop(user), file))
        steps = list(access.plan_users(present, self.cluster.release, held))
        if self.options.rehearsals and WORKER in held:
            steps += access.plan_rehearsals(present, Pvesh())
        for user in held:
            comment = ONLY_AUDITS if user == READER and not self._keeps_version else COMMENT
            steps += access.plan_token(present, user, node, files[user], self._is_refused, comment)
        retirement = list(migrations.plan_retirement(present, node, held))
        others = [member.name for member in self.cluster.others]
        if not self._keeps_version:
            steps += migrations.plan_revocation(present, node, others)
        if waiting := migrations.in_need_of_surplus(present, others):
            print(f"{READER} keeps its further privileges until this has run on {', '.join(waiting)} too.")
        if steps or retirement:
            require_quorum(self.cluster)
        return steps, retirement

    def _is_refused(self, token: str) -> bool:
        """Return whether Proxmox VE refuses a token; a new one would not fix other failures."""
        connection = proxmox_access(replace(self.settings, pve_token=token), host.describe({}))
        try:
            if connection is not None:
                with Client(connection) as client:
                    client.get("version")
        except ProxmoxError as error:
            return isinstance(error, ProxmoxUnauthorized)
        return False

    def _registration(self) -> Step:
        token, settings = os.environ.get(TOKEN_VARIABLE, ""), self.settings
        if not token:
            raise SettingsError(
                f"This machine is not registered at {settings.url}, or was revoked. Run the join command from "
                f"{settings.url}/console/join. Nothing was changed."
            )
        former = f"; it replaces the identity {agent_id_of(settings)}" if settings.token_path.exists() else ""
        # The installed program registers, with the address as an option: the settings change only after a success.
        place = ("--url", settings.url, "--ca-file", settings.ca_file, "--helper-socket", HELPER_SOCKET)
        words = (str(installation.PROGRAM), "register", "--force", "--pin-sha256", "", *place)
        register = partial(step.must, *words, more={"NANNY_AGENT_ENROLLMENT_TOKEN": token})
        return Step(f"Register at {settings.url}, and trust its key for scripts{former}", register)

    def _settings(self) -> Iterator[Step]:
        wanted = {"pve_token": "", "pve_token_file": ""} if self.cluster else {}
        if self.options.url:
            wanted["url"] = self.settings.url
        if self.options.ca_file:
            yield from installation.plan_authority(step.read(Path(self.options.ca_file)))
            wanted |= {"ca_file": str(installation.CA_FILE), "pin_sha256": ""}
        file = Path(self.options.config or os.environ.get(CONFIG_ENV) or DEFAULT_FILE)
        yield from installation.plan_settings(file, wanted)

    def join_others(self, answer: Allowance | None) -> list[str]:
        """Repeat this on the other nodes, and return those on which it has failed."""
        if self.cluster is None:
            return []
        # Without --auditor-only, an agent of an earlier release would give the shared reader its former role again.
        words = ["--yes", "--wait", "0", "--auditor-only"]
        if answer := answer or allowance.written_for(self.policy_file):
            words += ["--allow" if self.options.allow else "--answer", answer]
        if self.options.rehearsals:
            words.append("--rehearsals")
        command, stdin = self._on_other_node(words)
        return cluster.run_on(self.cluster.others, self.settings.pmxcfs_root, command, stdin)

    def _on_other_node(self, words: list[str]) -> tuple[str, bytes]:
        """Return the shell command for another node, and its standard input, by which it gets the token."""
        # Without --strict, an agent before 0.10.0 writes a policy that allows any script.
        token, in_full = os.environ.get(TOKEN_VARIABLE, ""), [*words, "--strict"]
        if self.options.script:  # with which it fetches and verifies the package of its own architecture
            receive = f"read -r {TOKEN_VARIABLE} && export {TOKEN_VARIABLE} && cat >{SCRIPT_FILE}"
            command = f"{receive} && {shlex.join(['sh', SCRIPT_FILE, *in_full])}"
            return command, f"{token}\n".encode() + text_input.read_bytes(Path(self.options.script))
        if self.options.package:
            authority = step.read(Path(self.settings.ca_file)) if self.settings.ca_file else ""
            package = text_input.read_bytes(Path(self.options.package), ARCHIVE_CAP)
            return join_script.with_package(Address(self.settings.url, authority), token, package, in_full)
        new, old = (shlex.join(["nanny-agent", "join", *given]) for given in (in_full, words))
        return f"if {cluster.KNOWS_ALLOW}; then {new}; elif {cluster.HAS_AGENT}; then {old}; else {NO_AGENT}; fi", b""

    def wait(self, nodes: list[str]) -> bool:
        """Show the first updates, and return whether this agent and those of the nodes are healthy."""
        minor = not self.options.auditor_only
        faults = partial(first_updates.faults_of, agent_id=agent_id_of(self.settings), nodes=nodes, minor=minor)
        return first_updates.follow(self._progress, faults, self.options.wait)

    def _progress(self) -> JoinProgress:
        found = control_plane.progress(self.settings, self.dependencies)
        if found is None:
            raise IdentityRefused("The control plane no longer accepts this machine; run a new join command.")
        return found
