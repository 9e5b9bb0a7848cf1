"""The user at the other end of a unix socket, as the kernel reports it (SO_PEERCRED), and who is allowed."""

import pwd
import socket
import struct
from dataclasses import dataclass

from nanny_ops.errors import SettingsError

_CREDENTIALS = struct.Struct("3i")


@dataclass(frozen=True)
class Peer:
    """The peer process at the time of connecting."""

    pid: int
    uid: int
    gid: int


@dataclass(frozen=True)
class Allowed:
    """The only user allowed to send verbs besides root, who needs no helper; ``gid`` may read outputs."""

    uid: int
    gid: int

    def permits(self, peer: Peer) -> bool:
        """Return whether a peer is allowed."""
        return peer.uid in (0, self.uid)


def peer_of(connection: socket.socket) -> Peer:
    """Return the credentials of the connected peer."""
    raw = connection.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, _CREDENTIALS.size)
    return Peer(*_CREDENTIALS.unpack(raw))


def allowed(user: str) -> Allowed:
    """Look up the allowed user by name or UID. Raises SettingsError for an unknown user."""
    try:
        entry = pwd.getpwuid(int(user)) if user.isdecimal() else pwd.getpwnam(user)
    except KeyError as error:
        raise SettingsError(f"The user '{user}' of the daemon is not known on this machine.") from error
    return Allowed(entry.pw_uid, entry.pw_gid)
