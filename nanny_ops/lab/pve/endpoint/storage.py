"""Endpoints for storages: their configuration, their status on a node, and their content."""

from collections.abc import Iterator
from dataclasses import replace
from typing import Any

from nanny_ops.lab.pve.api import Api, Route, Row
from nanny_ops.lab.pve.call import Call
from nanny_ops.lab.pve.refusal import Refusal
from nanny_ops.lab.pve.shape import storage as shape
from nanny_ops.lab.pve.state.storage import Storage, Volume
from nanny_ops.lab.pve.state.task import Worker

AUDIT_PRIVILEGES = ("Datastore.Audit", "Datastore.AllocateSpace")
#: What a guest's configuration calls its disks, by kind of guest.
_CONTENT = {"lxc": "rootdir", "qemu": "images"}


def configurations(api: Api, call: Call) -> Any:
    """Return the storages that the caller may see."""
    storages = api.cluster.storages.values()
    digest = shape.digest(storages)
    seen = [storage for storage in storages if call.caller.may_any(f"/storage/{storage.name}", AUDIT_PRIVILEGES)]
    wanted = call.text("type")
    return api.shuffled([shape.storage_conf(storage, digest) for storage in seen if wanted in {"", storage.kind}])


def configuration(api: Api, call: Call) -> Any:
    """Return one storage. Raises Refusal."""
    name = call.text("storage")
    if name not in api.cluster.storages:
        raise Refusal(500, f"storage '{name}' does not exist")
    return shape.storage_conf(api.cluster.storages[name], shape.digest(api.cluster.storages.values()))


def listing(api: Api, call: Call) -> Any:
    """Return a node's storages, by what they may hold and whether they are enabled there."""
    node = api.cluster.nodes[call.node]
    rows = []
    for storage in api.cluster.storages.values():
        row = shape.storage_row(storage, node)
        fits = not (wanted := call.text("content")) or set(wanted.split(",")) & set(storage.content)
        visible = call.text("storage") in {"", storage.name} and (row["enabled"] or not call.flag("enabled"))
        if fits and visible and call.caller.may_any(f"/storage/{storage.name}", AUDIT_PRIVILEGES):
            rows.append(row)
    return api.shuffled(rows)


def _find(api: Api, call: Call) -> Storage:
    storage = api.cluster.storages.get(call.text("storage"))
    if storage is None:
        raise call.parameter_error(storage="No such storage.")
    return storage


def status(api: Api, call: Call) -> Any:
    """Return the status of one storage on a node. Raises Refusal."""
    return shape.storage_status(_find(api, call), api.cluster.nodes[call.node])


def content(api: Api, call: Call) -> Any:
    """Return what is on a storage, as far as the caller may use it. Raises Refusal."""
    storage = _find(api, call)
    kind, vmid = call.text("content"), call.number("vmid")
    rows = [*_disks(api, call, storage), *_others(api, call, storage)]
    return [row for row in rows if kind in {"", row["content"]} and vmid in {0, row.get("vmid")}]


def change_volume(api: Api, call: Call) -> None:
    """Protect a backup, or lift its protection. Raises Refusal."""
    volumes, volume = _volume(api, call)
    volumes[volumes.index(volume)] = replace(volume, protected=call.flag("protected", default=volume.protected))


def delete_volume(api: Api, call: Call) -> Any:
    """Start a task that deletes a volume; it fails for a protected one. Raises Refusal."""
    (volumes, volume), storage = _volume(api, call), call.text("storage")

    def work(worker: Worker) -> None:
        if volume.protected:
            raise Refusal(500, f"cannot remove protected volume '{volume.volid.partition(':')[2]}' on '{storage}'")
        worker.log(f"Removed volume '{volume.volid}'")

    if not volume.protected:
        volumes.remove(volume)
    about = f"{volume.vmid}@{storage}" if volume.vmid else storage
    return api.tasks.begin(call.node, "imgdel", about, call.caller.who, work)


def _volume(api: Api, call: Call) -> tuple[list[Volume], Volume]:
    storage, name = _find(api, call), call.text("volume")
    volumes = storage.volumes_on(call.node)
    volume = next((item for item in volumes if item.volid in (name, f"{storage.name}:{name}")), None)
    if volume is None:
        raise Refusal(500, f"volume '{name}' does not exist")
    if volume.content != "backup" or not _may_use(call, storage, volume.vmid, "VM.Backup", "Datastore.AllocateSpace"):
        call.caller.need(f"/storage/{storage.name}", "Datastore.Allocate")
    return volumes, volume


def _disks(api: Api, call: Call, storage: Storage) -> Iterator[Row]:
    for guest in api.cluster.list_guests():
        if not (storage.shared or guest.node == call.node) or not _may_use(call, storage, guest.vmid, "VM.Config.Disk"):
            continue
        for volume in guest.volumes:
            if volume.storage == storage.name and volume.volid not in storage.lost:
                yield {
                    "volid": volume.volid,
                    "content": _CONTENT[guest.kind],
                    "format": volume.form,
                    "size": volume.size,
                    "used": volume.size // 4,
                    "parent": None,
                    "vmid": guest.vmid,
                    "ctime": int(guest.created_at),
                }


def _others(_api: Api, call: Call, storage: Storage) -> Iterator[Row]:
    """Yield templates, images and backups; a backup is visible only to callers that may back the guest up."""
    for volume in storage.volumes_on(call.node):
        backup = volume.content == "backup"
        if backup and not _may_use(call, storage, volume.vmid, "VM.Backup", "Datastore.AllocateSpace"):
            continue
        row: Row = {
            "volid": volume.volid,
            "content": volume.content,
            "format": volume.form,
            "size": volume.size,
            "ctime": volume.created,
        }
        row |= {"vmid": volume.vmid} if volume.vmid else {}
        row |= {"subtype": "lxc" if "-lxc-" in volume.volid else "qemu"} if backup else {}
        row |= {"protected": 1} if volume.protected else {}
        yield row | ({"notes": volume.notes} if volume.notes else {})


def _may_use(call: Call, storage: Storage, vmid: int, privilege: str, on_storage: str = "Datastore.Audit") -> bool:
    path = f"/storage/{storage.name}"
    if call.caller.may(path, "Datastore.Allocate"):
        return True
    return call.caller.may(path, on_storage) and call.caller.may(f"/vms/{vmid}", privilege)


_STORAGE = "/nodes/{node}/storage/{storage}"
ROUTES = (
    Route("GET", "/storage", configurations),
    Route("GET", "/storage/{storage}", configuration),
    Route("GET", "/nodes/{node}/storage", listing),
    Route("GET", f"{_STORAGE}/status", status),
    Route("GET", f"{_STORAGE}/content", content),
    Route("PUT", f"{_STORAGE}/content/{{volume}}", change_volume),
    Route("DELETE", f"{_STORAGE}/content/{{volume}}", delete_volume),
)
