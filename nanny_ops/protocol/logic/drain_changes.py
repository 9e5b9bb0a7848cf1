"""The settings that a maintenance changes for a while, and the words for all that a stopped one has left."""

from collections.abc import Iterable

from nanny_ops.protocol.maintenance import MaintenanceNode

NOOUT, HA_MODE = "noout", "ha-mode"
#: Prefixes of a guest's ID: its option ``onboot`` is switched off; its HA resource is set to ``ignored``.
ONBOOT, IGNORED = "onboot:", "ignored:"
#: Prefixes of what is switched off in HA: the failback of a group or resource; an option of the scheduler.
FAILBACK, REBALANCE = "failback:", "rebalance:"
SETTINGS = {
    NOOUT: "Ceph's flag noout",
    HA_MODE: "the HA maintenance mode",
    ONBOOT: "onboot off for guest {}",
    IGNORED: "the HA state ignored of guest {}",
    FAILBACK: "failback off for {}",
    REBALANCE: "{} off",
}
_NO_RECOVERY = "which prevents recovery from the loss of a disk"
_UNSET_NOOUT = "run 'ceph osd unset noout'"


def names(settings: Iterable[str]) -> list[str]:
    """Return the words for settings."""
    return [
        text.format(setting.removeprefix(prefix))
        for prefix, text in SETTINGS.items()
        for setting in sorted(settings)
        if setting.startswith(prefix)
    ]


def left(nodes: Iterable[MaintenanceNode]) -> list[str]:
    """Return sentences on each setting and guest that is not as before the maintenance, by the node's last answer."""
    return [sentence for node in nodes if node.drained for sentence in (*_settings(node), *_guests(node))]


def _settings(node: MaintenanceNode) -> list[str]:
    settings = node.changed_settings
    if settings is None:
        return [
            f"{node.name} may still be in HA maintenance mode.",
            f"Ceph, if used, may still have the flag noout, {_NO_RECOVERY}; to clear the flag, {_UNSET_NOOUT}.",
            *node.notes,
        ]
    found = []
    if NOOUT in settings:
        found.append(
            f"Ceph's flag noout is still set, {_NO_RECOVERY}; "
            f"if {node.name} does not clear the flag after its reboot or the halt, {_UNSET_NOOUT}."
        )
    if HA_MODE in settings:
        found.append(f"{node.name} is still in HA maintenance mode.")
    if others := names(set(settings) - {NOOUT, HA_MODE}):
        found.append(f"Still changed for {node.name}: {', '.join(others)}.")
    return found


def _guests(node: MaintenanceNode) -> list[str]:
    away: dict[str, list[str]] = {}
    for guest in node.guests:
        if guest.location not in ("", node.name):
            away.setdefault(guest.location, []).append(str(guest.vmid))
    found = [f"Guests of {node.name} last seen on {place}: {', '.join(away[place])}." for place in sorted(away)]
    moving = [str(guest.vmid) for guest in node.guests if guest.target and guest.location == node.name]
    if moving and node.changed_settings is None:
        found.append(f"Guests that may have left {node.name}: {', '.join(moving)}.")
    return found
