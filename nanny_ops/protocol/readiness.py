"""Readiness for the next release of a distribution: what blocks it, what needs attention, and what apt would remove."""

from collections.abc import Collection, Iterable
from dataclasses import dataclass, field
from typing import Annotated, ClassVar, Literal, get_args

from annotated_types import Ge, Le, MaxLen, MinLen

from nanny_ops.protocol.answer import BUILT_ON_USE
from nanny_ops.protocol.order import Order, OrderResult
from nanny_ops.protocol.text.plural import counted, first_of

#: Seconds that a check may take; it downloads the indexes of the next release.
TIMEOUT = 1800
#: Maximum number of checks and of removed packages in a result, and of characters in a text.
MAX_CHECKS, MAX_REMOVALS, MAX_TEXT = 200, 1000, 2000

Word = Annotated[str, MaxLen(64)]
Text = Annotated[str, MaxLen(MAX_TEXT)]
Count = Annotated[int, Ge(0), Le(2**53)]
Level = Literal["blocker", "unknown", "attention"]
#: ``ready``: no obstacle is known. ``current``: no newer release is known. ``unsupported``: nothing is known about the
#: releases of this system.
State = Literal["blocked", "unknown", "attention", "ready", "current", "unsupported"]

#: The name of each check, by which an upgrade overrides it, and what it finds. Names never change.
CHECKS = {
    "unreadable": "The system could not be read, for example because the guest is stopped.",
    "proxmox-api": "Proxmox VE could not be asked about the guest.",
    "no-snapshot": "No snapshot of the guest is possible, so an upgrade could not be rolled back.",
    "other-snapshots": "Another tool makes ZFS snapshots of the guest, after which it cannot be rolled back.",
    "pve-container": "A node has a version of pve-container that refuses to start the new release.",
    "nesting": "A container with systemd lacks the feature nesting.",
    "proxmox-product": "The guest is a Proxmox product, which has an upgrade procedure of its own.",
    "dpkg": "A package is only half installed.",
    "holds": "Packages are on hold.",
    "sources": "apt's sources are malformed, name another release of Debian, or do not offer the new one.",
    "repository": "A repository lacks the suite of the new release, or does not answer.",
    "old-repository": "A repository stays as it is, and seems to be made for an older release.",
    "pins": "A pin or the default release of apt will select other packages than before.",
    "signing-key": "The new apt rejects the key of a repository.",
    "plan": "apt finds no way to the new release, or could not be asked.",
    "disk-space": "There is not enough disk space.",
    "vendor-packages": "The new suite of a vendor lacks packages that are installed from its old one.",
    "new-servers": "apt would install and start servers that the guest does not have.",
    "configuration": "A program of the new release rejects the configuration that the old one accepts.",
    "web-application": "A web application from Debian may need an update of its database.",
    "removals": "apt would remove packages that were installed on purpose.",
    "php": "PHP changes its version, and the settings of the old one do not apply to it.",
    "php-socket": "A web server names the socket of the PHP version that is removed.",
    "postgresql": "The data stays with the old version of PostgreSQL, which gets no further fixes.",
    "python-venv": "Virtual environments of the old Python lose their modules.",
    "modules": "What pip, gem, Bundler, cpan or pecl have installed for the old interpreter is lost.",
    "time-zone": "A setting names a time zone that has left the package tzdata.",
    "slapd": "slapd has ciphers in the words of GnuTLS, which it no longer uses.",
    "bacula": "The catalog of Bacula needs a long update.",
    "strongswan": "The old daemon of strongSwan may be removed as unneeded.",
    "mariadb": "The new MariaDB cannot recover from a crash of the old one.",
    "dovecot": "Dovecot 2.4 cannot read the old configuration.",
    "pdns-recursor": "PowerDNS Recursor no longer reads settings in the old style.",
    "rabbitmq": "RabbitMQ has no upgrade path.",
    "i386": "The new release has no kernel for i386.",
    "samba-ad-dc": "A Samba domain controller needs the package samba-ad-dc.",
    "sysctl": "/etc/sysctl.conf is no longer read.",
    "tmp": "The folder /tmp becomes a tmpfs, which hides the files that are there.",
    "boot-space": "A separate /boot is too small.",
    "grub-disk": "The disk on which grub-pc installs itself is missing, or none is recorded.",
    "cryptsetup": "Encrypted disks need the package systemd-cryptsetup, or plain ones their cipher in /etc/crypttab.",
    "interface-names": "Network interfaces may get other names.",
    "pending-updates": "Ubuntu's upgrade refuses to start while updates or a reboot are pending.",
    "release-upgrader": "Ubuntu's do-release-upgrade is missing or turned off.",
    "not-simulated": "The upgrade of this system cannot be simulated.",
    "pve8to9": "Proxmox's checklist for a node has failures or warnings, or could not be run.",
}


@dataclass(frozen=True, kw_only=True)
class Check:
    """Something that stands in the way of the next release; ``unknown`` means that it could not be checked."""

    name: Word
    level: Level
    text: Text
    remedy: Text = ""
    #: Whether the remedy is still to do after a successful upgrade.
    after: bool = False


@dataclass(frozen=True, kw_only=True)
class ServiceTrial:
    """What the new release's own program says of the configuration of a service."""

    service: Annotated[str, MaxLen(255)]
    result: Literal["passed", "failed", "not_checked"]
    #: The program's words if it has failed, or why it was not checked.
    detail: Text = ""


@dataclass(frozen=True, kw_only=True)
class ReadinessReport:
    """The result of checking one guest or host."""

    state: State
    #: As in os-release, ``debian`` and ``12``; for a node ``proxmox-ve``.
    distribution: Word = ""
    release: Word = ""
    next_release: Word = ""
    #: Whether nanny-ops can carry out this upgrade.
    upgradable: bool = False
    checks: Annotated[list[Check], MaxLen(MAX_CHECKS)] = field(default_factory=list)
    #: What apt would remove, less the libraries that are only renamed for 64-bit time.
    removals: Annotated[list[Annotated[str, MaxLen(255)]], MaxLen(MAX_REMOVALS)] = field(default_factory=list)
    #: How many packages apt would install or upgrade, and their size; 0 if no upgrade was simulated.
    packages: Count = 0
    download_bytes: Count = 0
    #: One for each service that runs, and for each with a test that starts at boot.
    trials: Annotated[list[ServiceTrial], MaxLen(MAX_CHECKS)] = field(default_factory=list)

    def refusals(self, overrides: Collection[str] = ()) -> list[Check]:
        """Return the checks that refuse an upgrade: blockers and unknown ones, unless they are overridden by name."""
        return [check for check in self.checks if check.level != "attention" and check.name not in overrides]

    def names(self, *levels: Level) -> list[str]:
        """Return the names of the checks of some levels, each once."""
        return list(dict.fromkeys(check.name for check in self.checks if check.level in levels))

    def label(self, release: str) -> str:
        """Return a release of its distribution as people write it; empty for no release."""
        name = "Proxmox VE" if self.distribution == "proxmox-ve" else self.distribution.title()
        return f"{name} {release}" if release else ""

    def headline(self) -> str:
        """Return the sentence of its state."""
        if self.state not in _SENTENCES:  # from a later control plane
            return f"Its state is '{self.state}'."
        return _SENTENCES[self.state].format(self.label(self.next_release) or "its next release")

    def state_text(self) -> str:
        """Return its state in a few words."""
        if self.state == "blocked":
            return f"not ready for {self.label(self.next_release) or 'its next release'}"
        return state_text(self.state)

    def not_checked(self) -> str:
        """Return the sentence on what the check cannot know; empty unless it has found no obstacle."""
        if self.state not in ("ready", "attention"):
            return ""
        services = [trial.service for trial in self.trials if trial.result == "not_checked"]
        configuration = f"the configuration of {first_of(services, 4)}; " if services else ""
        return f"Not checked: {configuration}whether its applications work there."

    def describe(self) -> str:
        """Return its state, the sentence of its worst check, the number of the others, and what was not checked."""
        if not self.checks:
            return f"{self.headline()} {self.not_checked()}".rstrip()
        worst = min(self.checks, key=lambda check: get_args(Level).index(check.level))
        others = len(self.checks) - 1
        more = f" {counted(others, 'more check has', 'more checks have')} a finding." if others else ""
        return f"{self.headline()} {worst.text}{more} {self.not_checked()}".rstrip()


_SENTENCES: dict[State, str] = {
    "blocked": "It is not ready for {}.",
    "unknown": "Whether it is ready for {} is unknown.",
    "attention": "There is no known obstacle to {}, but something needs attention.",
    "ready": "There is no known obstacle to {}.",
    "current": "It runs the newest release that is known.",
    "unsupported": "nanny-ops does not know the releases of this system.",
}


def state_text(state: str) -> str:
    """Return a state in words for people, to whom ``ready`` would promise too much."""
    return {"ready": "no known obstacle", "attention": "needs attention"}.get(state, state)


def state_of(checks: Iterable[Check]) -> State:
    """Return the state that follows from the worst of some checks."""
    levels = {check.level for check in checks}
    if "blocker" in levels:
        return "blocked"
    if "unknown" in levels:
        return "unknown"
    return "attention" if levels else "ready"


@dataclass(frozen=True, kw_only=True)
class ReadinessRequest:
    """Request the check of a host, or with ``vmid`` of a guest."""

    agent_id: Annotated[str, MinLen(1), MaxLen(64)]
    vmid: Annotated[str, MaxLen(64)] | int = ""
    #: When it expires if its agent has not started it.
    expires_at: Annotated[str, MaxLen(64)] = ""


@dataclass(frozen=True, kw_only=True)
class ReadinessResult(OrderResult):
    """What an agent reports of a check; ``readiness`` is null if the check did not run."""

    readiness: ReadinessReport | None = None


@dataclass(frozen=True, kw_only=True)
class ReadinessRow:
    """A host or guest in the table of the fleet; one that was never checked is ``unknown``."""

    #: ``host``, ``lxc:<vmid>`` or ``qemu:<vmid>``.
    target: str
    name: str
    node: str
    vmid: int | None
    guest_id: str | None
    #: The agent that runs its orders; empty if there is none.
    agent_id: str
    team_id: str
    #: Such as ``Debian GNU/Linux 12``; empty if it is unknown.
    system: str
    state: State
    summary: str
    #: Why nanny-ops does not upgrade it whatever its checks say; empty if an upgrade can be ordered.
    obstacle: str = ""
    #: The last result, when it was found, and by which order.
    readiness: ReadinessReport | None = None
    checked_at: str | None = None
    order_id: str | None = None
    #: The check that is waiting or running.
    open_check: str | None = None
    #: Whether an admin has excluded the guest from patching.
    is_excluded: bool = False


@dataclass(frozen=True, kw_only=True)
class FleetCheck:
    """The checks of all hosts and guests that may have a next release; ``skipped`` says which get none, and why."""

    __pydantic_config__: ClassVar[dict[str, bool]] = BUILT_ON_USE

    orders: list[Order]
    skipped: list[str]
