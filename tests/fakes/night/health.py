"""What the scripts of the health check print in a simulated guest; they are in ``machine/procedure/health``."""

from collections.abc import Sequence
from datetime import timedelta

from tests.fakes.night import application, data, network, saved
from tests.fakes.night.guest import Inside, Trait

#: The guest that resolves names for the others.
RESOLVER = "dns"


def port_of(guest: Inside) -> str:
    if guest.clients:
        return f"tcp/{network.BROKER}"
    return "udp/53" if guest.service == RESOLVER else "tcp/7000"


def profile(guest: Inside) -> list[str]:
    """Return the rows of ``profile.sh``. The programs speak no protocol that the check knows, so it asks nothing."""
    program = guest.package
    rows = ["service cron.service running cron cron.service", "boot cron.service"]
    if guest.service_has_failed:
        rows.append(f"service {guest.unit} failed - {guest.unit}")
    elif guest.serves:
        rows += [f"service {guest.unit} running {program} {guest.unit}", f"boot {guest.unit}"]
        rows.append(f"port {port_of(guest)} 0.0.0.0 {program} {guest.unit}")
        if not (guest.has_lost_port_by_itself or guest.has_lost_port_by_patch or guest.is_disturbed):
            rows.append(f"port tcp/7001 0.0.0.0 {program} {guest.unit}")
    else:
        rows.append(f"service {guest.unit} starting - {guest.unit}")
    return [*rows, f"end {guest.disk.machine_id:.12}"]


def answer(guest: Inside, script: str, arguments: Sequence[str]) -> list[str] | None:
    """Return the lines that a script prints, by its name; None for one that is not known here."""
    match script:
        case "units":
            guest.looks.append(guest.stage.seconds())
            return [*_units(guest), "end"]
        case "signs":
            return ["signs", "end"]
        case "next_start" | "runtimes" | "servers" | "plugins" | "listeners" | "containers":
            return ["end"]
        case "network" | "reach":
            return network.reach(guest, arguments) if script == "reach" else [*network.reading(guest), "end"]
        case "start":
            if guest.unit in arguments:
                guest.start_service(guest.stage.seconds())
            return []
        case "restart" | "reconnect":
            return _restart(guest) if guest.unit in arguments else []
        case "evidence":
            return ["", "--", *(_log(guest) if guest.unit in arguments else ())]
        case "owners":
            return _owners(guest) if f"unit={guest.unit}" in arguments else []
    return _of_later_days(guest, script, arguments)


def _of_later_days(guest: Inside, script: str, arguments: Sequence[str]) -> list[str] | None:
    now = f"{guest.stage.node_time().timestamp():.0f}"
    match script:
        case "changes":
            packages = [f"package {name} {version}" for name, version in guest.disk.versions.items()]
            return [f"now {now}", *packages, "end"]
        case "uses":
            return [f"{guest.unit} unit {guest.package} 0", "end"]
        case "sources":
            return [f"now\t{now}", "end"]
        case "last_words":
            return []
    if script.endswith("data_files"):
        return data.listing(guest)
    answers = (part.answer(guest, script, arguments) for part in (saved, application))
    return next((lines for lines in answers if lines is not None), None)


def _log(guest: Inside) -> list[str]:
    if guest.has_exited or (guest.database_is_down and guest.serves):
        return [f"error: cannot connect to {network.DATABASE} port {network.POSTGRES}: Connection refused"]
    return ["fatal: unknown option 'listen' in the configuration"] if guest.service_has_failed else []


def _restart(guest: Inside) -> list[str]:
    guest.start_service(guest.stage.seconds())
    guest.stage.tell(f"{guest.name}: a check restarts its service")
    return [guest.unit]


def _owners(guest: Inside) -> list[str]:
    if Trait.NO_CLUE in guest.traits:
        return []
    named = [f"named {guest.harmful}"] if Trait.NAMES_CAUSE in guest.traits else []
    return [*named, f"unit {guest.package}", "library openssl"]


def _units(guest: Inside) -> list[str]:
    booted_at = guest.started_at or 0.0
    state = ["active", "running", "success"]
    if guest.service_has_failed:
        state = ["failed", "failed", "exit-code"]
    elif not guest.serves:
        state = ["activating", "start", "success"]
    return [
        f"now\t{guest.stage.node_time().timestamp():.0f}\tboot-{booted_at:.0f}",
        _unit(guest, "cron.service", ["active", "running", "success"], booted_at),
        _unit(guest, guest.unit, state, guest.service_started_at),
    ]


def _unit(guest: Inside, name: str, state: list[str], since: float) -> str:
    at = guest.stage.node_time() - timedelta(seconds=guest.stage.seconds() - since)
    started, pid = f"{at:%a %Y-%m-%d %H:%M:%S} UTC", str(100 + int(since) % 30_000)
    end = [started, "1"] if state[0] == "failed" else ["", "0"]
    fields = [name, name, "simple", *state, "enabled", "loaded", "0", pid, started, *end, "1min 30s", "no", "", ""]
    return "\t".join(["unit", *fields, "multi-user.target", "", "", ""])
