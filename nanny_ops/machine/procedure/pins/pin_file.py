"""Write the pin file of a target."""

from dataclasses import dataclass, field
from pathlib import PurePath

from nanny_ops.errors import MachineError
from nanny_ops.machine.procedure.target_query import Commands
from nanny_ops.patch_scripts.assembled import FOLDER, compact
from nanny_ops.protocol.logic.package_list import plain
from nanny_ops.protocol.pins import MAX_PINS, PIN_FILE, is_exact

SECONDS = 120
#: Sets the variables that the functions otherwise get from ``apt.sh``, and calls them.
_MAIN = """
export LC_ALL=C
set -f
eval "$(apt-config shell native APT::Architecture preferences Dir::Etc::preferences/f \
    preference_parts Dir::Etc::preferencesparts/d)"
: "${preference_parts:?apt-config does not answer}"
dpkg=$(command -v dpkg-query)
dpkg=${dpkg%-query}
set_pins "$@" && effective_pins
"""


@dataclass(frozen=True, kw_only=True)
class Content:
    """What the file is to have; ``set_pins`` in the script explains the three kinds."""

    add: list[str] = field(default_factory=list)
    keep: list[str] = field(default_factory=list)
    offered: list[str] = field(default_factory=list)

    def arguments(self) -> list[str]:
        """Return the arguments of ``set_pins``, the most important first."""
        kinds = {"keep": self.keep, "add": self.add, "offered": self.offered}
        return [f"{kind}={pin}" for kind, pins in kinds.items() for pin in dict.fromkeys(pins) if is_exact(pin)]


def write(target: Commands, content: Content) -> list[str]:
    """Write as many pins as one call takes, and return those that apt then obeys. Raises MachineError."""
    argv = ["sh", "-c", _script(), "sh"]
    room = target.max_arguments - sum(map(len, argv))
    for argument in content.arguments():
        room -= len(argument) + 1
        if room < 0:
            break
        argv.append(argument)
    result = target.command(argv, SECONDS)
    if result.exit_code != 0 or result.timed_out:
        raise MachineError(plain(result.stderr.decode("utf-8", "replace").strip()[-200:]) or "It gave no answer.")
    pins = result.stdout.decode("utf-8", "replace").replace(" ", "=").splitlines()
    return list(filter(is_exact, pins))[:MAX_PINS]


def _script() -> str:
    functions = (FOLDER / "apt_pins.sh").read_text("ascii").partition("# --- for patch scripts only")[0]
    return compact(f"downgrade_pins={PurePath(PIN_FILE).name}\n{functions}{_MAIN}")


def failure(error: MachineError) -> str:
    """Return the sentence on a file that was not written."""
    return f"{PIN_FILE} was not written, so the system's own updates do not follow the holds: {error.message}"
