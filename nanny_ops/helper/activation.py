"""Socket activation: the listening socket passed by systemd (sd_listen_fds(3), without libsystemd)."""

import socket
from collections.abc import MutableMapping

from nanny_ops.errors import SettingsError

#: The first file descriptor that systemd passes.
FIRST = 3


def listener(environ: MutableMapping[str, str], pid: int, first: int = FIRST) -> socket.socket:
    """Return the socket and remove its variables from the environment, which jobs inherit. Raises SettingsError."""
    named, count = environ.pop("LISTEN_PID", ""), environ.pop("LISTEN_FDS", "")
    environ.pop("LISTEN_FDNAMES", None)
    if named != str(pid) or count != "1":
        raise SettingsError("The helper is started by its socket: systemctl start nanny-agent-helper.socket")
    try:
        found = socket.socket(fileno=first)
    except OSError as error:
        raise SettingsError(f"The passed file descriptor is not a socket: {error.strerror}.") from error
    if (found.family, found.type) != (socket.AF_UNIX, socket.SOCK_STREAM) or not _listens(found):
        found.close()
        raise SettingsError("The passed socket is not a listening unix stream socket.")
    found.set_inheritable(False)
    return found


def _listens(found: socket.socket) -> bool:
    return bool(found.getsockopt(socket.SOL_SOCKET, socket.SO_ACCEPTCONN))
