"""Read the services of systemd or OpenRC."""

import re
import shlex

from nanny_ops.diagnosis.sources.counters import known_time
from nanny_ops.diagnosis.sources.decisive_line import reason_of
from nanny_ops.diagnosis.sources.log_line import LogLine
from nanny_ops.diagnosis.sources.package_history import package_changes
from nanny_ops.diagnosis.sources.recent_logs import JOURNAL, journal_lines
from nanny_ops.diagnosis.survey import Output, Survey, optional, shared

Unit = dict[str, str]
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
        return _openrc_units(openrc)
    if output.result.truncated:
        survey.skip("there are too many services to read them all")
    more = {unit.get("Id"): unit for unit in _blocks(details)}
    listed = [unit for unit in _blocks(output.require()) if {"Id", "ActiveState", "SubState"} <= unit.keys()]
    return [more.get(unit["Id"], {}) | unit for unit in listed]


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
    loaded = optional(units, survey) or []
    table = {unit["Id"]: unit for unit in loaded if unit.get("LoadState") != "not-found" or is_failing(unit)}
    files, local = _unit_files(survey)
    others = files.findall(r"^([^\s@]+\.service) +(disabled|masked|static|enabled|indirect)\b")
    # Distributions mask the units that systemd has made needless.
    others = [(name, state) for name, state in others if state != "masked" or f"/{name}" in local.text or not local.ran]
    if loaded and not any(unit["Id"].endswith(".service") for unit in loaded):
        others = [(name, "disabled") for name in local.findall(r"^/etc/init\.d/([\w-]+)$")]
    for name, setting in others:
        table.setdefault(name, {"Id": name, "ActiveState": "inactive", "SubState": "dead", "UnitFileState": setting})
    # dpkg masks the unit of a package that is removed and not purged.
    removed = {change.name for change in optional(package_changes, survey) or [] if change.action == "removed"}
    gone = {name for name, unit in table.items() if unit.get("UnitFileState") == "masked" and not is_failing(unit)}
    return {
        name: unit for name, unit in table.items() if name not in gone or name.removesuffix(".service") not in removed
    }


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
    return enabled and not is_skipped(unit) and not unit.get("TriggeredBy")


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
