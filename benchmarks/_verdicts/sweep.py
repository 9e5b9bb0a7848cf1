"""Compare the product's profile of a guest with what ``systemctl`` and ``ss`` say, before and after its update."""

import re
import shlex
from collections.abc import Iterable, Iterator

from benchmarks._verdicts.night import with_night
from benchmarks._verdicts.trial import Guest, Result, Trial
from nanny_ops.diagnosis.profile import parse
from nanny_ops.patch_scripts.assembled import profile_script

UNITS = "systemctl list-units --type service,timer --state running,waiting,failed --plain --no-legend"
SOCKETS = "ss --no-header --listening --numeric --processes --tcp --udp --unix"
#: The ports that the profile leaves out on purpose, since the kernel or a client may have drawn them by chance.
BY_CHANCE = {"tcp": range(32768, 61000), "udp": range(1024, 65536)}
#: What else it leaves out on purpose, as patterns for ``KIND NAME PROGRAM``.
LEFT_OUT = (
    # Logins, and helpers that start and end by themselves.
    r"service (\S*getty|user@|polkit|anacron|packagekit|systemd-(hostnamed|localed|timedated))",
    # DHCP clients, and ports that RPC draws by chance.
    r"port udp/(68|546) ",
    r"port \S+/(?!111 )\d+ rpc",
    # Sockets without a lasting path, systemd's own, and those that are named after a process.
    r"socket (?!/(run|var/(lib|opt|www)|opt|srv|home)/)",
    r"socket /run/(systemd|udev|user)/",
    r"socket (?!\S*PGSQL)\S*\d{3}",
    # CUPS ends when it is idle, and so do the helpers that Samba starts on demand.
    r"(port|socket) \S+ (cupsd|samba-dcerpcd|rpcd_)",
    # The socket of a service that starts on demand.
    r"socket \S+ systemd$",
)


def with_compared_profiles(guest: Guest, trial: Trial) -> Result:
    """Patch a guest, and compare its profile before and afterwards."""
    _compare(guest, trial, "before")
    result = with_night(guest, trial)
    _compare(guest, trial, "after")
    return result


def _compare(guest: Guest, trial: Trial, stage: str) -> None:
    # Only what is the same on both sides of the product's reading counts, since jobs come and go.
    first = listed(guest.lines(UNITS), guest.lines(SOCKETS))
    rows = guest.lines(f"sh -c {shlex.quote(profile_script())} || true")
    second = listed(guest.lines(UNITS), guest.lines(SOCKETS))
    trial.compared += len(_expected(first, second))
    trial.misread += [f"{stage}: {line}" for line in differences(rows, first, second)]


def differences(rows: list[str], first: dict[str, str], second: dict[str, str]) -> list[str]:
    """Return what the rows of a profile lack or invent, given what :func:`listed` has found before and after them."""
    profile = parse(rows)
    if profile is None:
        return ["there is no profile"]
    read = {
        f"{'failed' if item.state.endswith('failed') else item.kind} {item.name}"
        for item in profile.items
        if item.kind in ("service", "timer", "port", "socket") and item.state != "starting"
    }
    missed = [f"missed {name} {first[name]}".rstrip() for name in sorted(_expected(first, second) - read)]
    return missed + [f"invented {name}" for name in sorted(read - first.keys() - second.keys())]


def _expected(first: dict[str, str], second: dict[str, str]) -> set[str]:
    lasting = first.keys() & second.keys()
    return {name for name in lasting if not _is_left_out(name, first[name])}


def _is_left_out(name: str, program: str) -> bool:
    port = re.fullmatch(r"port (tcp|udp)/(\d+)", name)
    if port and int(port[2]) in BY_CHANCE[port[1]]:
        return True
    return any(re.match(pattern, f"{name} {program}") for pattern in LEFT_OUT)


def listed(units: Iterable[str], sockets: Iterable[str]) -> dict[str, str]:
    """Return ``KIND NAME`` of all that the lines of systemctl and ss name, each with its program or nothing."""
    found = dict(_listeners(sockets))
    for line in units:
        name, _, active = line.split()[:3]
        found[f"{'failed' if active == 'failed' else name.rpartition('.')[2]} {name}"] = ""
    return found


def _listeners(lines: Iterable[str]) -> Iterator[tuple[str, str]]:
    for line in lines:
        protocol, state, _, _, local = line.split()[:5]
        programs = re.findall(r'\("([^"]+)"', line)
        program = programs[-1] if programs else ""
        if protocol in ("tcp", "udp"):
            yield f"port {protocol}/{local.rpartition(':')[2]}", program
        elif state == "LISTEN":
            yield f"socket {re.sub('^/var/run/', '/run/', local)}", program
