"""Store the settings with which a job's supervisor connects to the Proxmox VE API.

The owner of the jobs folder writes the file: an agent that runs as root, or the privileged helper from its own
settings. The file holds a token, so that the token appears in no order, argument list or environment.
"""

import json
import os
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Protocol

from nanny_ops.errors import MachineError
from nanny_ops.machine.interface.verbs import ProxmoxAccess
from nanny_ops.machine.proxmox.pmxcfs import PMXCFS
from nanny_ops.machine.proxmox.task import Api
from nanny_ops.machine.system import atomic_file

NAME = "proxmox-access.json"
#: Maximum size of the file in bytes.
CAP = 64 * 1024
_FOREIGN = 0o077


class ApiClient(Api, Protocol):
    """A client that can be closed."""

    def close(self) -> None:
        """Close its connections."""


def connect(access: ProxmoxAccess) -> ApiClient:
    """Return a client; no request is sent yet. Raises ProxmoxError."""
    # Imported here, since it costs 80 ms of CPU and 5 MiB that a job without a plan does not need.
    from nanny_ops.machine.proxmox.client import Client

    return Client(access)


@dataclass(frozen=True, kw_only=True)
class JobAccess:
    """Settings of the API and the name of this node; an empty name stands for the node that responds."""

    access: ProxmoxAccess
    node: str = ""

    @property
    def pmxcfs(self) -> Path:
        """Return the mount point of the cluster file system."""
        return Path(self.access.pmxcfs_root or PMXCFS)


def path_of(jobs_dir: Path) -> Path:
    """Return the path of the file for a folder of jobs."""
    return jobs_dir.parent / NAME


def write(jobs_dir: Path, access: JobAccess | None) -> None:
    """Write the file, readable by its owner only, or remove it if ``access`` is None. Raises OSError."""
    path = path_of(jobs_dir)
    if access is None:
        path.unlink(missing_ok=True)
        return
    path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
    atomic_file.replace(path, json.dumps(asdict(access)).encode())


def read(jobs_dir: Path) -> JobAccess | None:
    """Read the file; return None if it does not exist.

    Raises MachineError if it cannot be read, is invalid, or is accessible to other users.
    """
    path = path_of(jobs_dir)
    try:
        descriptor = os.open(path, os.O_RDONLY | os.O_NOFOLLOW | os.O_CLOEXEC)
    except FileNotFoundError:
        return None
    except OSError as error:
        raise MachineError(f"{path} cannot be read: {error.strerror}.") from error
    with os.fdopen(descriptor, "rb") as file:
        status = os.fstat(descriptor)
        if status.st_uid != os.geteuid() or status.st_mode & _FOREIGN:
            raise MachineError(
                f"{path} holds a token: its owner must be this user and its mode 0600. The file is ignored."
            )
        try:
            values = json.loads(file.read(CAP))
            return JobAccess(access=ProxmoxAccess(**values["access"]), node=str(values["node"]))
        except (ValueError, KeyError, TypeError) as error:
            raise MachineError(f"{path} holds no valid settings for Proxmox VE: {type(error).__name__}.") from error
