"""The settings that tell guests apart, and how Proxmox VE renews them.

A clone and a restore with ``unique`` get new MAC addresses and a new UUID in ``smbios1``. Each clone, restore and
rollback renews ``vmgenid``. Before 9.3 only the creation of a VM writes ``meta``, and a container has only its MAC
addresses. Since 9.3 each guest has a ``uid`` in ``meta``, which neither a clone nor a rollback copies.
"""

import base64
import hashlib
import random
import uuid

from nanny_ops.lab.pve.state import setting
from nanny_ops.lab.pve.state.guest import Conf, Guest, Kind

#: The version of QEMU in each release.
_QEMU = {"8.4": "7.2.22", "9.2": "10.0.13", "9.3": "11.1.3"}


def of_new_machine(release: str, now: float, rng: random.Random) -> Conf:
    """Return the settings that the creation of a virtual machine adds; ``now`` in seconds since the epoch."""
    meta = f"creation-qemu={_QEMU[release]},ctime={int(now)}"
    return {"meta": meta, "smbios1": f"uuid={_uuid(rng)}", "vmgenid": _uuid(rng)}


def make_unique(kind: Kind, conf: Conf, rng: random.Random) -> None:
    """Replace the MAC addresses, and the UUID in ``smbios1`` if there is that setting."""
    for key in filter(setting.is_network, conf):
        conf[key] = setting.with_mac(kind, setting.without_mac(str(conf[key])), setting.fresh_mac(rng))
    if "smbios1" in conf:
        others = [part for part in str(conf["smbios1"]).split(",") if part and not part.startswith("uuid=")]
        conf["smbios1"] = ",".join(sorted([*others, f"uuid={_uuid(rng)}"]))


def renew_generation(conf: Conf, rng: random.Random) -> None:
    """Replace ``vmgenid``, unless the guest has none or has it switched off."""
    if str(conf.get("vmgenid", "0")) != "0":
        conf["vmgenid"] = _uuid(rng)


def uid_in(conf: Conf) -> str:
    """Return the ``uid`` of a configuration; empty without one."""
    return _meta(conf).get("uid", "")


def new_uid(seed: str) -> str:
    """Return 20 characters of base32, which follow from a seed so that a simulation can be repeated."""
    return base64.b32encode(hashlib.sha256(seed.encode()).digest()).decode().lower()[:20]


def write_uid(guest: Guest) -> None:
    """Put a guest's own identity into ``meta``, in place of one that came with copied settings."""
    members = _meta(guest.conf) | {"uid": guest.uid, "rtime": str(int(guest.created_at * 1000))}
    guest.conf["meta"] = ",".join(f"{name}={value}" for name, value in sorted(members.items()))


def _meta(conf: Conf) -> dict[str, str]:
    return dict(part.partition("=")[::2] for part in str(conf.get("meta", "")).split(",") if part)


def _uuid(rng: random.Random) -> str:
    return str(uuid.UUID(int=rng.getrandbits(128), version=4))
