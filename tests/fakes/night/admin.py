"""The admin of a simulated cluster, who carries out acts and keeps the truth about who is who.

A guest that is restored over itself, or after it was destroyed, is the same guest. One that is restored beside its
original is a copy, and keeps what was said of the original. Nothing was said of a clone or of a created guest.
"""

import asyncio
import itertools
from copy import deepcopy
from dataclasses import replace
from functools import partial
from typing import NamedTuple

from nanny_ops.errors import ValidationFailed
from tests.fakes.night.acts import Act, Verb
from tests.fakes.night.cluster import BACKUPS, TEMPLATE, Client, NightCluster
from tests.fakes.night.commands import Commands
from tests.fakes.night.guest import BOOT, LIBRARY, Disk, Inside
from tests.fakes.night.node import READING
from tests.fakes.night.plane import Plane
from tests.fakes.night.scenario import NODES

_NAME = {"lxc": "hostname", "qemu": "name"}
#: Seconds for which the admin waits for a patch by hand.
_PATIENCE = 3600


class _Backup(NamedTuple):
    volid: str
    storage: str
    disk: Disk
    uid: str


class Admin:
    """Uses Proxmox VE's API and the product's commands, as a person would."""

    def __init__(self, cluster: NightCluster, plane: Plane) -> None:
        self.cluster = cluster
        self.plane = plane
        self.commands = Commands(plane, cluster.scenario)
        self._backups: dict[str, _Backup] = {}
        self._unused = itertools.count(110)
        #: Whether Proxmox VE was changed since the last wait.
        self._has_changed = False

    async def spend_day(self, acts: tuple[Act, ...]) -> None:
        """Carry out acts. Before a command, the admin waits until the product can list the guests as they are."""
        stage = self.cluster.stage
        in_proxmox = {
            Verb.CREATE: self._create,
            Verb.DESTROY: self._destroy,
            Verb.CLONE: self._clone,
            Verb.BACK_UP: self._back_up,
            Verb.RESTORE: self._restore,
            Verb.RENAME: self._rename,
            Verb.ROLL_BACK: self._roll_back,
        }
        for act in acts:
            if act.verb not in in_proxmox:
                await self._await_reading()
            stage.tell(f"ADMIN {act}")
            if act.verb in in_proxmox:
                await stage.spawn("admin", partial(in_proxmox[act.verb], self.cluster.named(act.guest), act)).task
                self._has_changed |= act.verb is not Verb.BACK_UP
            elif act.verb is Verb.AWAIT_CHECKS:
                await self._await_checks()
            elif act.verb is not Verb.WAIT:
                await self._command(act)
        await self._await_reading()

    async def _await_checks(self) -> None:
        entries = [guest.entry for guest in self.cluster.guests.values()]
        by_node = ([entry for entry in entries if entry.node == node] for node in self.cluster.scenario.nodes)
        for some in itertools.zip_longest(*by_node):
            self.plane.check_for_updates([entry for entry in some if entry is not None])
            while self.plane.has_work():
                await asyncio.sleep(2)

    async def _command(self, act: Act) -> None:
        """Give a command. The product may refuse one that would leave no guest to patch; nothing was said then."""
        try:
            if act.verb is Verb.PATCH:
                await self._patch(self.cluster.named(act.guest))
            elif act.verb is Verb.RENEW_SCHEDULE:
                self._renew_schedule()
            else:
                self._say(act.verb, self.cluster.named(act.guest))
        except ValidationFailed as error:
            if error.details.get("field") != "select":
                raise
            self.cluster.stage.tell(f"the command is refused: {error.message}")

    async def _await_reading(self) -> None:
        if self._has_changed:
            await asyncio.sleep(READING + 10)
        self._has_changed = False

    def _say(self, verb: Verb, guest: Inside) -> None:
        word, vmid = guest.word, guest.entry.vmid
        if verb is Verb.EXCLUDE:
            self.commands.exclude(vmid)
            word.is_excluded = True
        elif verb is Verb.HOLD:
            self.commands.hold(vmid, LIBRARY)
            word.holds |= {LIBRARY}
        elif verb is Verb.UNTICK:
            self.commands.add_to_schedule("exclude", vmid)
            word.is_unticked = True
        else:
            self.commands.add_to_schedule("select", vmid)
            word.is_selected = True

    async def _patch(self, guest: Inside) -> None:
        self.commands.patch(guest.name, guest.entry.vmid)
        async with asyncio.timeout(_PATIENCE):
            await asyncio.sleep(30)
            while self.plane.has_work():
                await asyncio.sleep(30)

    def _renew_schedule(self) -> None:
        """Make the schedule anew with the same ticks; a guest that is gone cannot be ticked."""
        guests = self.cluster.guests
        self.commands.renew_schedule(
            selected=[vmid for vmid in guests if guests[vmid].word.is_selected],
            unticked=[vmid for vmid in guests if guests[vmid].word.is_unticked],
        )
        for guest in self.cluster.everyone:
            if not self.cluster.has(guest):
                guest.word = replace(guest.word, is_unticked=False, is_selected=False)

    def _create(self, model: Inside, act: Act) -> None:
        kind, vmid, node = model.entry.kind, self._vmid(act), self.cluster.stage.random.choice(NODES)
        disk = f"{model.storage}:4"
        settings = {"scsi0": disk, "net0": "virtio,bridge=vmbr0", "agent": "1", "ostype": "l26"}
        if kind == "lxc":
            settings = {"rootfs": disk, "net0": "name=eth0,bridge=vmbr0,ip=dhcp", "ostemplate": TEMPLATE}
            settings |= {"unprivileged": "1", "features": "nesting=1"}
        self._task(node, "POST", kind, vmid=vmid, onboot=1, **settings, **{_NAME[kind]: act.name or act.new})
        self._arrive(self.cluster.add(self.cluster.state.guests[vmid], act.new, service=act.new))

    def _destroy(self, guest: Inside, _act: Act) -> None:
        entry = guest.entry
        conf = dict(entry.conf)
        self._stop(guest)
        self._task(entry.node, "DELETE", f"{entry.kind}/{entry.vmid}", purge=1)
        guest.entry = replace(entry, conf=conf)  # the truth keeps its name
        guest.news = ""
        del self.cluster.guests[entry.vmid]

    def _clone(self, source: Inside, act: Act) -> None:
        vmid = self._vmid(act)
        self._stop(source)
        self._post(source, "clone", newid=vmid, full=1, **{_NAME[source.entry.kind]: act.name or act.new})
        self._start(source)
        clone = self._offspring(source, vmid, act.new, source.disk)
        if clone.entry.kind == "lxc":  # Proxmox VE empties it only in a container
            clone.disk.machine_id = self.cluster.new_machine_id()
        self._arrive(clone)

    def _back_up(self, guest: Inside, _act: Act) -> None:
        self._task(guest.entry.node, "POST", "vzdump", vmid=guest.entry.vmid, storage=BACKUPS)
        volid = self.cluster.state.storages[BACKUPS].volumes[""][-1].volid
        self._backups[guest.label] = _Backup(volid, guest.storage, deepcopy(guest.disk), guest.entry.uid)

    def _restore(self, original: Inside, act: Act) -> None:
        cluster, backup = self.cluster, self._backups[original.label]
        kind, vmid, node = original.entry.kind, self._vmid(act), cluster.stage.random.choice(NODES)
        how: dict[str, object] = (
            {"restore": 1, "ostemplate": backup.volid} if kind == "lxc" else {"archive": backup.volid}
        )
        if act.name:
            how[_NAME[kind]] = act.name
        if overwritten := cluster.guests.get(vmid):
            self._stop(overwritten)
            node = overwritten.entry.node
            how["force"] = 1
            if overwritten.entry.uid not in ("", backup.uid):  # Proxmox VE 9.3 refuses to overwrite it
                self._task(node, "DELETE", f"{overwritten.entry.kind}/{vmid}", purge=1)
        self._task(node, "POST", kind, vmid=vmid, storage=backup.storage, unique=int(act.is_unique), **how)
        cluster.guests.pop(vmid, None)
        if cluster.has(original):
            guest = self._offspring(original, vmid, act.new, backup.disk)
            guest.word = replace(original.word)
            guest.reject(original.disk, original)
            if guest.word.restrains:
                guest.news = f"it is a copy of {original.label}"
        else:
            guest = cluster.guests[vmid] = original
            before = guest.disk
            guest.entry = cluster.state.guests[vmid]
            guest.disk = deepcopy(backup.disk)
            guest.snapshots.clear()
            guest.reject(before)
        self._arrive(guest)

    def _rename(self, guest: Inside, act: Act) -> None:
        entry = guest.entry
        path = f"nodes/{entry.node}/{entry.kind}/{entry.vmid}/config"
        Client(self.cluster, entry.node).put(path, **{_NAME[entry.kind]: act.name})

    def _roll_back(self, guest: Inside, _act: Act) -> None:
        if not guest.restore_points:
            self.cluster.stage.tell(f"{guest.name} has no snapshot")
            return
        self._post(guest, f"snapshot/{list(guest.restore_points)[-1]}/rollback")
        guest.reject_by_rollback()
        self._start(guest)

    def _offspring(self, source: Inside, vmid: int, label: str, disk: Disk) -> Inside:
        guest = self.cluster.add(self.cluster.state.guests[vmid], label, service=source.service, harm=source.harm)
        guest.disk = deepcopy(disk)
        guest.lookalikes.append(source)
        return guest

    def _arrive(self, guest: Inside) -> None:
        """Start a guest that has appeared, and note whom it can be mistaken for."""
        guest.entry.behaviour.address = f"192.0.2.{guest.entry.vmid}"
        for other in self.cluster.everyone:
            if other is not guest and (other.entry.vmid == guest.entry.vmid or other.name == guest.name):
                guest.lookalikes.append(other)
        previous = self.cluster.last_in.get(guest.entry.vmid, guest)
        if previous is not guest and previous.word.restrains and not self.cluster.has(previous):
            guest.news = f"it has replaced {previous.label}"
        self.cluster.last_in[guest.entry.vmid] = guest
        self.cluster.stage.tell(f"{guest.label} is {guest.name} ({guest.entry.vmid}) now")
        self._start(guest)

    def _vmid(self, act: Act) -> int:
        return self.cluster.named(act.place).entry.vmid if act.place else next(self._unused)

    def _start(self, guest: Inside) -> None:
        self._post(guest, "status/start")
        self.cluster.stage.sleep(BOOT[guest.entry.kind])

    def _stop(self, guest: Inside) -> None:
        if guest.started_at is not None:
            self._post(guest, "status/stop")

    def _post(self, guest: Inside, action: str, **parameters: object) -> None:
        self._task(guest.entry.node, "POST", f"{guest.entry.kind}/{guest.entry.vmid}/{action}", **parameters)

    def _task(self, node: str, method: str, path: str, /, **parameters: object) -> None:
        client = Client(self.cluster, node)
        status = client.finish(client.ask(method, f"nodes/{node}/{path}", parameters))
        assert status == "OK", f"{method} {path}: {status}"
