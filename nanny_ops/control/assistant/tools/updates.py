"""Pending updates, versions of packages, reboots and the end of support."""

import re
from collections import Counter, defaultdict
from collections.abc import Collection, Sequence
from dataclasses import replace
from fnmatch import fnmatchcase
from typing import Any, NamedTuple

from pydantic import Field

from nanny_ops.control.assistant.fleet_view import FleetView, Target
from nanny_ops.control.assistant.store import assistant_store
from nanny_ops.control.assistant.target_filter import Check, Filter, Names, system_of
from nanny_ops.control.assistant.tool import (
    UPDATES,
    Tool,
    Verdict,
    count,
    extend,
    insufficient,
    join_first,
    listed,
    minute,
    refs,
)
from nanny_ops.control.assistant.tools.patched_only import is_left_alone, tally_patched
from nanny_ops.control.fleet import end_of_life as fleet_end_of_life
from nanny_ops.control.fleet import installed as fleet_installed
from nanny_ops.control.fleet.store import end_of_life_store, package_set_store
from nanny_ops.control.schedules import hold_list
from nanny_ops.control.update_status.package import describe_stored_reason
from nanny_ops.errors import ValidationFailed
from nanny_ops.protocol.assistant import ToolResult
from nanny_ops.protocol.hold import PackageException
from nanny_ops.protocol.installed import InstalledPackage

_KERNEL = ("linux-image*", "proxmox-kernel*", "pve-kernel*", "kernel", "kernel-*", "linux", "linux-lts", "linux-virt")
#: The packages of software whose name they do not all contain.
FAMILIES = {
    "openssl": ("libssl*", "libcrypto[0-9]*"),
    "ssh": ("openssh*",),
    "sshd": ("openssh*",),
    "glibc": ("libc6*", "libc-bin"),
    "kernel": _KERNEL,
    "xz": ("liblzma*",),
    "apache": ("httpd*",),
    "postgres": ("postgresql*", "libpq*"),
    "docker": ("containerd*", "runc"),
    "java": ("openjdk*",),
    "log4j": ("liblog4j*",),
    # Vulnerabilities that are better known by name than their software.
    "log4shell": ("liblog4j*", "log4j*"),
    "heartbleed": ("openssl*", "libssl*"),
    "regresshion": ("openssh*",),
    "shellshock": ("bash",),
}
NO_SCAN = "no current dry run"
INSTALLED = "/api/packages/installed"


class Package(NamedTuple):
    """A package on a target."""

    name: str
    installed: str
    candidate: str
    security: bool | None
    left_because: str


class UpdateCheck(Check):
    """Selects targets, and optionally packages."""

    packages: Names = Field(default=[], description="Software such as openssl, which includes its libraries")


class PackageSearch(Filter):
    """Selects targets and packages."""

    packages: Names = Field(min_length=1)


def expand(view: FleetView, software: Collection[str]) -> set[str]:
    """Return the reported packages that belong to some software."""
    patterns = _patterns(software)
    return {name for name in view.package_names if any(fnmatchcase(name.lower(), pattern) for pattern in patterns)}


def _patterns(software: Collection[str]) -> list[str]:
    return [
        pattern
        for name in map(str.lower, software)
        for pattern in (name, f"{name}[-0-9.:]*", f"lib{name}", f"lib{name}[-0-9]*", *FAMILIES.get(name, ()))
    ]


def packages_of(
    view: FleetView, targets: Sequence[Target], software: Collection[str], *, pending: bool = True
) -> dict[Target, list[Package]]:
    """Return each target's packages of some software, or of any."""
    names, wanted = expand(view, software) if software else None, {target.order_target for target in targets}
    by_order: dict[tuple[str, str], list[Package]] = defaultdict(list)
    for row in assistant_store.package_rows(view.tx, view.person.teams, wanted, names, pending=pending):
        if names is None or row[2] in names:
            by_order[row[0], row[1]].append(Package._make(row[2:]))
    found = {view.of_order(*key): packages for key, packages in by_order.items()}
    return {target: sorted(found.get(target, [])) for target in targets}


def is_scanned(view: FleetView, target: Target) -> bool:
    """Return whether a target's pending updates are known from a recent dry run."""
    return target in view.update_status and view.update_status[target].package_state != "unknown"


def pending_updates(view: FleetView, args: UpdateCheck) -> ToolResult:
    """List hosts and guests with pending updates, as their last dry run found them."""
    return _updates(view, args, security=False)


def security_updates(view: FleetView, args: UpdateCheck) -> ToolResult:
    """List hosts and guests with pending security updates, or with any pending update of the named software."""
    return _updates(view, args, security=not args.packages)


def scan_status(view: FleetView, args: Check) -> ToolResult:
    """List hosts and guests without a current dry run, whose pending updates are therefore unknown."""
    verdicts: list[Verdict] = []
    for target in args.machines(view):
        looked_at = view.update_status[target].kept.looked_at if target in view.update_status else None
        values = {"status": target.status, "dry_run": minute(looked_at) or "never"}
        verdicts.append((target, None if is_left_alone(view, target) else not is_scanned(view, target), values))
    return tally_patched(view, verdicts, args, "have no current dry run", "have a current dry run", "", UPDATES)


def held_packages(view: FleetView, args: Filter) -> ToolResult:
    """List what users and schedules hold back: by whom, why, until when, and how to release it."""
    by_target = hold_list.by_target(view.tx, view.person.teams, view.now)
    holds: dict[str, PackageException] = {}
    held: dict[str, list[Target]] = defaultdict(list)
    for target in args.machines(view):
        for item in by_target.get(target.agent.id if target.agent and not target.vmid else target.id, ()):
            holds[item.id] = item
            held[item.id].append(target)
    rows = [
        {
            "package": item.package,
            "version": item.version,
            "on": listed(held[key]),
            "by": item.held_by,
            "reason": item.reason,
            "until": item.expires_at or "",
            "ends_when": "" if item.expires_at else item.ends_with,
            "release": item.release_command,
        }
        for key, item in holds.items()
    ]
    names = join_first(sorted({item.label for item in holds.values()})) or "no package"
    summary = f"Holds keep back {names}. Holds of a target's own package manager are not listed."
    subjects = refs(dict.fromkeys(target for targets in held.values() for target in targets))
    return ToolResult(summary=summary, rows=rows, subjects=subjects, sources=["/api/package-exceptions"])


def package_search(view: FleetView, args: PackageSearch) -> ToolResult:
    """Show where packages are installed, and in which versions."""
    targets, lists = args.machines(view), fleet_installed.of_teams(view.tx, view.person.teams)
    found = packages_of(view, targets, args.packages, pending=False)
    sets = {
        target: lists[place].set_id
        for target in targets
        if target in view.update_status
        and (place := (view.update_status[target].kept.scope, view.update_status[target].kept.target)) in lists
    }
    # The results of earlier tasks stand in only for a target that has never listed its packages.
    found |= {target: [] for target in targets if target not in sets and _has_listed(view, target)}
    installed = _installed(view, set(sets.values()), args.packages)
    for target, key in sets.items():
        reported = {package.name: package for package in found[target]}
        found[target] = [
            reported.get(name, Package(name, version, version, None, ""))._replace(installed=version)
            for name, version in sorted(installed[key])
        ]
    rows = [target.row(**_package_row(package)) for target, packages in found.items() for package in packages]
    unknown = [target for target in targets if target not in sets and not found[target]]
    limits = f" Unknown for {listed(unknown)}: no update check has listed the installed packages." if unknown else ""
    if not (rows or sets):
        return insufficient(f"no update check or patch has reported {join_first(args.packages)}.{limits}", INSTALLED)
    versions = Counter(f"{row['package']} {row['installed']}" for row in rows)
    named = [f"{version} on {count(number, 'target')}" for version, number in versions.most_common()]
    nowhere = f"No package named {join_first(args.packages)} is installed on {listed(sets)}."
    return ToolResult(
        summary=(f"Installed: {join_first(named)}." if rows else nowhere) + limits,
        rows=rows,
        subjects=refs([target for target, packages in found.items() if packages]),
        unknown=refs(unknown),
        sources=[INSTALLED],
    )


def _has_listed(view: FleetView, target: Target) -> bool:
    return target in view.update_status and fleet_installed.KEY in view.update_status[target].kept.body


def _installed(view: FleetView, sets: Collection[str], software: Collection[str]) -> dict[str, set[tuple[str, str]]]:
    """Return name and version of the packages of some software in each set; a source package counts too."""
    found, patterns = defaultdict[str, set[tuple[str, str]]](set), _patterns(software)
    literals = {max(re.split(r"[*?]|\[.*?\]", pattern), key=len) for pattern in patterns}
    if sets and "" in literals:
        raise ValidationFailed("packages: give a name, or a pattern with a part of one.", field="packages")
    # Each text costs a pass through all sets; one that contains another finds nothing more.
    for literal in (text for text in literals if not any(other in text for other in literals - {text})):
        for key, rows in package_set_store.containing(view.tx, sets, literal):
            for package in map(InstalledPackage.from_row, rows):
                if any(fnmatchcase(name.lower(), one) for name in (package.name, package.source) for one in patterns):
                    found[key].add((package.name, package.version))
    return found


def reboot_required(view: FleetView, args: Check) -> ToolResult:
    """List hosts and guests that need a reboot to finish an update."""
    verdicts: list[Verdict] = []
    for target in args.machines(view):
        report = view.update_status[target].kept.body if target in view.update_status else {}
        needed = report.get("reboot_required")
        values = {
            "reason": join_first(report.get("reboot_why", [])),
            "services_to_restart": join_first(report.get("services", [])),
        }
        verdicts.append((target, needed if needed or is_scanned(view, target) else None, values))
    return tally_patched(
        view, verdicts, args, "need a reboot", "need no reboot", "no current dry run reports it", UPDATES
    )


def end_of_life(view: FleetView, args: Check) -> ToolResult:
    """List hosts and guests whose operating system gets no security fixes any more, or soon will not."""
    verdicts: list[Verdict] = []
    for target in args.machines(view):
        system = view.update_status[target].system if target in view.update_status else None
        end = fleet_end_of_life.get_status(system, view.now.date(), end_of_life_store.fetched(view.tx))
        name = f"{system.id} {system.version}".strip() if system else system_of(view, target)
        values = {"system": name, "support": end.state, "until": end.day}
        verdicts.append((target, None if end.state == "unknown" else end.state in {"ended", "ending"}, values))
    yes, no = "run a release at or near its end of life", "run a supported release"
    return tally_patched(view, verdicts, args, yes, no, "the release is not known", UPDATES)


def _updates(view: FleetView, args: UpdateCheck, *, security: bool) -> ToolResult:
    found = packages_of(view, args.machines(view), args.packages)
    found |= {
        target: [] for target in found if target in view.update_status and view.update_status[target].kept.is_set_back
    }
    unmarked = {target for target, packages in found.items() if any(item.security is None for item in packages)}
    pending = {target: len(packages) for target, packages in found.items()}
    if security:
        found = {target: [item for item in packages if item.security] for target, packages in found.items()}
    verdicts: list[Verdict] = []
    for target, packages in sorted(found.items(), key=lambda pair: -len(pair[1])):
        is_sure = is_scanned(view, target) and not view.update_status[target].kept.is_inconclusive
        known = packages or (is_sure and not (security and target in unmarked))
        row = {"updates": pending[target], **_target_row(view, target, packages, args)}
        verdicts.append((target, bool(packages) if known else None, row))
    subject = f"pending {'security ' if security else ''}updates" + (
        f" of {join_first(args.packages)}" if args.packages else ""
    )
    reason = NO_SCAN + (", or a repository does not mark security updates" if security and unmarked else "")
    result = tally_patched(view, verdicts, args, f"have {subject}", f"have no {subject}", reason, UPDATES)
    total = sum(map(len, found.values()))
    if args.packages and not expand(view, args.packages) and result.status == "ok":
        caveat = "That may not be its package's name, or its fix may be newer than the dry runs."
        return replace(
            result, summary=f"No dry run has ever listed {join_first(args.packages)}. {caveat} {result.summary}"
        )
    if result.status != "ok":
        return extend(result, "Say 'scan them' to get one." if result.unknown else "")
    if args.invert or not total:
        return result
    if len(found) == 1:
        result = replace(result, rows=[_package_row(package) for packages in found.values() for package in packages])
    left = [
        f"{target.name}: {view.update_status[target].left}"
        for target in found
        if found[target] and _has_left(view, target)
    ]
    noun = "Security updates" if security else "Updates"
    return extend(result, " ".join([f"{noun} found: {total}.", *left[:3]]), updates=total)


def _has_left(view: FleetView, target: Target) -> bool:
    return target in view.update_status and bool(view.update_status[target].left)


def _target_row(view: FleetView, target: Target, packages: Sequence[Package], args: UpdateCheck) -> dict[str, Any]:
    looked_at = view.update_status[target].kept.looked_at if target in view.update_status else None
    names = [f"{item.name} {item.installed} -> {item.candidate}" if args.packages else item.name for item in packages]
    fixes, is_unrated = sum(bool(item.security) for item in packages), any(item.security is None for item in packages)
    return {
        "security": None if is_unrated and not fixes else fixes,
        "packages": join_first(names, 3),
        "dry_run": minute(looked_at),
        **({"left": view.update_status[target].left} if packages and _has_left(view, target) else {}),
    }


def _package_row(package: Package) -> dict[str, Any]:
    available = package.candidate if package.candidate != package.installed else None
    return {
        "package": package.name,
        "installed": package.installed,
        "available": available,
        "security": package.security,
        **({"left": describe_stored_reason(package.left_because)} if package.left_because else {}),
    }


TOOLS = (
    Tool(pending_updates, "patching"),
    Tool(security_updates, "security"),
    Tool(scan_status, "patching"),
    Tool(held_packages, "patching"),
    Tool(package_search, "patching"),
    Tool(reboot_required, "patching"),
    Tool(end_of_life, "security"),
)
