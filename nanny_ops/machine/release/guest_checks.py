"""What Proxmox VE must offer for a guest's next release: a snapshot, nesting, and nodes that can start it."""

import re
import time
from collections.abc import Iterator

from nanny_ops.errors import ProxmoxError
from nanny_ops.machine.procedure import preflight
from nanny_ops.machine.procedure.node_limits import FIRST_TO_START, first_to_start
from nanny_ops.machine.procedure.pve_guest import PveGuest
from nanny_ops.machine.procedure.step_error import StepFailed
from nanny_ops.machine.proxmox import ha, node, snapshot, zfs
from nanny_ops.machine.release.check import found
from nanny_ops.protocol.readiness import Check, Level


def checks(pve: PveGuest | None, release: tuple[str, str], *, has_systemd: bool) -> Iterator[Check]:
    """Yield what is found for a guest that goes to ``release``, a distribution and its version."""
    reason = "Jobs on this node have no access to its API."
    try:
        if pve is not None:
            yield from _checks(pve, release, has_systemd=has_systemd)
            return
    except ProxmoxError as error:
        reason = error.message
    except StepFailed as error:
        reason = error.problem.reason
    text = f"Proxmox VE could not be asked about snapshots and the settings of the guest. {reason}"
    yield found("proxmox-api", "unknown", text, "Run 'nanny-agent status' on the node.")


def _checks(pve: PveGuest, release: tuple[str, str], *, has_systemd: bool) -> Iterator[Check]:
    guest = pve.find()
    if not snapshot.possible(pve.api, guest):
        text = f"No snapshot is possible, so a failed upgrade could not be rolled back.{preflight.why_no_snapshot(pve)}"
        yield found("no-snapshot", "blocker", text, "Move the guest to a storage with snapshots, or make a backup.")
    else:
        yield from _other_snapshots(pve)
    if guest.kind != "lxc":
        return
    features = str(pve.api.get(f"{guest.path}/config").get("features") or "")
    if has_systemd and not re.search(r"(?:^|,)nesting=(?:1|on|yes|true)(?:,|$)", features):
        wanted = ",".join([*(word for word in features.split(",") if word and "nesting" not in word), "nesting=1"])
        text = "The container lacks the feature nesting, without which units of the new systemd fail to start."
        yield found("nesting", "blocker", text, f"Run 'pct set {pve.vmid} --features {wanted}' and restart it.")
    if release in FIRST_TO_START:
        moves_by_itself = ha.manages(pve.status())
        for name in sorted(str(row["node"]) for row in pve.api.get("nodes")):
            yield from _node(pve, name, release, matters=name == pve.node or moves_by_itself)


def _other_snapshots(pve: PveGuest) -> Iterator[Check]:
    """Yield a finding if another tool's next snapshot of ZFS would close the way back."""
    options, guest = snapshot.storage_options(pve.api), pve.find()
    if not any(map(zfs.pool_of, options.values())):
        return
    used = snapshot.storages_of(guest, pve.api.get(f"{guest.path}/config"))
    try:
        series = zfs.series_by_guest([options[name] for name in used if name in options], time.time())
    except ProxmoxError as error:
        yield found("other-snapshots", "attention", error.message, "Run 'zfs list -t snapshot' on the node.")
        return
    if patterns := series.get(str(pve.vmid)):
        text = f"Another tool makes ZFS snapshots of its disks ({', '.join(patterns)}); the next prevents a rollback."
        yield found(
            "other-snapshots", "attention", text, "Exclude its disks in that tool while you may want to roll back."
        )


def _node(pve: PveGuest, name: str, release: tuple[str, str], *, matters: bool) -> Iterator[Check]:
    """Check one node; one to which only a person would move the guest does not refuse the upgrade."""
    try:
        version = node.versions(pve.api.get(f"nodes/{name}/apt/versions"))["versions"].get("pve-container", "")
    except ProxmoxError:
        version = ""
    numbers = tuple(int(number) for number in re.findall(r"\d+", version)[:3])
    first = first_to_start(numbers, release)
    remedy = f"Update node {name}." if matters else f"Update node {name} before the guest moves there."
    level: Level = "blocker" if numbers else "unknown"
    if not numbers:
        text = f"The version of pve-container on node {name} could not be read."
    elif numbers < first:
        text = (
            f"Node {name} has pve-container {version}, which refuses to start {release[0].title()} {release[1]}; "
            f"it needs {'.'.join(map(str, first))}."
        )
    else:
        return
    yield found("pve-container", level if matters else "attention", text, remedy, after=not matters)
