"""Where the patch of a guest that serves a storage differs from other patches, and what its preview says."""

from collections.abc import Iterator
from dataclasses import replace

from nanny_ops.control.agents.store.agent_store import Agent
from nanny_ops.control.db.database import Tx
from nanny_ops.control.dependencies import storage_server
from nanny_ops.control.dependencies.storage_server import Served
from nanny_ops.control.fleet.store.proxmox_store import Guest
from nanny_ops.control.patching.spec import PatchSpec
from nanny_ops.protocol.agents.feature import SERVED_STORAGES
from nanny_ops.protocol.patch_order import PatchOptions
from nanny_ops.protocol.pve.volume import named_storages


def apply(tx: Tx, spec: PatchSpec, agent: Agent, guest: Guest | None) -> PatchSpec:
    """Return a spec with the storages that its guest serves."""
    if guest is None or spec.mode != "apply":
        return spec
    storages = storage_server.served_by(tx, guest.scope, guest.vmid).storages
    return _for_agent(replace(spec, served_storages=storages), agent) if storages else spec


def refusal_by(agent: Agent, spec: PatchSpec) -> str:
    """Return why an order must not run on the agent to which it has followed its guest; empty if it may."""
    if not spec.served_storages or _for_agent(spec, agent) == spec:
        return ""
    return f"The guest serves a storage, and has moved to the older agent on {agent.hostname}; start the task again."


def _for_agent(spec: PatchSpec, agent: Agent) -> PatchSpec:
    """Keep an agent that ignores the storages from a rollback, and from trusting a backup that lies in the guest."""
    return spec if SERVED_STORAGES in agent.features else replace(spec, rollback="never", backup_max_age_hours=0)


def describe(served: Served, options: PatchOptions, agent: Agent | None, *, reboots: bool) -> Iterator[str]:
    """Yield what the preview of a patch says; it is no warning of a schedule, since there is nothing to mend."""
    if not served.storages:
        return
    when = ", once no backup writes there" if agent and SERVED_STORAGES in agent.features else ""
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


def warnings(tx: Tx, agent: Agent, guest: Guest) -> Iterator[str]:
    """Yield what keeps these rules from working."""
    for name, server in storage_server.unresolved(tx, guest.scope).items():
        yield f"No node could resolve {server}, so only a guest of that name is taken to serve the storage {name}."
    if SERVED_STORAGES not in agent.features and storage_server.served_by(tx, guest.scope, guest.vmid).storages:
        yield "Its agent does not wait for backups to the storage that it serves; update the agent."


def rollback_warnings(tx: Tx, guest: Guest) -> Iterator[str]:
    """Yield what the preview of a rollback by hand says."""
    if (served := storage_server.served_by(tx, guest.scope, guest.vmid)).storages:
        loss = "Data that other guests have stored on this guest's disks since the snapshot is lost."
        yield f"The guest serves {named_storages(served.storages)}. {loss} {served.why_it_must_run}".rstrip()
