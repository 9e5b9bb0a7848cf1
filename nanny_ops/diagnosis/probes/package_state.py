"""The state of dpkg and of apt's sources."""

import re
from collections.abc import Iterator
from dataclasses import dataclass

from nanny_ops.diagnosis.measure import Probe
from nanny_ops.diagnosis.sources.counters import extract, read_files
from nanny_ops.diagnosis.sources.process_table import knows_all_processes, processes
from nanny_ops.diagnosis.sources.proxmox_api import NODE, pvesh
from nanny_ops.diagnosis.sources.recent_logs import last_logged
from nanny_ops.diagnosis.survey import Survey, optional

_RELEASES = r"\b(buster|bullseye|bookworm|trixie|forky)\b"
_MANAGERS = {"dpkg", "apt", "apt-get", "aptitude"}


@dataclass(kw_only=True)
class Dpkg:
    """Work that dpkg has not finished; ``running`` is a package manager that may still finish it."""

    #: Unknown if the package manager may be among processes that were not read.
    interrupted: bool | None
    packages: str
    running: str
    error: str


@dataclass(kw_only=True)
class AptSources:
    """The enabled sources; ``releases`` are those of Debian's and Proxmox's own repositories."""

    enterprise_file: str
    subscription: str
    releases: str
    release_count: int
    error: str


@dataclass(kw_only=True)
class Dependencies:
    """What apt says about the dependencies of installed packages."""

    unmet: str


def dependencies(survey: Survey) -> Iterator[Dependencies]:
    """Measure with a simulation, which takes no lock."""
    output = survey.run("apt-get -s check")
    if not output.missing:
        output.require(any_status=True)
        yield Dependencies(unmet="; ".join(output.findall(r"^ (\S+ : (?:Pre)?(?:Depends|Breaks|Conflicts): .*)$")[:3]))


def dpkg(survey: Survey) -> Iterator[Dpkg]:
    """Measure half-installed packages and dpkg's journal."""
    audit, journal = survey.run("dpkg --audit"), survey.run("ls /var/lib/dpkg/updates")
    if audit.missing:
        return
    sections = audit.require(any_status=True).text.split("The following")
    unfinished = "".join(
        text.strip() + "\n" for text in sections if re.search("half|unpacked|mess|trigger", text.partition(":")[0])
    )
    packages = re.findall(r"\n (\S+)", unfinished)
    interrupted = bool(packages or journal.findall(r"^\d{4,10}$"))
    log = survey.run("tail -n 60 /var/log/apt/term.log").text if interrupted else ""
    table = optional(processes, survey) or {}
    managers = [p for p in table.values() if p.name in _MANAGERS and p.state not in "TZ"]
    is_unsure = interrupted and not knows_all_processes(survey)
    if is_unsure:
        survey.skip("dpkg has unfinished work, and whether it still runs is unknown")
    yield Dpkg(
        interrupted=None if is_unsure else interrupted,
        packages=", ".join(packages) or ("its journal in /var/lib/dpkg/updates" if interrupted else ""),
        running=next((p.label for p in managers if p.command and "--audit" not in p.command), ""),
        error=extract(r"^(dpkg: error.*\n.*)", log),
    )


def _subscription(survey: Survey) -> str:
    return str(pvesh(survey, f"{NODE}/subscription").json()["status"]).lower()


def apt_sources(survey: Survey) -> Iterator[AptSources]:
    """Measure the sources in both of apt's formats."""
    paths = ["/etc/apt/sources.list", "/etc/apt/sources.list.d/*.list", "/etc/apt/sources.list.d/*.sources"]
    files = survey.run(read_files(paths, "^(deb |URIs:|Suites:|Enabled:|$)")).require(any_status=True).files()
    entries = [
        (path, entry)
        for path, text in files.items()
        for entry in text.split("\n\n" if path.endswith(".sources") else "\n")
        if not re.search(r"(?i)Enabled: *(no|false|0)", entry)
    ]
    enterprise = next((path for path, entry in entries if "enterprise.proxmox.com" in entry), "")
    official = " ".join(entry for _, entry in entries if re.search(r"debian\.org|proxmox\.com", entry))
    releases = sorted(set(re.findall(_RELEASES, official)))
    subscription = optional(_subscription, survey) if enterprise and survey.scope.type == "node" else None
    if entries:
        yield AptSources(
            enterprise_file=enterprise,
            subscription=subscription or "unknown",
            releases=" and ".join(releases),
            release_count=len(releases),
            error=last_logged(survey, r"401 +Unauthorized"),
        )


PROBES = (
    Probe("dpkg", "packages", Dpkg, dpkg, normal="dpkg has no abandoned work"),
    Probe("dependencies", "packages", Dependencies, dependencies),
    Probe(
        "apt_sources",
        "package sources",
        AptSources,
        apt_sources,
        normal="Debian's and Proxmox's repositories are for one release",
    ),
)
