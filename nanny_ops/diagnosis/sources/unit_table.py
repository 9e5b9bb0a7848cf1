"""Read the services of systemd or OpenRC."""

import itertools
import re
import shlex

from nanny_ops.diagnosis.sources.counters import known_time
from nanny_ops.diagnosis.sources.decisive_line import reason_of
from nanny_ops.diagnosis.sources.log_line import LogLine
from nanny_ops.diagnosis.sources.package_history import package_changes
from nanny_ops.diagnosis.sources.recent_logs import JOURNAL, journal_lines
from nanny_ops.diagnosis.survey import Output, Survey, Unchecked, optional, shared

Unit = dict[str, str]
#: The state of a unit that systemd did not tell.
UNKNOWN = "unknown"
#: Units that are asked for in one call, if systemd is too slow to describe all.
MAX_ASKED = 24
#: Failures at most this many seconds apart happened while a service was starting.
START_SECONDS = 15
#: The key that marks a unit of which only the state was read.
_STATE_ONLY = "StateOnly"
#: Units that fail in most containers or on most hardware without consequence.
_INCIDENTAL = re.compile(
    r"systemd-(?!resolved|networkd\.|journald\.)|getty|console-|wait-online|openipmi|e2scrub|motd|fwupd|modprobe|kmod"
)
#: Parts of the operating system and of Proxmox VE, as opposed to applications.
_SYSTEM = re.compile(
    r"systemd|user[@-]|dbus|getty|console|keyboard|apt[-.]|dpkg|man-db|e2scrub|fstrim|logrotate|ifup|initrd|emergency|rescue"
    r"|rc[.-]|rsyslog|syslog|crond?\b|anacron|atd|sshd?\b|polkit|udev|kmod|modprobe|apparmor|auditd|cloud-|qemu|lxc|pve"
    r"|spiceproxy|qmeventd|corosync|watchdog|ksm|rrdcached|smart(?:d|mon)|zfs|lvm|rpc|chrony|ntp|networking|NetworkManager|nanny"
    r"|unattended|containerd|docker\b|snapd|packagekit|irqbalance|multipath|mdadm|iscsi|open-iscsi|sysstat|ceph"
)
_DETAILS = (
    "Id,Names,Description,LoadState,User,ExecStart,WorkingDirectory,Job,ConditionTimestampMonotonic,"
    "Requires,BindsTo,Wants,ConsistsOf,After"
)
#: systemd's words for the states of OpenRC.
_OPENRC = {
    "started": ("active", "running"),
    "starting": ("activating", "start"),
    "crashed": ("failed", "failed"),
    "failed": ("failed", "failed"),
}
_PROPERTIES = (
    "Id,Type,ActiveState,SubState,Result,NRestarts,UnitFileState,ExecMainStatus,ConditionResult,TriggeredBy,"
    "StateChangeTimestampMonotonic"
)


@shared
def units(survey: Survey) -> list[Unit]:
    """Return the properties of the loaded services; none without systemd and OpenRC. Raises Unchecked."""
    output, details = (survey.run(f"systemctl show --all '*.service' -p {names}") for names in (_PROPERTIES, _DETAILS))
    openrc = survey.run("rc-status -a")
    _unit_files(survey)
    if output.missing or "not been booted with systemd" in output.text:
        return _openrc_units(openrc.require_whole())
    if not output.ok and not survey.is_lost(output):
        raise Unchecked(output.failure)
    if not all(table.ok and table.whole for table in (output, details)):
        return _asked_again(survey, output, details)
    more = {unit.get("Id"): unit for unit in _blocks(details)}
    return [more.get(unit["Id"], {}) | unit for unit in _with_state(output)]


def _asked_again(survey: Survey, output: Output, details: Output) -> list[Unit]:
    """Return the states of all services from systemd's short list, and the properties of those in question."""
    files = _unit_files(survey)[0].findall(r"^(\w[\w@.-]*)\.service +(\w+)")
    likely = [f"{name}*" if name.endswith("@") else name for name, setting in files if _matters(survey, name, setting)]
    first = _show(survey, [f"{name}.service" for name in likely])
    states = _with_state(output) if output.ok and output.whole else _listed(survey)
    shown = {unit["Id"]: unit for unit in _shown(first)}
    rest = [unit["Id"] for unit in states if unit["Id"] not in shown and _is_in_question(survey, unit)]
    shown |= {unit["Id"]: unit for unit in _shown(_show(survey, rest))}
    if unread := [name for name in rest if name not in shown]:
        survey.skip(f"only the state is known of {', '.join(unread)}")
    else:
        survey.excuse(output)
        survey.excuse(details)
    return [shown.get(unit["Id"]) or unit | {_STATE_ONLY: "yes"} for unit in states]


def _listed(survey: Survey) -> list[Unit]:
    """Return the states of the loaded services, which systemd sends in a single message. Raises Unchecked."""
    output = survey.run("systemctl list-units --all --type=service --plain --no-legend").require().require_whole()
    keys = ("Id", "LoadState", "ActiveState", "SubState")
    return [dict(zip(keys, row, strict=True)) for row in output.findall(r"^(\S+\.service) +(\S+) +(\S+) +(\S+)")]


def _matters(survey: Survey, name: str, setting: str) -> bool:
    """Return whether a unit file is that of an application in use, or of something that the question names."""
    is_used = setting == "enabled" or name.endswith("@")
    return (is_used and not is_system(name)) or survey.mentions([stem(name)]) > 0


def _is_in_question(survey: Survey, unit: Unit) -> bool:
    if unit["ActiveState"] in {"failed", "activating"}:
        return not is_incidental(unit)
    is_named = survey.mentions([stem(unit["Id"])]) > 0 and unit.get("LoadState") != "not-found"
    return is_named or (unit["SubState"] == "running" and not is_system(unit["Id"]))


def _show(survey: Survey, names: list[str]) -> Output | None:
    """Request all properties of some units; of too many, first those that the question names."""
    names = sorted(names, key=lambda name: not survey.mentions([stem(name)]))[:MAX_ASKED]
    properties = ",".join(dict.fromkeys(f"{_PROPERTIES},{_DETAILS}".split(",")))
    return survey.run(f"systemctl show -p {properties} --all {shlex.join(names)}") if names else None


def _shown(output: Output | None) -> list[Unit]:
    return _with_state(output) if output and output.whole else []


def _with_state(output: Output) -> list[Unit]:
    return [unit for unit in _blocks(output) if {"Id", "ActiveState", "SubState"} <= unit.keys()]


def _blocks(output: Output) -> list[Unit]:
    return [dict(re.findall(r"^(\w+)=(.*)$", block, re.MULTILINE)) for block in output.text.split("\n\n")]


def _openrc_units(output: Output) -> list[Unit]:
    """Return the services of the run level default, which count as enabled, and those that were started otherwise."""
    found, level = [], ""
    for heading, name, state in output.findall(r"Runlevel: (\S+)|^ (\w[\w.@-]*) +\[ *(\w+)"):
        level = heading or level
        if name and level not in {"boot", "sysinit", "shutdown", "nonetwork"}:
            active, sub = _OPENRC.get(state, ("inactive", "dead"))
            setting = "enabled" if level == "default" else "static"
            found.append(
                {"Id": name, "ActiveState": active, "SubState": sub, "UnitFileState": setting, "Result": state}
            )
    return found


def _unit_files(survey: Survey) -> tuple[Output, Output]:
    files = survey.run("systemctl list-unit-files --type=service --no-legend")
    return files, survey.run("ls -d /etc/init.d/* /etc/systemd/system/*.service")


@shared
def installed(survey: Survey) -> dict[str, Unit]:
    """Return all services by name, also the disabled and masked ones, which systemd does not load."""
    read = optional(units, survey)
    loaded, (active, sub) = read or [], (UNKNOWN, UNKNOWN) if read is None else ("inactive", "dead")
    table = {unit["Id"]: unit for unit in loaded if unit.get("LoadState") != "not-found" or is_failing(unit)}
    files, local = _unit_files(survey)
    others = files.findall(r"^([^\s@]+\.service) +(disabled|masked|static|enabled|indirect)\b")
    # Distributions mask the units that systemd has made needless.
    others = [(name, state) for name, state in others if state != "masked" or f"/{name}" in local.text or not local.ran]
    if loaded and not any(unit["Id"].endswith(".service") for unit in loaded):
        others = [(name, "disabled") for name in local.findall(r"^/etc/init\.d/([\w-]+)$")]
    for name, setting in others:
        table.setdefault(name, {"Id": name, "ActiveState": active, "SubState": sub, "UnitFileState": setting})
    # dpkg masks the unit of a package that is removed and not purged.
    removed = {change.name for change in optional(package_changes, survey) or [] if change.action == "removed"}
    gone = {name for name, unit in table.items() if unit.get("UnitFileState") == "masked" and not is_failing(unit)}
    return {
        name: unit for name, unit in table.items() if name not in gone or name.removesuffix(".service") not in removed
    }


def knows_all_names(survey: Survey) -> bool:
    """Return whether a name that is not in the table of installed services is that of none."""
    loaded = optional(units, survey)
    return loaded is not None and all(map(is_described, loaded)) and _unit_files(survey)[0].whole


def is_described(unit: Unit) -> bool:
    """Return whether the properties of a unit were read; otherwise one that it lacks may have any value."""
    return _STATE_ONLY not in unit and unit["ActiveState"] != UNKNOWN


def _keeps_failing(lines: list[LogLine]) -> bool:
    """Return whether a journal shows failures that continue; a service that only needed several starts is healthy."""
    recent = sorted(age for line in lines if "Failed with result" in line.text and (age := line.age or 0) < 600)
    gaps = [older - newer for newer, older in itertools.pairwise(recent)]
    return bool(gaps) and (max(gaps) > START_SECONDS or recent[0] <= 2 * max(gaps) + 2)


def failing_state(survey: Survey, unit: Unit) -> bool | None:
    """Return whether a service has failed or is in a restart loop; None if a reading for that is lacking."""
    if is_failing(unit):
        return True
    if is_described(unit) and int(unit.get("NRestarts") or 0) < 2:
        return False
    if _keeps_failing(unit_lines(survey, unit["Id"])):
        return True
    return False if unit["ActiveState"] != UNKNOWN and unit_journal(survey, unit["Id"]).ran else None


def is_failing(unit: Unit) -> bool:
    """Return whether a service has failed or is being restarted after a failure."""
    return unit["ActiveState"] == "failed" or (
        unit["SubState"].startswith("auto-restart") and unit.get("Result") != "success"
    )


def is_incidental(unit: Unit) -> bool:
    """Return whether a service fails on many working systems."""
    return bool(_INCIDENTAL.search(unit["Id"]))


def is_system(name: str) -> bool:
    """Return whether a unit or file belongs to the operating system or to Proxmox VE."""
    return bool(_SYSTEM.match(name) or _INCIDENTAL.search(name))


def is_skipped(unit: Unit) -> bool:
    """Return whether systemd left a service out for its condition; ConditionResult is also "no" before any start."""
    checked = int(unit.get("ConditionTimestampMonotonic") or unit.get("StateChangeTimestampMonotonic") or 0)
    unmet = (unit.get("ConditionResult") == "no" and checked > 0) or unit.get("Result") == "exec-condition"
    return unmet and unit["ActiveState"] == "inactive"


def is_expected(unit: Unit) -> bool:
    """Return whether a service starts at boot; a generator enables PostgreSQL's clusters only at run time."""
    enabled = unit.get("UnitFileState") in {"enabled", "enabled-runtime"}
    return enabled and is_described(unit) and not is_skipped(unit) and not unit.get("TriggeredBy")


def is_stopped(unit: Unit) -> bool:
    """Return whether a service that should keep running has ended without a failure, and has no start queued."""
    daemon = unit.get("Type") not in {"oneshot", "idle"} and not is_incidental(unit)
    return unit["ActiveState"] == "inactive" and daemon and is_expected(unit) and not unit.get("Job")


def is_starting(unit: Unit) -> bool:
    """Return whether a service that should keep running has not finished its start."""
    return unit["SubState"].startswith("start") and unit.get("Type") != "oneshot"


def failure_reason(lines: list[LogLine]) -> str:
    """Return the decisive line of the last attempt that logged anything specific."""
    return line.text if (line := reason_of(lines)) else ""


def stem(name: str) -> str:
    """Return the name of a unit, program or log file without directory, instance and suffix."""
    return re.split(r"[@.]", name.rpartition("/")[2])[0].lower()


def unit_journal(survey: Survey, unit: str) -> Output:
    """Request the last lines that a service logged."""
    return survey.run(f"{JOURNAL} -u {shlex.quote(unit)} -n 60 | cut -c 1-400")


def unit_lines(survey: Survey, unit: str) -> list[LogLine]:
    """Return the last lines that a service logged, oldest first."""
    return journal_lines(unit_journal(survey, unit), known_time(survey))
