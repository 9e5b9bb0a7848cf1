"""The control plane's container on a node of Proxmox VE: find, plan, create, start and remove it."""

import os
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from typing import Any

from nanny_ops.errors import MachineError, NannyError, SettingsError
from nanny_ops.installer import uplink
from nanny_ops.installer.host import LONG, Host, last_words
from nanny_ops.installer.options import Options
from nanny_ops.installer.proxmox import DISK, Network, Node
from nanny_ops.installer.terminal import Terminal
from nanny_ops.installer.uplink import NameServers, Proxy

#: Its host name, and the tag by which rollouts know the control plane's guest.
NAME = "nanny-ops"
#: The first line of its notes. The tag alone does not tell it from the guest of a database, which has that too.
NOTE = "The control plane of nanny-ops, made by its installer."
#: Mebibytes that it may use.
MEMORY = 2048
#: Seconds until it has booted and has an address, and between two looks.
BOOT_DEADLINE, PAUSE = 120.0, 2.0
#: Proxmox VE disables systemd-networkd in Debian, but the first boot enables the service that waits for it. That would
#: delay each boot and each start of the control plane by two minutes.
_STOP_WAITING = """
if [ "$(systemctl is-enabled systemd-networkd.service)" = disabled ]; then
    systemctl disable --now systemd-networkd-wait-online.service
fi
"""


@dataclass(frozen=True)
class Plan:
    """A container that is not created yet; without a ``template`` one is downloaded."""

    vmid: int
    storage: str
    template: str
    network: Network
    name_servers: NameServers = field(default_factory=NameServers)
    proxy: Proxy = field(default_factory=Proxy)


def find(node: Node) -> int | None:
    """Return the container that an earlier installation has made; of it and its copies, the one that runs.

    Raises SettingsError if another node has it or the choice is open, and MachineError if a node that is down may.
    """
    online = {row["name"] for row in node.members if row.get("online")}
    tagged = [
        row
        for row in sorted(node.guests, key=lambda row: row["vmid"])
        if row["type"] == "lxc" and not row.get("template") and NAME in row.get("tags", "").split(";")
    ]
    own = [row for row in tagged if row["node"] in online and NOTE in _ask(node, row, "config").get("description", "")]
    # The status in the list of guests is some seconds old, and unknown while pvestatd does not run.
    running = [row for row in own if _ask(node, row, "status/current")["status"] == "running"]
    if not running and (away := [row for row in tagged if row["node"] not in online]):
        raise MachineError(
            f"The control plane may be container {_named(away)}, which is down. Bring the node back, and run this "
            "again. Nothing was changed."
        )
    found = running or own
    if len(found) > 1:
        raise SettingsError(
            f"The control plane may be any of the containers {_named(found)}. Let only the right one run, or remove "
            f"the tag '{NAME}' from its copies, and run this again. Nothing was changed."
        )
    if found and found[0]["node"] != node.name:
        raise SettingsError(f"The control plane is container {_named(found)}; run this there.")
    return int(found[0]["vmid"]) if found else None


def _ask(node: Node, guest: dict[str, Any], path: str) -> Any:
    return node.get(f"/nodes/{guest['node']}/lxc/{guest['vmid']}/{path}")


def _named(guests: list[dict[str, Any]]) -> str:
    return ", ".join(f"{row['vmid']} on {row['node']}" for row in guests)


def plan(node: Node, wanted: Options) -> Plan:
    """Return the container that the options describe. Raises SettingsError, MachineError."""
    present = node.templates()
    if wanted.template and wanted.template not in present:
        listed = ", ".join(present) or "none"
        raise SettingsError(f"The node has no template '{wanted.template}'. For --template there is: {listed}.")
    template = wanted.template or node.best_template(present)
    if not template:
        node.template_storage()
    vmid, storage, network = node.free_vmid(wanted.vmid), node.storage(wanted.storage), node.network(wanted)
    return Plan(vmid, storage, template, network, uplink.name_servers(node, wanted), uplink.proxy(node, wanted))


@contextmanager
def created(node: Node, planned: Plan, terminal: Terminal) -> Iterator[None]:
    """Create and start a container, and remove it again if the body fails: it holds no data yet.

    Raises MachineError, SettingsError.
    """
    try:
        with _template(node, planned, terminal) as template:
            terminal.say(f"Creating container {planned.vmid}.")
            _create(node.host, planned, template)
        try:
            start(node.host, planned.vmid)
            yield
        except BaseException:
            _remove(node.host, planned.vmid, terminal)
            raise
    except NannyError as error:
        raise MachineError(f"{error.message}\nRemove the cause and run './run install' again.") from error


def start(host: Host, vmid: int) -> None:
    """Start a container unless it runs, and wait until it has booted and has an address. Raises MachineError."""
    if "running" not in host.must("pct", "status", str(vmid)):
        host.must("pct", "start", str(vmid))
    inside, ends = host.inside(vmid), time.monotonic() + BOOT_DEADLINE
    while True:
        state = inside.run("systemctl", "is-system-running").stdout.strip()
        # Without an answer from a DHCP server it is "starting" for minutes.
        online = False
        with suppress(MachineError):  # it cannot be entered in the first moments
            online = any("." in address for address in inside.addresses())
        if online:
            inside.run("sh", "-c", _STOP_WAITING)
        if online and state in (b"running", b"degraded"):
            return
        if time.monotonic() > ends:
            break
        time.sleep(PAUSE)
    if online or state in (b"", b"offline"):
        raise MachineError(f"systemd has not finished booting container {vmid} within {BOOT_DEADLINE:.0f} seconds.")
    raise MachineError(f"Container {vmid} got no IPv4 address. Without a DHCP server, give --address.")


@contextmanager
def _template(node: Node, planned: Plan, terminal: Terminal) -> Iterator[str]:
    """Yield the template's volume; one that was downloaded for this is removed afterwards."""
    if planned.template:
        yield planned.template
        return
    terminal.say(f"Downloading the template of Debian {node.debians[0]}.")
    # 'update' and 'download' end with 0 also when they have failed, so their results are looked up.
    done = node.host.run("pveam", "update", timeout=LONG)
    rows = [line.split() for line in node.host.must("pveam", "available", "--section", "system").splitlines()]
    name, storage = node.best_template([row[1] for row in rows if len(row) > 1]), node.template_storage()
    if name:
        done = node.host.run("pveam", "download", storage, name, timeout=LONG)
    volume = f"{storage}:vztmpl/{name}"
    if volume not in node.templates():
        raise MachineError(
            f"No template of Debian {node.debians[0]} could be downloaded:\n{last_words(done)}\n"
            "You can upload one to the node and give it as --template."
        )
    try:
        yield volume
    finally:
        node.host.run("pveam", "remove", volume)


def _create(host: Host, planned: Plan, template: str) -> None:
    """Run 'pct create', which removes what it has made if it fails."""
    settings = {
        "hostname": NAME,
        "unprivileged": 1,
        # The sandbox and the credentials of the services need mounts, which only this allows.
        "features": "nesting=1",
        "cores": min(2, os.cpu_count() or 1),
        "memory": MEMORY,
        "rootfs": f"{planned.storage}:{DISK}",
        "net0": planned.network.setting,
        "nameserver": " ".join(planned.name_servers.own),
        "onboot": 1,
        "timezone": "host",
        "tags": NAME,
        "description": NOTE,
    }
    options = [word for key, value in settings.items() if value for word in (f"--{key}", str(value))]
    try:
        host.must("pct", "create", str(planned.vmid), template, *options, timeout=LONG)
    except MachineError as error:
        if "unsupported debian version" in error.message.lower():
            advice = "The node's pve-container is older than this template; update the node, or give --template."
            raise MachineError(f"{error.message}\n{advice}") from error
        raise


def _remove(host: Host, vmid: int, terminal: Terminal) -> None:
    host.run("pct", "stop", str(vmid))
    if host.run("pct", "destroy", str(vmid), "--purge", "1", timeout=LONG).exit_code == 0:
        terminal.say(f"Container {vmid} was removed again.")
    else:
        terminal.say(f"Container {vmid} holds no data, but could not be removed; try 'pct destroy {vmid}'.")
