"""Which settings of a container keep its clone from being isolated, and which changes isolate it; nothing is called."""

import re
from collections.abc import Iterator, Mapping
from typing import Any

from nanny_ops.protocol.logic.package_list import plain
from nanny_ops.protocol.pve.volume import disk_size

Conf = Mapping[str, Any]

#: Settings that lead to nothing outside the container. One that a later Proxmox VE adds is refused until it is here.
_HARMLESS = re.compile(
    r"arch|cmode|console|cores|cpulimit|cpuunits|debug|description|digest|entrypoint|env|features|hostname|lock|memory"
    r"|nameserver|onboot|ostype|parent|protection|searchdomain|snaptime|startup|swap|tags|timezone|tty|unprivileged"
    r"|meta|unused\d+|net\d+|rootfs|mp\d+"
)
_DISK, _NET = re.compile(r"rootfs|mp\d+"), re.compile(r"net\d+")
_VOLUME = re.compile(r"[A-Za-z][A-Za-z0-9._-]*:")
#: What would start a clone with its node, or keep it from being destroyed.
_DROPPED = ("onboot", "startup", "protection")


def obstacles(conf: Conf) -> Iterator[str]:
    """Yield a sentence for each setting by which a clone could reach something of its original or its node."""
    if not int(conf.get("unprivileged", 0)):
        yield "The container is privileged, so root in its clone could reach the node's devices."
    for key in sorted(conf):
        if re.fullmatch(r"dev\d+", key):
            yield f"The container has a device of the node ({key}), which its clone would get too."
        elif key == "hookscript":
            yield "The container has a hook script, which would run on the node for its clone too."
        elif key == "lxc":
            names = ", ".join(dict.fromkeys(plain(str(pair[0]))[:40] for pair in conf[key]))
            yield f"The container has raw LXC settings ({names[:200]}), which its clone would get too."
        elif _DISK.fullmatch(key) and not _VOLUME.match(str(conf[key])):
            yield f"The container mounts a directory or device of the node ({key}), which cannot be cloned."
        elif not _HARMLESS.fullmatch(key):
            yield f"The container has the setting '{plain(key)[:40]}', whose effect on a clone is not known."


def disks(conf: Conf) -> list[tuple[str, int]]:
    """Return the volume of each disk with its bytes; 0 if it has no size."""
    values = [str(value) for key, value in sorted(conf.items()) if _DISK.fullmatch(key)]
    return [(value.partition(",")[0], disk_size(value)) for value in values]


def changes(conf: Conf) -> dict[str, str]:
    """Return the parameters of the call that isolates a clone.

    An interface with ``link_down`` is plugged into no bridge. It keeps a fixed address, to which services may bind. It
    loses DHCP, for which the boot would wait, and its gateway, so that connections fail at once.
    """
    parameters = {}
    for key in filter(_NET.fullmatch, conf):
        options = {name: value for name, value in _options(conf[key]).items() if name not in ("gw", "gw6")}
        options |= {name: "manual" for name in ("ip", "ip6") if options.get(name) in ("dhcp", "auto")}
        parameters[key] = ",".join(f"{name}={value}" for name, value in (options | {"link_down": "1"}).items())
    if dropped := [key for key in _DROPPED if key in conf]:
        parameters["delete"] = ",".join(dropped)
    return parameters


def leaks(conf: Conf, vmid: int) -> list[str]:
    """Return why a clone with this configuration must not be started; empty if it is isolated."""
    plugged = [key for key in filter(_NET.fullmatch, conf) if _options(conf[key]).get("link_down") != "1"]
    # A linked clone has its base before its own name.
    foreign = [volume for volume, _size in disks(conf) if not re.search(rf"-{vmid}-[^/]*$", volume)]
    return [
        *obstacles(conf),
        *(f"Its interface {key} is connected." for key in plugged),
        *(f"Its disk {plain(volume)} is not its own." for volume in foreign),
        *(f"It has {key}." for key in _DROPPED if key in conf),
    ]


def _options(value: object) -> dict[str, str]:
    return dict(part.partition("=")[::2] for part in str(value).split(",") if "=" in part)
