"""The releases of applications that a guest leaves, because they have broken it or another guest.

An updater cannot be told a version. So it is not started while the newest release is a suspect. While the newest is
unknown, it may be the suspect still, and only the guest that was broken goes without it.
"""

from nanny_ops.control.fleet.store.patch_status_store import Upkeep
from nanny_ops.control.patching.failure.held_versions import HeldBack
from nanny_ops.control.patching.store.offered_store import Version
from nanny_ops.control.patching.updater import UNKNOWN_VERSION
from nanny_ops.control.updaters import status as application_status
from nanny_ops.protocol.updater import as_package


def of(held_back: HeldBack, status: Upkeep | None) -> list[Version]:
    """Return the suspects that the updaters of a guest would install, or may."""
    if status is None or not held_back.suspects:
        return []
    place = (status.scope, status.target)
    own = held_back.on(place, held_back.of(place).search.held)
    found: list[Version] = []
    for item in application_status.of(status):
        name, known = as_package(item.updater.name), item.status
        if known.state == "pending":
            found += held_back.on(place, [(name, known.newest)])
            found += [version for version in own if version == (name, UNKNOWN_VERSION)]
        elif known.may_have_update:
            found += [version for version in own if version[0] == name]
    return found
