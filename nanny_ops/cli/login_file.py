"""The file in which ``nanny-ops login`` keeps a session."""

import json
from dataclasses import asdict, dataclass
from pathlib import Path

from nanny_ops.cli import private_file
from nanny_ops.errors import SettingsError


@dataclass(frozen=True)
class Credential:
    """A control plane, and the token of a person there."""

    url: str
    token: str
    #: The one team that requests are for, by name or id; empty for all of the user's teams.
    team: str = ""
    #: Renews the token; empty for a token that does not belong to a session.
    refresh_token: str = ""


def write(path: Path, credential: Credential) -> None:
    """Write the file atomically with mode 0600. Raises OSError."""
    private_file.write(path, json.dumps(asdict(credential)))


def read(path: Path) -> Credential | None:
    """Return what is in the file, None where there is none. Raises SettingsError."""
    try:
        values = json.loads(path.read_text())
        return Credential(
            *(str(values[name]) for name in ("url", "token")),
            *(str(values.get(name, "")) for name in ("team", "refresh_token")),
        )
    except FileNotFoundError:
        return None
    except (OSError, ValueError, KeyError, TypeError) as error:
        raise SettingsError(f"{path} cannot be read; run 'nanny-ops login' to replace it.") from error
