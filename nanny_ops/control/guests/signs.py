"""The signs by which a guest is recognised, as its configuration has them.

The machine ID is not among them: clones of a template often share it, and only a job in a running guest can read it.
"""

import re
from collections.abc import Mapping
from dataclasses import dataclass, replace
from typing import Any

_MAC_ADDRESS = re.compile(r"(?:[0-9a-f]{2}:){5}[0-9a-f]{2}")
#: Under these locks Proxmox VE is still writing the configuration of a new, cloned or restored guest.
_UNFINISHED = frozenset({"create", "clone"})


@dataclass(frozen=True, kw_only=True)
class Signs:
    """The column ``signs`` of a guest. An empty sign is unknown, and neither agrees nor differs."""

    #: Since Proxmox VE 9.3. It outlasts moves, rollbacks and most restores; a clone gets its own.
    uid: str = ""
    name: str = ""
    #: That of the first network device.
    mac_address: str = ""
    #: Of a VM. A clone has another UUID; a restore keeps the time of creation, and the UUID unless it is "unique".
    uuid: str = ""
    ctime: int = 0
    #: No sign, but a restore can take a tag away on which the admin relies.
    tags: str = ""
    #: The tasks that began until this second are accounted for.
    since: int = 0
    #: Whether the guest was missing from a complete list since these signs were read.
    was_gone: bool = False
    #: The id of the guest beside which it was restored.
    copy_of: str = ""

    @property
    def known(self) -> list[str]:
        """Return the values by which the guest can be looked up."""
        return [sign for sign in (self.uid, self.name, self.mac_address, self.uuid) if sign]

    @property
    def is_blank(self) -> bool:
        """Return whether nothing is known by which the guest could be recognised."""
        return not self.known

    def over(self, old: "Signs") -> "Signs":
        """Return these signs, with the old ones in place of those that are unknown now."""
        return replace(
            self,
            uid=self.uid or old.uid,
            name=self.name or old.name,
            mac_address=self.mac_address or old.mac_address,
            uuid=self.uuid or old.uuid,
            ctime=self.ctime or old.ctime,
            copy_of=old.copy_of,
        )


def read(vmid: int, name: str, tags: str, body: Mapping[str, Any]) -> Signs:
    """Return the signs in the reported body of a guest."""
    if body.get("lock") in _UNFINISHED:
        return Signs()
    address = _MAC_ADDRESS.search(str(body.get("net0") or "").lower())
    is_nameless = name in {f"CT{vmid}", f"VM{vmid}", f"VM {vmid}"}
    uid, uuid, ctime = body.get("uid"), body.get("uuid"), body.get("ctime")
    if "ostype" in body and not (address or uuid):  # its configuration was read, and has no better sign
        is_nameless = False
    return Signs(
        uid=uid if isinstance(uid, str) and uid.isprintable() else "",
        name="" if is_nameless else name,
        mac_address=address[0] if address else "",
        uuid=uuid if isinstance(uuid, str) and uuid.isprintable() else "",
        ctime=ctime if isinstance(ctime, int) else 0,
        tags=tags,
    )
