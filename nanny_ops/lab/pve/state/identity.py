"""The settings that tell guests apart, and how Proxmox VE renews them.

A clone and a restore with ``unique`` get new MAC addresses and a new UUID in ``smbios1``. Each clone, restore and
rollback renews ``vmgenid``. Only a creation writes ``meta``. A container has MAC addresses and none of the others.
"""

import random
import uuid

from nanny_ops.lab.pve.state import setting
from nanny_ops.lab.pve.state.guest import Conf, Kind

#: The version of QEMU in the recordings of each release.
_QEMU = {"8.4": "7.2.22", "9.2": "10.0.13"}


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


def _uuid(rng: random.Random) -> str:
    return str(uuid.UUID(int=rng.getrandbits(128), version=4))
