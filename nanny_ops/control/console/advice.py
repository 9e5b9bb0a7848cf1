"""Advice is written once, and names commands; a page names the button that does the same.

Templates use ``ui.advice`` for a text that is entirely ours, and ``ui.reason`` for one that may quote a guest or a
user. Only the first makes buttons. Each is a link to the page with the form, which has the question and the CSRF token.
"""

import re
from collections.abc import Iterator
from typing import NamedTuple

from nanny_ops.control.accounts.principal import Role


class Counterpart(NamedTuple):
    """The place in the console that does what a command does."""

    #: A regular expression for the words after ``nanny-ops``; ``{}`` is an argument, which the address may use.
    command: str
    label: str
    #: Below ``/console/``.
    address: str
    role: Role = "viewer"
    #: Where a reader without the button finds it; empty for an entry of the menu.
    place: str = ""


_GUEST = "search?q={}&to="
_OF_GUEST, _OF_TASK, _OF_AGENT = "on the guest's page", "on the task's page", "on the agent's page"
#: The places of a guest. Advice knows only its VMID or name, so the search leads there.
GUEST_PLACES = {
    "accept-loss": "/console/guests/{}/patch?accept_loss=true",
    "actions": "/console/guests/{}",
    "downgrade": "/console/guests/{}/downgrade",
    "exclusion": "/console/guests/{}?open=exclusion#exclusion",
    "history": "/console/guests/{}#history",
    "holds": "/console/guests/{}#holds",
    "patch": "/console/guests/{}/patch",
    "readiness": "/console/release-upgrades/{}",
    "search": "/console/guests/{}/downgrade?search=true",
    "snapshots": "/console/guests/{}#snapshots",
}
#: The first match counts. A pattern allows only the options that its form has too.
COUNTERPARTS = (
    Counterpart("agent confirm {}", "Confirm…", "agents/{}", "operator", "on the page of the agent {}"),
    Counterpart("agent confirm ID", "Confirm…", "agents", "operator", _OF_AGENT),
    Counterpart("agent list", "Agents", "agents"),
    Counterpart("agent revoke {}", "Revoke…", "agents/{}", "operator", "on the page of the agent {}"),
    Counterpart("cve (?:list|show|show CVE)", "CVEs", "cves"),
    Counterpart("cve enable", "Download advisories…", "settings", "admin", "under Settings"),
    Counterpart("cve show {}", "{}", "cves/{}", place="under CVEs"),
    Counterpart("cve targets", "CVEs by host and guest", "cve-targets", place="under CVEs"),
    Counterpart("finding list", "Findings", "findings"),
    Counterpart("guest exclude", "Exclude…", "guests", "operator", _OF_GUEST),
    Counterpart("guest exclude {}", "Exclude…", _GUEST + "exclusion", "operator", _OF_GUEST),
    Counterpart("guest include {}", "End the exclusion…", _GUEST + "exclusion", "operator", _OF_GUEST),
    Counterpart("guest list", "Guests", "guests"),
    Counterpart("hold (?:list|proposals)", "Holds", "holds"),
    Counterpart("hold add .+ --guest {} --reason TEXT", "Holds", _GUEST + "holds", "operator", _OF_GUEST),
    Counterpart("hold remove(?: .+)?", "Release…", "holds", "operator", "under Holds"),
    Counterpart("image enable", "Check registries for newer images…", "settings", "admin", "under Settings"),
    Counterpart("join", "Join a node…", "join", "operator", "under Agents"),
    Counterpart("node patch(?: run)?", "Plan a maintenance…", "new-maintenance", "operator", "under Maintenance"),
    Counterpart("node patch show {}", "The maintenance", "maintenances/{}", place="under Maintenance"),
    Counterpart("notification add(?: .+)?", "Add a notification…", "notifications/new", "admin", "under Notifications"),
    Counterpart("notification list", "Notifications", "notifications"),
    Counterpart("notification change {}(?: .+)?", "Edit…", "notifications/{}", "admin", "under Notifications"),
    Counterpart("notification retry {}", "Send again…", "notifications/{}", "admin", "under Notifications"),
    Counterpart("notification test {}", "Send a test…", "notifications/{}", "admin", "under Notifications"),
    Counterpart(
        "patch downgrade {} --search(?: --ignore-exclusion)?",
        "Search for the cause…",
        _GUEST + "search",
        "operator",
        "under “Downgrade” on the guest's page",
    ),
    Counterpart(
        r"patch downgrade {}(?: [\w.+-]+)*",
        "Downgrade…",
        _GUEST + "downgrade",
        "operator",
        _OF_GUEST,
    ),
    Counterpart("patch log {}(?: --stderr)?", "Output of the patch", "orders/{}#output", place=_OF_TASK),
    Counterpart("patch {} --dry-run", "Dry run…", _GUEST + "actions", "operator", "on the page of {}"),
    Counterpart("patch show {}", "The task", "orders/{}", place="under Tasks"),
    Counterpart("patch {}", "Patch…", _GUEST + "patch", "operator", _OF_GUEST),
    # Stored messages of earlier releases name the option --accept-loss.
    Counterpart(
        r"patch (\d+|guest-[0-9a-f-]+) --accept-(?:failure|loss)",
        "Accept the failure…",
        _GUEST + "accept-loss",
        "operator",
        _OF_GUEST,
    ),
    # A name may be that of a host, whose failure no page accepts. The search page then shows the command.
    Counterpart(
        "patch {} --accept-(?:failure|loss)",
        "Accept the failure…",
        _GUEST + "accept-loss",
        "operator",
        f"{_OF_GUEST} (for a host, use the CLI option --accept-failure)",
    ),
    Counterpart("patch NAME --dry-run", "Dry run…", "guests", "operator", _OF_GUEST),
    Counterpart("reboot", "Reboot…", "guests", "operator", _OF_GUEST),
    Counterpart("reboot {}", "Reboot…", _GUEST + "actions", "operator", _OF_GUEST),
    Counterpart("release-upgrade check", "Release upgrades", "release-upgrades"),
    Counterpart("release-upgrade continue {}", "Continue…", _GUEST + "history", "operator", _OF_TASK),
    Counterpart("release-upgrade rollback {}", "Roll back now…", _GUEST + "history", "operator", _OF_TASK),
    Counterpart("release-upgrade show {}", "Readiness", _GUEST + "readiness", place="under Release upgrades"),
    Counterpart("report(?: --list)?", "Reports", "reports"),
    Counterpart("report {}", "The report", "reports/{}", place="under Reports"),
    Counterpart("rollout show {}", "The rollout", "rollouts/{}", place="under Rollouts"),
    Counterpart("resume", "Allow changes again…", "pause", "operator", "on the page Pause"),
    Counterpart(
        "schedule add(?: NAME --window WINDOW --guest .+)?",
        "Add a schedule…",
        "new-schedule",
        "operator",
        "under Schedules",
    ),
    Counterpart("schedule change .+ --careful", "Add the default safeguards…", "schedules", "operator", "under Edit"),
    Counterpart("schedule change {} sat 02:00", "Edit…", "schedules/{}/edit", "operator", "on the schedule's page"),
    Counterpart("schedule list", "Schedules", "schedules"),
    Counterpart("schedule remove {}", "Delete…", "schedules/{}", "operator", "on the schedule's page"),
    Counterpart("schedule resume", "Resume…", "schedules", "operator", "under Schedules"),
    Counterpart("schedule resume {}", "Resume…", "schedules/{}", "operator", "under Schedules"),
    Counterpart("schedule run", "Run now…", "schedules", "operator", "on the schedule's page"),
    Counterpart("schedule show {}", "The schedule", "schedules/{}", place="under Schedules"),
    Counterpart("script list", "Scripts", "scripts"),
    Counterpart("snapshot list --guest {}", "Snapshots", _GUEST + "snapshots", place=_OF_GUEST),
    Counterpart(
        r"snapshot prune --agent \S+ --guest {} --keep 0 --watch",
        "Remove snapshots…",
        _GUEST + "snapshots",
        "operator",
        _OF_GUEST,
    ),
    Counterpart("snapshot rollback {}", "Roll back…", _GUEST + "snapshots", "operator", _OF_GUEST),
    Counterpart(r"token add --name NAME(?: --scope \w+)*", "Create a token…", "tokens", place="under Tokens"),
    Counterpart("token list", "Tokens", "tokens"),
    Counterpart("token revoke {}", "Revoke…", "tokens", place="under Tokens"),
    Counterpart("updates", "Updates", "updates"),
    Counterpart("user add", "Add a user…", "users", "admin", "under Users"),
    Counterpart(r"window change {} \S+ URL", "Edit the window…", "windows/{}", "operator", "under Windows"),
    Counterpart("window list", "Windows", "windows"),
)
#: Neither a placeholder such as GUEST, nor a subcommand of ``patch`` or ``reboot``.
_ARGUMENT = r"(?!(?:[A-Z]+|downgrade|run|list|show|log)(?: |$))([A-Za-z0-9][\w.-]{0,127})"
_PATTERNS = [(re.compile(item.command.format(_ARGUMENT), re.ASCII), item) for item in COUNTERPARTS]
_QUOTED = r"(?P<quote>['`])(?P<quoted>nanny-(?:ops|agent) [^'`\n]{1,300})(?P=quote)"
#: After a colon, up to the next sentence. It takes what a shell's quotes enclose, so no argument passes for a command.
_BARE = r"""(?<=[:;] )(?P<bare>nanny-ops(?: (?![A-Z][a-z])(?:'[^']*+'?|"'"|[^\s';])++)++)"""
_COMMAND = re.compile(rf"(?P<verb>\b[Rr]un:? )?(?:{_QUOTED}|{_BARE})")
_VERBS = {"run ": "choose ", "run: ": "choose ", "Run ": "Choose ", "Run: ": "Choose "}


class Button(NamedTuple):
    """A counterpart with its argument filled in."""

    label: str
    url: str
    role: Role
    #: What stands in a sentence in place of the button.
    words: str


class Part(NamedTuple):
    """Some words, and the button or else the command that follows them."""

    text: str
    button: Button | None = None
    command: str = ""


def button_for(command: str) -> Button | None:
    """Return the button for a command line; None if only a terminal can do that."""
    for pattern, item in _PATTERNS:
        if match := pattern.fullmatch(command.removeprefix("nanny-ops ")):
            label = item.label.format(*match.groups())
            address = item.address.format(*match.groups())
            place = item.place.format(*match.groups()) or "in the menu"
            return Button(label, f"/console/{address}", item.role, f"“{label.removesuffix('…')}” {place}")
    return None


def parts(text: str) -> Iterator[Part]:
    """Split a text at the commands that it quotes."""
    position = 0
    for match in _COMMAND.finditer(text):
        before, verb = text[position : match.start()], match["verb"] or ""
        if button := button_for(match["quoted"] or match["bare"]):
            yield Part(before + _VERBS.get(verb, verb), button)
        elif match["quoted"]:
            yield Part(before + verb, command=match["quoted"])
        else:  # it may be a sentence that begins with our name
            yield Part(before + match[0])
        position = match.end()
    yield Part(text[position:])


def in_words(text: str | None) -> str:
    """Return a text that says where the button is for each command that has one."""

    def reword(match: re.Match[str]) -> str:
        button = button_for(match["quoted"] or match["bare"])
        verb = match["verb"] or ""
        return _VERBS.get(verb, verb) + button.words if button else match[0]

    return _COMMAND.sub(reword, text or "")
