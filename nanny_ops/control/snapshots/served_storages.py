"""Where the patch of a guest that serves a storage differs from other patches, and what its preview says."""

from collections.abc import Iterator
from dataclasses import replace

from nanny_ops.control.agents import capability
from nanny_ops.control.agents.store.agent_store import Agent
from nanny_ops.control.db.database import Tx
from nanny_ops.control.dependencies import storage_server
from nanny_ops.control.dependencies.storage_server import Served
from nanny_ops.control.fleet.store.proxmox_store import Guest
from nanny_ops.control.patch_records.spec import PatchSpec
from nanny_ops.protocol.patch_order import PatchOptions
from nanny_ops.protocol.pve.volume import named_storages


def with_served_storages(tx: Tx, spec: PatchSpec, guest: Guest | None) -> PatchSpec:
    """Return a spec with the storages that its guest serves."""
    if guest is None or spec.mode != "apply":
        return spec
    storages = storage_server.served_by(tx, guest.scope, guest.vmid).storages
    return replace(spec, served_storages=storages) if storages else spec


def describe_served_storages(
    served: Served, options: PatchOptions, agent: Agent | None, *, reboots: bool
) -> Iterator[str]:
    """Yield what the preview of a patch says; it is no warning of a schedule, since there is nothing to mend."""
    if not served.storages:
        return
    when = ", once no backup writes there" if agent and capability.is_current(agent) else ""
    words = [
        f"The guest serves {named_storages(served.storages)}, so no other target is patched at the same time{when}."
    ]
    if options.rollback == "auto" and options.protect.endswith("snapshot"):
        words.append("The guest is not rolled back automatically, because other guests could lose data.")
    if options.backup_storage in served.storages:
        words.append(f"The guest is not backed up to {options.backup_storage}.")
    if reboots and served.why_it_must_run:
        words.append(f"{served.why_it_must_run} While those guests are running, you must reboot this guest manually.")
    yield " ".join(words)


def served_storage_warnings(tx: Tx, agent: Agent, guest: Guest) -> Iterator[str]:
    """Yield what keeps these rules from working."""
    for name, server in storage_server.unresolved(tx, guest.scope).items():
        yield f"No node could resolve {server}, so only a guest of that name is taken to serve the storage {name}."
    if capability.is_nannyagent(agent) and storage_server.served_by(tx, guest.scope, guest.vmid).storages:
        yield "NannyAgent does not wait for backups to the storage that the guest serves."


def rollback_warnings(tx: Tx, guest: Guest) -> Iterator[str]:
    """Yield what the preview of a rollback by hand says."""
    if (served := storage_server.served_by(tx, guest.scope, guest.vmid)).storages:
        loss = "Data that other guests have stored on this guest's disks since the snapshot is discarded."
        yield f"The guest serves {named_storages(served.storages)}. {loss} {served.why_it_must_run}".rstrip()
