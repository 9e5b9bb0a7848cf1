"""The entries of the sidebar, and addresses that several features link to."""

from collections.abc import Collection
from dataclasses import dataclass
from ipaddress import ip_address
from typing import NamedTuple
from urllib.parse import quote

from nanny_ops.control.accounts.principal import Person, Role
from nanny_ops.control.console.store import SEVERAL_NODES, SEVERAL_USERS


@dataclass(frozen=True)
class Entry:
    """A page, and the role that a person needs in some team to be offered it."""

    group: str
    label: str
    url: str
    icon: str
    role: Role = "viewer"
    #: Other addresses that belong to it.
    related: tuple[str, ...] = ()
    #: The kind of order, or the other sign of the store, that unfolds it. Empty if every installation has such things.
    used_by: str = ""

    def covers(self, path: str) -> bool:
        """Return whether a page belongs to this entry."""
        return path == self.url or (self.url != "/console" and path.startswith((f"{self.url}/", *self.related)))


#: Those without a group are always shown; the others are folded away until they are in use.
ENTRIES = (
    Entry("", "Overview", "/console", "overview"),
    Entry("", "Tasks", "/console/orders", "order", related=("/console/dry-runs",)),
    Entry("", "Reports", "/console/reports", "log"),
    Entry("", "Guests", "/console/guests", "lxc", related=("/console/snapshots",)),
    Entry("", "Updates", "/console/updates", "download"),
    Entry("", "CVEs", "/console/cves", "bad", related=("/console/cve-targets", "/console/cve-report")),
    Entry("", "Schedules", "/console/schedules", "calendar", related=("/console/new-schedule",)),
    Entry("", "Holds", "/console/holds", "lock"),
    Entry("", "Notifications", "/console/notifications", "bell"),
    Entry("Fleet", "Nodes", "/console/nodes", "node", used_by=SEVERAL_NODES),
    Entry("Fleet", "Findings", "/console/findings", "warn"),
    Entry("Fleet", "Release upgrades", "/console/release-upgrades", "rings", used_by="readiness"),
    Entry("Fleet", "Storage", "/console/storage", "storage"),
    Entry("Fleet", "Agents", "/console/agents", "agent", related=("/device", "/console/join")),
    Entry("Fleet", "Events", "/console/events", "event"),
    Entry("Work", "Windows", "/console/windows", "busy", related=("/console/new-window",)),
    Entry("Work", "Rollouts", "/console/rollouts", "rings"),
    Entry(
        "Work",
        "Maintenance",
        "/console/maintenances",
        "wrench",
        related=("/console/new-maintenance",),
        used_by="maintenance",
    ),
    Entry("Work", "Investigations", "/console/investigations", "search", used_by="investigation"),
    Entry("Work", "Chat", "/console/chat", "chat", used_by="run"),
    Entry("Work", "Playbooks", "/console/playbooks", "play", related=("/console/playbook-runs",), used_by="playbook"),
    Entry("Administration", "Scripts", "/console/scripts", "script"),
    Entry("Administration", "Tokens", "/console/tokens", "key"),
    Entry("Administration", "Users", "/console/users", "user", "admin", used_by=SEVERAL_USERS),
    Entry("Administration", "Settings", "/console/settings", "settings", "admin"),
    Entry("Administration", "Audit log", "/console/audit", "log", "admin"),
)
#: The kinds of orders that unfold an entry.
KINDS = sorted({entry.used_by for entry in ENTRIES} - {"", SEVERAL_NODES, SEVERAL_USERS})


class Menu(NamedTuple):
    """The entries that are shown, and those below "More"."""

    shown: list[Entry]
    folded: list[Entry]


def entries_for(person: Person) -> list[Entry]:
    """Return the entries that a person may open."""
    return [entry for entry in ENTRIES if person.teams_as(entry.role)]


def menu_for(person: Person, in_use: Collection[str], path: str) -> Menu:
    """Return a person's menu, which shows the entry of the page at ``path``; ``in_use`` is the result of the store."""
    entries = entries_for(person)
    shown = [entry for entry in entries if not entry.group or entry.used_by in in_use or entry.covers(path)]
    return Menu(shown, [entry for entry in entries if entry not in shown])


def manual_url(name: str) -> str:
    """Return the address of a page of the manual, such as ``patching#limits``."""
    return "/console/manual" if name == "README" else f"/console/manual/{name}"


def proxmox_url(node_ip: str, resource: str) -> str:
    """Return the address of a resource such as ``lxc/101`` in a node's web interface; empty without a valid address."""
    try:
        address = ip_address(node_ip.partition("%")[0])
    except ValueError:
        return ""
    host = f"[{address}]" if address.version == 6 else address
    return f"https://{host}:8006/#v1:0:={quote(resource, safe='')}"
