"""The words of other tools for the nouns, verbs and options of ``nanny-ops``."""

import difflib
import re
from collections.abc import Collection, Iterable


def _table(groups: dict[str, str]) -> dict[str, tuple[str, ...]]:
    """Return for each word of the keys the words of its value."""
    return {word: tuple(meant.split()) for words, meant in groups.items() for word in words.split()}


#: The nouns that a word stands for; plurals need no entry.
NOUNS = _table(
    {
        "vm ct lxc qemu container machine": "guest",
        "host server": "node",
        "backup snap": "snapshot",
        "notify alert mail email smtp webhook ntfy heartbeat": "notification",
        "cron timer": "schedule",
        "pin exception": "hold",
        "vulnerability vulnerabilities vuln security advisory": "cve",
        "job": "task",
        "problem warning issue": "finding",
        "account": "user",
        "cert": "certificate",
        "docker compose": "image",
        "readiness dist-upgrade": "release-upgrade",
    }
)
#: The verbs that a word stands for; the first that a noun has is meant.
VERBS = _table(
    {
        "ls ps all": "list",
        "list": "runs find",
        "show get info describe inspect view details cat status": "show list find",
        "add create new make": "add start make",
        "edit set modify update configure config rename": "change",
        "remove rm delete del destroy drop clear purge clean cleanup": "remove revoke prune retire archive cancel",
        "release unhold unpin": "remove",
        "disable off suspend": "pause",
        "stop kill cancel abort": "cancel abort pause",
        "enable on unpause continue": "resume",
        "start run now trigger exec execute apply upgrade": "run start now",
        "log logs output tail": "log runs list",
        "history": "runs list",
        "follow wait": "watch",
        "test try check plan preview dry-run next": "test check preview plan",
        "send": "test",
        "undo revert restore roll-back": "rollback",
        "search": "find list",
        "ignore dismiss silence ack": "mute accept",
        "sync fetch update": "change refresh",
        "accept": "approve",
        "reject": "deny",
    }
)
#: The options that an option stands for; the first that a command has is meant.
OPTIONS = _table(
    {
        "--force -f --assume-yes --no-confirm --noconfirm": "--yes --watch",
        "--follow --wait -w": "--watch",
        "--dry-run --dry -n -s --check --simulate --test --plan --preview": "--dry-run --preview --check",
        "--format --output --output-format -o -j --yaml": "--json",
        "--verbose -v --long -l --details": "--full --wide",
        "-a": "--all",
        "--vm --ct --id --vmid --lxc --container --target --guest -g": "--guest --vmid",
        "--node --host": "--node --agent --host",
        "--email --mail --to --recipient": "--mail --email",
        "--smtp": "--server",
        "--comment --note --message --why -m": "--reason --description",
        "--until --expires": "--until --expires-at --expires-in --for --days",
        "--for --days --hours --expires-in": "--for --days --expires-in --until",
        "--at --when --cron --day": "--time",
        "--type": "--kind",
        "--state --status": "--state --status",
        "--skip --ignore --without": "--exclude",
        "--last --count --tail --lines": "--limit",
        "--security --only-security": "--security-only --security",
        "--security-only": "--security",
        "--app --apps --applications": "--updaters",
        "--docker --compose": "--images",
        "--reboot --reboot-required --needs-reboot": "--restart",
    }
)
#: Commands for what is typed as a noun, or as a noun and a verb; the words that follow are passed on.
COMMANDS = _table(
    {
        "rollback roll-back undo revert restore": "snapshot rollback",
        "downgrade": "patch downgrade",
        "upgrade install apply": "patch",
        "diagnose debug": "investigate",
        "list ls ps": "guest list",
        "show info describe": "guest show",
        "log logs": "patch log",
        "history": "patch list",
        "restart": "reboot",
        "unhold unfreeze": "hold remove",
        "exclude": "guest exclude",
        "include unexclude": "guest include",
        "maintenance drain": "node patch",
        "health overview dashboard doctor": "status",
        "check outdated pending": "updates",
        "init setup enroll register": "join",
        "signin": "login",
        "resume": "schedule resume",
        "passwd password": "user password",
        "search find": "package find",
    }
)
#: The advice for words that are typed as a command, but whose job no command of ``nanny-ops`` does.
NO_COMMAND = {
    "demo": (
        "\nTo start the demo: 'python -m nanny_ops.lab.demo', with the Python that runs nanny-ops"
        "\nIn a clone of the repository: './run demo'"
    ),
    **dict.fromkeys(
        ("uninstall", "deinstall"),
        "\nTo remove the agent from a node, run there: 'nanny-agent leave'"
        "\nTo uninstall everything, run 'nanny-agent leave --cluster' on a node, and then destroy the control plane's "
        "container. See 'Uninstall' in docs/install.md.",
    ),
}
#: By noun and verb: what to do for a verb that the noun lacks, where no word leads there.
ELSEWHERE = {
    **dict.fromkeys(
        (("release", "check"), ("release", "run"), ("release", "upgrade")),
        "'release' manages releases of the agent; for Debian releases, use 'nanny-ops release-upgrade check' or 'run'.",
    ),
    **dict.fromkeys(
        (("snapshot", "add"), ("snapshot", "create"), ("snapshot", "take")),
        "'nanny-ops patch GUEST' takes a snapshot before it installs updates; take other snapshots in Proxmox VE.",
    ),
    **dict.fromkeys(
        (("snapshot", "remove"), ("snapshot", "rm"), ("snapshot", "delete")),
        "'nanny-ops snapshot prune --guest GUEST --keep 0' removes the snapshots of a guest.",
    ),
    **dict.fromkeys(
        (("image", "update"), ("image", "upgrade"), ("image", "pull")),
        "'nanny-ops patch GUEST --images' updates the images of a guest.",
    ),
    **dict.fromkeys(
        (("updates", "check"), ("updates", "refresh")),
        "'nanny-ops patch GUEST --dry-run' scans a guest for updates now.",
    ),
    **dict.fromkeys(
        (("node", "add"), ("agent", "add"), ("agent", "install"), ("cluster", "add"), ("guest", "add")),
        "'nanny-ops join' prints the command that joins a node; its guests are discovered automatically.",
    ),
    ("guest", "updates"): "'nanny-ops patch GUEST --dry-run' lists the updates of one guest.",
    **dict.fromkeys((("node", "remove"), ("node", "leave")), "Run 'nanny-agent leave' on that node."),
    **dict.fromkeys(
        (("guest", "start"), ("guest", "stop"), ("guest", "shutdown")),
        "Start and stop guests in Proxmox VE; 'nanny-ops reboot GUEST' reboots one.",
    ),
}


def nearest(word: str, known: Iterable[str], cutoff: float = 0.75) -> str:
    """Return the known word that is misspelt, in another case or cut short; empty if there is none."""
    word = word.lower().replace("_", "-")
    known = list(known)
    if word in known:
        return word
    begun = [name for name in known if name.startswith(word)]
    if begun and len(word.lstrip("-")) >= 3:
        return min(begun, key=len)
    # Dashes would make all options look alike.
    bare = {name.lstrip("-"): name for name in known}
    similar = difflib.get_close_matches(word.lstrip("-"), bare, n=1, cutoff=cutoff)
    return bare[similar[0]] if similar else ""


def translated(word: str, table: dict[str, tuple[str, ...]], known: Collection[str]) -> str:
    """Return the first known word that a table has for a word; empty if it has none."""
    return next((meant for meant in table.get(word.lower(), ()) if meant in known), "")


def option_for(name: str, options: Collection[str]) -> str:
    """Return the option that another stands for or misspells; empty if there is none, or if it says the opposite."""
    meant = translated(name, OPTIONS, options) or nearest(name, options)
    return meant if meant.startswith("--no-") == name.startswith("--no") or meant == "--yes" else ""


def is_like_cve(word: str) -> bool:
    """Return whether a word is meant as the id of a CVE, also if it has a mistake."""
    return bool(re.search(r"(?i)cve|\d{4}\D\d", word))


def noun_for(word: str, nouns: Collection[str]) -> str:
    """Return the noun that a word names, in the singular or plural; empty if it names none."""
    word = word.lower()
    for form in (word, word.removesuffix("s"), word.removesuffix("es")):
        if form in nouns:
            return form
        if meant := translated(form, NOUNS, nouns):
            return meant
    return ""


def verb_for(word: str, verbs: Collection[str]) -> str:
    """Return the verb that a word is, stands for or misspells; empty if there is none."""
    if word in verbs:
        return word
    return translated(word, VERBS, verbs) or nearest(word, verbs)
