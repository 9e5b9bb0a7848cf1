"""Install the control plane in a container of the node on which the installer runs, and join the cluster.

The container may have been taken over, so the nodes run only what the archive has.
"""

from contextlib import nullcontext
from dataclasses import replace

from nanny_ops.errors import MachineError, SettingsError
from nanny_ops.installer import backup_copy, bundle, container, control_plane, node_command, options, uplink
from nanny_ops.installer.answer import Invitation, checked
from nanny_ops.installer.bundle import Package
from nanny_ops.installer.container import MEMORY, Plan
from nanny_ops.installer.control_plane import ADMIN, PROGRAM, ControlPlane, Installed
from nanny_ops.installer.host import Host
from nanny_ops.installer.on_machine import ask_email
from nanny_ops.installer.options import LEVELS, OF_CONTAINER, Options
from nanny_ops.installer.proxmox import DISK, Network, Node
from nanny_ops.installer.terminal import Terminal, yes_or_no
from nanny_ops.protocol.agents import join_script
from nanny_ops.protocol.agents.join_script import Address
from nanny_ops.protocol.pve.pve_access import AUDITOR, FOR_JOBS, READER, WORKER, privilege_names

#: The identity of a registered agent, and what its node allows.
IDENTITY, POLICY = "/var/lib/nannyagent/token.json", "/etc/nanny-ops/policy.toml"
AGENT_SETTINGS, AGENT_CA = "/etc/nanny-ops/agent.toml", "/etc/nanny-ops/ca.pem"
BACKUPS = "/var/backups/nanny-ops"


def install(host: Host, wanted: Options, terminal: Terminal) -> None:
    """Create the container or upgrade in the one that exists, and join. Raises MachineError, SettingsError."""
    node = Node(host)
    node.demand_quorum()
    vmid, planned, copy = container.find(node), None, ""
    if vmid is None:
        if not wanted.no_join and host.succeeds("test", "-e", IDENTITY):
            copy = _copy_of_lost(host, terminal)
            wanted = replace(wanted, no_join=True)
        wanted, planned = _offer(node, wanted, terminal)
        vmid = planned.vmid
    else:
        wanted = _resume(node, vmid, wanted, terminal)
    plane = ControlPlane(host.inside(vmid))
    with (
        bundle.opened(wanted.source, terminal) as files,
        container.created(node, planned, terminal) if planned else nullcontext(),
    ):
        package = files.package()
        # 'pct exec' and 'pct enter' do not search /usr/local.
        plane.host.must("ln", "-sfn", PROGRAM, "/usr/bin/nanny-ops")
        plane.host.must("ln", "-sfn", ADMIN, "/usr/sbin/nanny-ops-admin")
        if wanted.proxy is not None:
            proxy = planned.proxy if planned else uplink.proxy(node, wanted)
            uplink.set_for_apt(plane.host, proxy)
            wanted = replace(wanted, proxy=proxy.for_advisories)
        installed = plane.install(files, wanted, terminal)
    invitation: Invitation | None = None
    command = f"pct exec {vmid} -- nanny-ops"
    try:
        if node_command.set_up(host, vmid):
            command = "nanny-ops"
        backup_copy.set_up(host, vmid, checked(plane.settings().get("backup_dir", BACKUPS), "path"))
        if copy:
            return
        invitation = plane.invite(installed.admin)
        if not wanted.no_join and _belongs_elsewhere(host, invitation.address):
            terminal.say("This node has joined another control plane, and stays there. The join command would move it.")
        elif not wanted.no_join:
            _join(node, invitation, package, wanted, terminal)
    finally:  # the password must be shown whatever becomes of the nodes
        _show(installed, command, planned, terminal)
        if invitation is not None:
            introduction = "To join another node or cluster, run this as root there within an hour:"
            control_plane.show_join_line(invitation, package, terminal, introduction)
        if copy:
            terminal.say(
                "\nThe new control plane is empty. These commands restore the lost one, with its accounts and agents:\n"
            )
            terminal.say(backup_copy.restore_commands(vmid, copy))


def _copy_of_lost(host: Host, terminal: Terminal) -> str:
    """Return the newest backup on a node that has joined, but whose cluster has no control plane's container."""
    copy = backup_copy.newest(host)
    if not copy:
        raise SettingsError(
            "This node has joined a control plane already; to upgrade that, run './run install' on its machine. If it "
            "is lost, give --no-join, and restore its backup as docs/backup.md says. For a new one, run "
            "'nanny-agent leave --cluster' first, or give --no-join."
        )
    terminal.say("The control plane's container is gone, and this node has its backup. The agents stay as they are.")
    return copy


def _offer(node: Node, wanted: Options, terminal: Terminal) -> tuple[Options, Plan]:
    """Ask what the options leave open, show the plan, and have it confirmed."""
    planned = container.plan(node, wanted)
    node.demand_free(planned.network)
    terminal.say("This is a node of Proxmox VE, so the control plane gets a container (--here: the node itself).")
    wanted = replace(wanted, advisories=wanted.advisories is not False, proxy=planned.proxy.url)
    wanted = wanted.as_new()
    if not wanted.email:
        wanted = replace(wanted, email=ask_email(terminal, node.root_email()))
    wanted = _with_level(wanted, terminal)
    terminal.table(_described(node, planned, wanted))
    terminal.warn(*planned.network.warnings(), *planned.name_servers.warnings(), *planned.proxy.warnings())
    if wanted.yes:
        return wanted, planned
    if not terminal.asks:
        raise SettingsError("Give --yes to create this container. Nothing was changed.")

    def network_of(answer: str) -> Network | None:
        if answer.lower() in ("n", "no"):
            return None
        if answer.lower() in ("y", "yes"):
            return planned.network
        if not answer[0].isdecimal():
            raise SettingsError("Answer yes, no, or an address such as 192.0.2.50/24.")
        network = planned.network.with_address(answer, wanted.gateway)
        node.demand_free(network)
        terminal.warn(*network.warnings())
        return network

    network = terminal.ask("Create it? Answer yes, no, or a fixed IP address for it", "yes", network_of, "--yes")
    if network is None:
        raise SettingsError("Nothing was changed. './run install --help' lists the options.")
    return wanted, replace(planned, network=network)


def _with_level(wanted: Options, terminal: Terminal) -> Options:
    if wanted.allow or wanted.no_join:
        return wanted
    choices = ", ".join(f"{name} ({meaning})" for name, meaning in LEVELS.items())
    return replace(wanted, allow=terminal.ask(f"What may nanny-ops do? {choices}", "guests", options.level, "--allow"))


def _described(node: Node, planned: Plan, wanted: Options) -> dict[str, str]:
    joins = f"{', '.join(node.names)}: the agent, two API tokens, and the policy '{wanted.allow}'"
    downloads = "downloaded from the internet every 6 hours (--no-advisories: never)"
    scripts = "only those that come with the agent ('nanny-agent allow' enables custom scripts)"
    asks = "registries and GitHub are queried for newer versions (--no-image-checks: never)"
    return {
        "Container": f"{planned.vmid} on {node.name}, unprivileged, up to {MEMORY} MiB, starts with the node",
        "Disk": f"{DISK} GiB on {planned.storage}",
        "Template": planned.template or f"Debian {node.debians[0]}, to be downloaded",
        "Network": str(planned.network),
        "Name server": str(planned.name_servers),
        **({"Proxy": str(planned.proxy)} if planned.proxy.url else {}),
        "Admin": wanted.email,
        "Advisories": downloads if wanted.advisories else "not downloaded",
        "Images": asks if wanted.image_checks else "no registry is queried",
        "Nodes": "none joins" if wanted.no_join else joins,
    } | ({} if wanted.no_join else {"Scripts": scripts} | _privileges(node))


def _privileges(node: Node) -> dict[str, str]:
    for_jobs = ", ".join(sorted(privilege_names(node.release, FOR_JOBS)))
    return {
        "Agent token": f"{READER}, on /: {AUDITOR} (read-only)",
        "Job token": f"{WORKER}, on /, for root alone: {AUDITOR}, {for_jobs}",
    }


def _resume(node: Node, vmid: int, wanted: Options, terminal: Terminal) -> Options:
    """Start the container of an earlier installation, and ask what that has not got to."""
    terminal.say(f"The control plane is in container {vmid}.")
    if unused := wanted.given(*OF_CONTAINER):
        terminal.say(f"Not used, since the container exists: {unused}. 'pct set {vmid}' changes it.")
    if wanted.proxy:
        terminal.warn(*uplink.proxy(node, wanted).warnings())
    container.start(node.host, vmid)
    plane = ControlPlane(node.host.inside(vmid))
    if not wanted.email and plane.needs_admin():
        wanted = replace(wanted, email=ask_email(terminal, node.root_email()))
    if not (wanted.no_join or wanted.yes or wanted.allow or node.host.succeeds("test", "-e", IDENTITY)):
        terminal.table(_privileges(node))
        question = f"This node has not joined. Install the agent on {', '.join(node.names)}"
        joins = terminal.ask(question, "yes" if terminal.asks else "no", yes_or_no, "--no-join")
        wanted = replace(wanted, no_join=not joins)
    return wanted if node.host.succeeds("test", "-e", POLICY) else _with_level(wanted, terminal)


def _belongs_elsewhere(host: Host, address: Address) -> bool:
    """Return whether the node's agent is registered, but knows neither this control plane's address nor its CA.

    The values compared are those that the join would use, so that a container cannot pose as another control plane.
    """
    if not host.succeeds("test", "-e", IDENTITY) or f'"{address.url}"' in host.read(AGENT_SETTINGS):
        return False
    return not address.authority or host.read(AGENT_CA).strip() != address.authority.strip()


def _join(node: Node, invitation: Invitation, package: Package, wanted: Options, terminal: Terminal) -> None:
    terminal.say(f"Joining {', '.join(node.names)}.\n")
    given = ["--allow", wanted.allow] if wanted.allow else []
    given += ["--auditor-only"] if wanted.auditor_only else []
    # With that option an upgrade does not fail for unknown details, as of an agent that stays at its version.
    is_upgrade = not wanted.auditor_only and node.host.succeeds("test", "-e", IDENTITY)
    words = ["--cluster", "--yes", *given, *(["--auditor-only"] if is_upgrade else [])]
    command, stdin = join_script.with_package(invitation.address, invitation.token, package.content, words)
    if not node.host.follow(command, stdin, terminal.say):
        raise MachineError(
            "The control plane runs, but not every node has joined and is healthy; the reason is above. "
            f"Correct that problem, and run '{' '.join(['./run install', *given])}' again."
        )


def _show(installed: Installed, command: str, planned: Plan | None, terminal: Terminal) -> None:
    control_plane.show(installed, terminal, command)
    if planned and planned.network.address is None:
        where = f"'pct config {planned.vmid}' has its MAC"
        terminal.say(f"Reserve its address in your DHCP server, or the console may move. {where}.")
