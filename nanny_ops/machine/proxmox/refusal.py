"""Map error messages of Proxmox VE, from responses and from tasks, to exceptions."""

import re

from nanny_ops.errors import (
    GuestAgentForbids,
    GuestAgentOff,
    GuestAgentSilent,
    GuestLocked,
    GuestProgramLost,
    GuestProgramMissing,
    GuestRunning,
    GuestStopped,
    NoQuorum,
    ProxmoxError,
    ProxmoxGone,
    SnapshotHeld,
    SnapshotImpossible,
    SnapshotInTheWay,
    SnapshotNeeded,
)

#: Patterns of Proxmox VE's messages, with exception and message for users; the first match counts.
ERRORS: tuple[tuple[str, type[ProxmoxError], str], ...] = (
    (r"Configuration file '\S+' does not exist", ProxmoxGone, "the guest does not exist on that node."),
    (r"(?:CT|VM) is locked \((?P<lock>[\w-]+)\)", GuestLocked, "the guest is locked ({lock})."),
    (
        r"Failed to obtain guest migration lock|can't lock file '\S+' - got timeout|got lock request timeout",
        GuestLocked,
        "another task of the guest is running.",
    ),
    (
        r"no quorum|unable to open file '/etc/pve/\S+' - Permission denied",
        NoQuorum,
        "the cluster has no quorum, so nothing can be changed or started.",
    ),
    (
        r"has dependent (?:clones|snapshots)|dataset is busy|Directory not empty|Logical volume \S+ (?:is )?in use",
        SnapshotNeeded,
        "something depends on the snapshot, such as a linked clone.",
    ),
    (
        r"can't rollback, '(?P<name>[^']+)' is not most recent snapshot on '(?P<volume>[^']+)'",
        SnapshotInTheWay,
        (
            "{volume} can only be rolled back to its newest snapshot; remove those newer than {name} first. "
            "On ZFS, 'zfs list -t snapshot' also shows those that Proxmox VE does not list."
        ),
    ),
    (
        r"snapshot '(?P<name>[^']+)' needed by replication job '(?P<job>[\d-]+)'",
        SnapshotHeld,
        "snapshot {name} stays until the replication {job} has run again; 'pvesr schedule-now {job}' starts that.",
    ),
    (r"snapshot feature is not available", SnapshotImpossible, "the guest's storage does not support snapshots."),
    (r"(?:CT|VM) \d+ already running", GuestRunning, "the guest is already running."),
    (
        r"No QEMU guest agent configured",
        GuestAgentOff,
        "the QEMU guest agent is disabled in the VM's options; enable it and restart the VM.",
    ),
    (
        r"QEMU guest agent is not running|q(?:mp|ga) command 'guest-[\w-]+' failed - (?:got timeout|unable to connect)",
        GuestAgentSilent,
        "the QEMU guest agent does not respond; install qemu-guest-agent in the VM, or wait until it has started.",
    ),
    (
        r"guest-[\w-]+ has been disabled",
        GuestAgentForbids,
        "the guest agent's configuration in the VM (block-rpcs or allow-rpcs) forbids this.",
    ),
    (
        r"Failed to execute child process|[Ff]ailed to exec",
        GuestProgramMissing,
        "the program cannot be started in the VM; check that it is installed.",
    ),
    (
        r"Agent error: (?:Invalid parameter 'pid'|PID \S+ does not exist)",
        GuestProgramLost,
        "the guest agent does not know that program any more.",
    ),
    (r"(?:CT|VM|container) '?\d+'? (?:is )?not running", GuestStopped, "the guest is not running."),
)
_COMPILED = tuple((re.compile(pattern), error, sentence) for pattern, error, sentence in ERRORS)


def to_error(text: str, subject: str, **details: object) -> ProxmoxError | None:
    """Return the exception for a message of Proxmox VE, None if no pattern matches.

    ``subject`` begins the new message; ``details`` are stored in the exception, with the name of a lock, if any.
    """
    for pattern, error, message in _COMPILED:
        if match := pattern.search(text):
            return error(f"{subject}: {message.format(**match.groupdict())}", **details, **match.groupdict())
    return None
