"""This node's cluster, and commands on its other nodes over the SSH trust that Proxmox VE keeps between them."""

import shlex
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from nanny_ops.cli.node.join.installation import HOME
from nanny_ops.cli.node.join.step import environment, tail
from nanny_ops.errors import MachineError, ProxmoxError
from nanny_ops.machine.proxmox.pvesh import Pvesh
from nanny_ops.machine.run import run
from nanny_ops.protocol.logic.package_list import plain

#: Seconds to connect to a node, and for all that is done there.
CONNECT, DEADLINE = 15, 1800.0
#: The exit code of ssh for its own failures.
NO_CONNECTION = 255
#: Shell conditions: a node has an agent, and one that has the command ``allow`` and knows the strict form.
HAS_AGENT, KNOWS_ALLOW = "command -v nanny-agent >/dev/null", "nanny-agent allow --help >/dev/null 2>&1"


@dataclass(frozen=True)
class Member:
    """A node of the cluster."""

    name: str
    address: str
    online: bool


@dataclass(frozen=True)
class Cluster:
    """The cluster as this node sees it; a node outside clusters has no ``others``, and has quorum."""

    node: str
    release: str
    quorate: bool
    others: list[Member]


def read(api: Pvesh) -> Cluster:
    """Ask Proxmox VE. Raises MachineError."""
    try:
        release, rows = api.get("version")["version"], api.get("cluster/status")
    except ProxmoxError as error:
        advice = "See 'systemctl status pve-cluster'. Nothing was changed."
        raise MachineError(f"Proxmox VE does not answer: {error.message}\n{advice}") from error
    nodes = sorted((row for row in rows if row["type"] == "node"), key=lambda row: str(row["name"]))
    own = next((row for row in nodes if row.get("local")), None)
    if own is None:
        raise MachineError("Proxmox VE does not list this node; see 'pvecm status'. Nothing was changed.")
    return Cluster(
        node=own["name"],
        release=release,
        quorate=all(row.get("quorate") for row in rows if row["type"] == "cluster"),
        others=[Member(row["name"], row.get("ip", ""), bool(row.get("online"))) for row in nodes if row is not own],
    )


def ssh_to(member: Member, pmxcfs_root: Path) -> list[str]:
    """Return the ssh command with which Proxmox VE reaches a node; an unknown host key is refused."""
    options = ["BatchMode=yes", f"HostKeyAlias={member.name}", f"ConnectTimeout={CONNECT}", "ServerAliveInterval=30"]
    # Before 8.2 a node has no such file, and its key is in the cluster's list of known hosts.
    known_hosts = pmxcfs_root / "nodes" / member.name / "ssh_known_hosts"
    if known_hosts.is_file():
        options += [f"UserKnownHostsFile={known_hosts}", "GlobalKnownHostsFile=none"]
    return ["ssh", "-e", "none", *(word for option in options for word in ("-o", option)), f"root@{member.address}"]


def may_have_agent(member: Member, pmxcfs_root: Path) -> bool:
    """Return false only if a node answers that it has no agent."""
    if not (member.online and member.address):
        return True
    command = f"if {HAS_AGENT} || [ -e {HOME} ]; then echo agent; else echo none; fi"
    try:
        done = run([*ssh_to(member, pmxcfs_root), command], timeout=2 * CONNECT, env=environment())
    except MachineError:
        return True
    return done.exit_code != 0 or done.stdout.split()[-1:] != [b"none"]


def run_on(members: Sequence[Member], pmxcfs_root: Path, command: str, stdin: bytes = b"") -> list[str]:
    """Run a shell command on each node in turn and print its output; return the nodes on which it has failed."""
    return [member.name for member in members if exit_code_on(member, pmxcfs_root, command, stdin) != 0]


def exit_code_on(member: Member, pmxcfs_root: Path, command: str, stdin: bytes = b"") -> int | None:
    """Run a shell command on a node and print its output; return its exit code, or None if it has none."""
    print(f"\n{member.name}:", flush=True)
    if not (member.online and member.address):
        print("  It is offline.")
        return None
    argv = [*ssh_to(member, pmxcfs_root), shlex.join(["sh", "-c", command])]
    done = run(argv, timeout=DEADLINE, stdin=stdin, env=environment())
    lines = [plain(line) for line in done.stdout.decode(errors="replace").splitlines() if line]
    if done.exit_code != 0:
        lines += ["It timed out."] if done.timed_out else tail(done.stderr).splitlines()
    if done.exit_code == NO_CONNECTION:
        lines.append(f"SSH to {member.name} failed; 'pvecm updatecerts' on both nodes renews their trust.")
    print(*(f"  {line}" for line in lines), sep="\n", flush=True)
    return done.exit_code
