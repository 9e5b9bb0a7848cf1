"""Write the pins of a target, for whichever package manager it has."""

from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import PurePath
from typing import NamedTuple

from nanny_ops.errors import MachineError
from nanny_ops.machine.procedure.target_query import Commands
from nanny_ops.machine.run import ProcessResult
from nanny_ops.patch_scripts.assembled import compact, functions
from nanny_ops.protocol.logic.package_list import plain
from nanny_ops.protocol.pins import MAX_PINS, PIN_FILE, holds_from_output, is_exact, is_pattern
from nanny_ops.protocol.text.redaction import masked_end

#: Enough for the script's 45 seconds of ``apt-get update``, and for its simulations on a slow guest.
SECONDS = 180
MAX_WARNINGS, MAX_WARNING_LENGTH = 10, 1000
_WARNING = "warning: "
#: The parts of each package manager. One request to a VM has no room for all of them, so that of apt is tried first.
_PARTS = {
    "apt": ("apt_packages", "apt_pins"),
    "dnf": ("recorded_pins", "architectures", "rpm_packages", "dnf_pins"),
    "zypper": ("recorded_pins", "architectures", "rpm_packages", "zypper_pins"),
    "apk": ("recorded_pins", "apk_pins"),
}
_OTHER_MANAGER = 77
#: Sets the variables that the functions otherwise get from ``apt.sh``.
_OF_APT = f"""
[ $manager = apt ] || {{ echo $manager; exit {_OTHER_MANAGER}; }}
downgrade_pins={PurePath(PIN_FILE).name}
eval "$(apt-config shell native APT::Architecture lists Dir::State::lists/d \
    preference_parts Dir::Etc::preferencesparts/d)"
: "${{preference_parts:?apt-config does not answer}}"
dpkg=$(command -v dpkg-query)
dpkg=${{dpkg%-query}}
"""
_KEEP_VERSIONS = """set -- "$@" $(read_pins | awk 'NF == 2 { print "keep=" $1 "=" $2 }')"""
_MAIN = f"""
set -f
work=$(mktemp -d /var/tmp/nanny-$manager.XXXXXXXX) || exit
trap 'rm -rf "$work"' EXIT
trap 'exit 1' HUP INT TERM
chmod 755 "$work"
pin_warning() {{ printf '{_WARNING}%s\\n' "$1"; }}
set_pins "$@" && effective_pins && obeyed=$(effective_holds) && printf '%s\\n' "$obeyed" | sed 's/^./hold &/'
"""


@dataclass(frozen=True, kw_only=True)
class Content:
    """What the file is to have; ``set_pins`` in the script explains the kinds."""

    add: list[str] = field(default_factory=list)
    keep: list[str] = field(default_factory=list)
    offered: list[str] = field(default_factory=list)
    #: The patterns of the holds; None leaves those of the file.
    holds: list[str] | None = None
    #: Whether a hold that the file does not have yet is left out.
    only_keeps_holds: bool = False
    #: Whether all versions that the file has stay pinned, as if ``keep`` named them.
    keeps_versions: bool = False

    def arguments(self) -> list[str]:
        """Return the arguments of ``set_pins``, the most important first."""
        kinds = {"keep": self.keep, "add": self.add, "offered": self.offered}
        exact = [f"{kind}={pin}" for kind, pins in kinds.items() for pin in dict.fromkeys(pins) if is_exact(pin)]
        if self.holds is None:
            return exact
        kind = "keep-hold" if self.only_keeps_holds else "hold"
        return ["holds", *exact, *(f"{kind}={one}" for one in dict.fromkeys(self.holds) if is_pattern(one))]


class Written(NamedTuple):
    """The pins of versions that the package manager obeys, and the pinned holds, each with whether it obeys that."""

    pins: list[str]
    holds: dict[str, bool]


def write(target: Commands, content: Content, warn: Callable[[str], None] = lambda _: None) -> Written:
    """Write as many pins as one call takes, and return what the file then has. Raises MachineError.

    The result includes the protective pins, which keep a full upgrade from removing packages. ``warn`` gets a message
    about protective pins, about pins that were too dangerous to write, and about pins that could not be checked.
    """
    result = _run(target, content, "apt")
    if result.exit_code == _OTHER_MANAGER and (manager := result.stdout.decode("utf-8", "replace").strip()) in _PARTS:
        result = _run(target, content, manager)
    if result.exit_code != 0 or result.timed_out:
        raise MachineError(
            plain(masked_end(result.stderr.strip(), 200).decode("utf-8", "replace")) or "It gave no answer."
        )
    lines = result.stdout.decode("utf-8", "replace").splitlines()
    for warning in [line for line in lines if line.startswith(_WARNING)][:MAX_WARNINGS]:
        warn(plain(warning.removeprefix(_WARNING)[:MAX_WARNING_LENGTH]))
    pins = list(filter(is_exact, (line.replace(" ", "=") for line in lines)))[:MAX_PINS]
    return Written(pins, holds_from_output("\n".join(lines)))


def _run(target: Commands, content: Content, manager: str) -> ProcessResult:
    settings = compact(_OF_APT) if manager == "apt" else ""
    if content.keeps_versions:
        settings += f"\nset -f\n{_KEEP_VERSIONS}"
    script = "\n".join(["export LC_ALL=C", functions("manager", "pins", *_PARTS[manager]), settings, compact(_MAIN)])
    argv = ["sh", "-c", script, "sh"]
    room = target.max_arguments - sum(map(len, argv))
    for argument in content.arguments():
        room -= len(argument) + 1
        if room < 0:
            break
        argv.append(argument)
    return target.command(argv, SECONDS)


def failure(error: MachineError) -> str:
    """Return the sentence on pins that were not written."""
    return f"The pins were not written, so the system's own updates do not follow the holds: {error.message}"
