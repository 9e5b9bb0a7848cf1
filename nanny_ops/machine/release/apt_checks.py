"""Judge the state of dpkg, apt's sources and pins, and a simulated upgrade."""

import re
from collections.abc import Iterator

from nanny_ops.machine.release import apt_sources
from nanny_ops.machine.release.apt_files import AptFiles
from nanny_ops.machine.release.apt_sources import Repository
from nanny_ops.machine.release.check import found, listed
from nanny_ops.machine.release.facts import Facts
from nanny_ops.machine.release.simulation import Move, Simulation, error_of
from nanny_ops.protocol.readiness import Check

#: MiB for the private indexes of a simulation, and for each MiB of packages: the download, and the system's growth.
INDEX_MIB, GROWTH = 300, 3
_PRODUCTS = ("proxmox-ve", "pve-manager", "proxmox-backup-server", "proxmox-mailgateway", "proxmox-datacenter-manager")
_OLDER = ("stretch", "buster", "bullseye")
_VERSION = re.compile(r"(?<=[a-z-])\d+(?:\.\d+)+|(?<=-)\d+$")
_SCHEMA_UPDATES = {
    "mediawiki": "run 'runuser -u www-data -- php /usr/share/mediawiki/maintenance/run.php update --quick'",
    "wordpress": "open /wp-admin/upgrade.php of each site",
}


def before(facts: Facts) -> Iterator[Check]:
    """Yield what is wrong with the installed packages."""
    if broken := [name for name, state in facts.states.items() if state[1:] != "i"]:
        text = f"These packages are not fully installed: {listed(broken)}."
        yield found("dpkg", "blocker", text, "Patch the guest with --repair, or run 'dpkg --configure -a'.")
    if held := [name for name, state in facts.states.items() if state.startswith("h")]:
        text = f"These packages are on hold, and would keep others at the old release: {listed(held)}."
        yield found("holds", "blocker", text, "Release them with 'apt-mark unhold'.")
    if products := [name for name in _PRODUCTS if name in facts.states]:
        text = f"{products[0]} is installed, which has an upgrade procedure of its own."
        yield found("proxmox-product", "blocker", text, "Follow Proxmox's upgrade guide for it.")


def lacks_room_to_simulate(facts: Facts) -> Check | None:
    """Return a blocker if the private indexes could fill the disk."""
    space = facts.space("/var/tmp")  # noqa: S108  only its free space
    if space is None or space.free >= INDEX_MIB:
        return None
    text = f"{space.mount} has {space.free} MiB left; even the simulation of the upgrade needs {INDEX_MIB}."
    return found("disk-space", "blocker", text, "Free some space or enlarge the disk.")


def of_simulation(facts: Facts, files: AptFiles, simulation: Simulation, move: Move) -> Iterator[Check]:
    """Yield what a simulation shows."""
    if malformed := simulation.rows.get("malformed"):
        yield found("sources", "blocker", f"apt cannot read its sources: {malformed[0]}", "Correct that file.")
        yield no_plan("The sources must be corrected first.")
        return
    yield from _repositories(simulation, move)
    yield from _pins(files, simulation, move)
    debian = {
        one: release.codename for one, release in simulation.repositories.items() if release and release.is_debian
    }
    if others := [one for one, name in debian.items() if not name.startswith((move.old, move.new, *_OLDER))]:
        text = f"These sources name a release after Debian {move.new_number}: {listed(others)}."
        yield found("sources", "blocker", text, "Remove them; an upgrade must not skip a release.")
    if move.new in debian.values():
        yield from _plan(facts, simulation, move)
        yield from _space(facts, simulation)
        if "unsolved" not in simulation.rows:
            yield from _vendors(facts, simulation, move)
            yield from _arrivals(facts, simulation)
    elif any(simulation.repositories.values()) or not simulation.repositories:
        text = f"No source offers Debian {move.new_number} ({move.new})."
        yield found("sources", "blocker", text, "Use a mirror of Debian that has it.")
        yield no_plan("The sources must be corrected first.")
    else:
        yield no_plan("No repository answers.", "Check again when 'apt update' works in the guest.")


def no_plan(reason: str, remedy: str = "Resolve that, and check again.") -> Check:
    """Return the check for an upgrade that could not be simulated."""
    text = f"The upgrade could not be simulated. {reason}"
    return found("plan", "unknown", text, remedy)


def _repositories(simulation: Simulation, move: Move) -> Iterator[Check]:
    number = re.compile(rf"debian[-_/]?{move.old_number}(?!\d)", re.IGNORECASE)
    for repository, release in sorted(simulation.repositories.items(), key=lambda item: item[0]):
        if release is None:
            text = f"{repository} could not be read. {error_of(simulation.rows, repository)}".strip()
            yield found("repository", "unknown", text, "Correct or remove this source; 'apt update' must succeed.")
        elif repository in simulation.kept:
            yield found(
                "repository",
                "blocker",
                f"{repository} has no suite for {move.new} that apt accepts. {simulation.kept[repository]}".strip(),
                "Ask its vendor, or remove the source. With an override it stays as it is, and its packages may break.",
                after=True,
            )
        elif number.search(str(repository)) or any(
            apt_sources.names_release(str(repository), name) for name in (move.old, *_OLDER)
        ):
            text = f"{repository} stays as it is, and seems to be made for an older release."
            remedy = f"Replace it by the source for Debian {move.new_number}, or remove it."
            yield found("old-repository", "attention", text, remedy, after=True)


def _pins(files: AptFiles, simulation: Simulation, move: Move) -> Iterator[Check]:
    by_alias = re.compile(rf"(?:\ba=|release\s+)(?:old)*stable|(?:\bv=|release\s+){move.old_number}(?!\d)")
    for path, text in files.pins.items():
        lines = apt_sources.pins(simulation.files[path].after if path in simulation.files else text)
        if stale := [line for line in lines if by_alias.search(line)]:
            told = f"{path} names a release by its alias or number, which is not rewritten: {listed(stale)}."
            yield found("pins", "attention", told, "Pin by codename (n=), or remove the pin.", after=True)


def _plan(facts: Facts, simulation: Simulation, move: Move) -> Iterator[Check]:
    rows = simulation.rows
    if "refresh" in rows and all(simulation.repositories.values()):
        text = f"Not all indexes could be fetched: {rows['refresh'][0].removeprefix('E: ')}"
        yield found("plan", "unknown", text, "Check again later; 'apt update' must succeed.")
    if "unsolved" in rows:
        text = f"apt finds no way to Debian {move.new_number}: {' '.join(' '.join(rows['unsolved']).split())}"
        yield found("plan", "blocker", text, "Remove the packages that it names, or their holds and pins.")
    elif "base-files" not in simulation.installs:
        text = f"apt would leave the system at Debian {move.old_number}: it would not upgrade base-files."
        yield found("plan", "blocker", text, "Look for pins and holds with 'apt policy base-files'.")
    elif kept := rows.get("kept"):
        text = f"apt would keep these packages at their old versions: {listed(kept)}."
        yield found("plan", "attention", text, "Upgrade or remove them by hand afterwards.", after=True)
    if wanted := set(simulation.removals) - set(facts.all("automatic")):
        text = f"apt would remove these packages, which were installed on purpose: {listed(wanted)}."
        yield found("removals", "attention", text, "Check whether you need them, and what replaces them.")


def _vendors(facts: Facts, simulation: Simulation, move: Move) -> Iterator[Check]:
    """Yield the installed packages that a vendor's new suite lacks, and that nothing else replaces."""
    staying = facts.states.keys() - {*simulation.installs, *simulation.rows.get("remove", [])}
    ask = f"Ask the vendor whether they run on Debian {move.new_number}. If not, replace them first. If so, add"
    without_index: list[Repository] = []
    for old, new in sorted(simulation.moved.items()):
        release = simulation.repositories.get(new)
        if old == new or release is None or release.is_debian:
            continue
        had = simulation.offered(old, "old")
        if "offers_unread" in simulation.rows:
            text = f"apt did not tell whether {new} has the packages that are installed from {old}."
            yield found("vendor-packages", "attention", text, "Check again.")
        elif not had:
            without_index.append(new)
        elif lost := (had & staying) - simulation.offered(new, "new"):
            text = f"{new} lacks {listed(lost)}, which {old} has. They would stay installed, and get no more fixes."
            yield found("vendor-packages", "attention", text, f"{ask} {old} again after the upgrade.", after=True)
    # Without an index of the old suite it is unknown where a package came from.
    offered = {name for row in simulation.rows.get("new_offer", []) for name in row.partition("\t")[2].split()}
    if without_index and (lost := staying - offered - set(facts.all("automatic"))):
        text = f"Neither {listed(without_index)} nor another source has {listed(lost)}. They would get no more fixes."
        yield found(
            "vendor-packages", "attention", text, f"{ask} their old source again after the upgrade.", after=True
        )


def _arrivals(facts: Facts, simulation: Simulation) -> Iterator[Check]:
    """Yield the servers that are new to the guest, and the web applications whose data may need an update."""
    if "entries_unread" in simulation.rows:
        text = "apt did not describe the packages that it would install, so new servers were not looked for."
        yield found("new-servers", "attention", text, "Check again.")
    # php8.4-fpm only follows php8.2-fpm.
    present = {_VERSION.sub("", name) for name in facts.states}
    if servers := sorted({name for name in simulation.rows.get("server", []) if _VERSION.sub("", name) not in present}):
        yield found(
            "new-servers",
            "attention",
            f"apt would newly install and start {listed(servers)}. It may take the port of one of your servers.",
            f"To keep one out, write the three lines 'Package: {servers[0]}', 'Pin: version *' and 'Pin-Priority: -1' "
            f"into /etc/apt/preferences.d/no-{servers[0].replace('.', '-')}, and check again.",
        )
    for name in sorted(facts.states.keys() & set(simulation.rows.get("web_application", []))):
        text = f"{name} gets a new version, which may show its pages but fail to save until its database is updated."
        how = _SCHEMA_UPDATES.get(name, f"follow /usr/share/doc/{name} on updating its database")
        remedy = f"Dump its database first. After the upgrade, {how}; then try to save something."
        yield found("web-application", "attention", text, remedy, after=True)


def _space(facts: Facts, simulation: Simulation) -> Iterator[Check]:
    if simulation.download_bytes is None and "unsolved" not in simulation.rows:
        text = "apt did not tell the size of the download, so the space for it was not checked."
        yield found("disk-space", "unknown", text, "Check again; 'apt-get --print-uris dist-upgrade' must succeed.")
        return
    cache, programs = facts.space("/var/cache"), facts.space("/usr")
    download = (simulation.download_bytes or 0) >> 20
    if cache is None or programs is None:
        yield found("disk-space", "unknown", "The free disk space could not be read.", "Check it with 'df -h'.")
        return
    needed = {cache: INDEX_MIB + download}
    programs = cache if programs.mount == cache.mount else programs
    needed[programs] = needed.get(programs, 0) + download * (GROWTH - 1)
    for space, mib in needed.items():
        if space.free < mib:
            text = f"{space.mount} has {space.free} MiB left, but the upgrade needs about {mib}."
            yield found("disk-space", "blocker", text, "Free some space or enlarge the disk.")
