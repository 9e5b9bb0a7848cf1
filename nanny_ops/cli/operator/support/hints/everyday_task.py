"""The everyday tasks, recognized by the words of a wrong line wherever they stand, each with commands that do it."""

import re
import shlex
from collections.abc import Sequence
from dataclasses import dataclass

from nanny_ops.cli.operator.support.hints.typed_line import quoted


@dataclass(frozen=True)
class Task:
    """Something that an admin wants to do."""

    #: Groups of words, separated by ``+``. A line must have a word of each group.
    words: str
    #: By purpose, the command for it. A purpose says how far its command reaches.
    examples: dict[str, str]
    #: A corrected line needs one of these words, or it would do something else. Empty if any line will do.
    marks: str = ""

    def advice(self) -> str:
        """Return a line for each example, to follow the first line of an error."""
        return "".join(f"\nTo {purpose}: {quoted(*shlex.split(line))}" for purpose, line in self.examples.items())

    def is_done_by(self, words: Sequence[str]) -> bool:
        """Return whether a corrected line keeps the wish."""
        return not self.marks or any(mark in words for mark in self.marks.split())


_GUEST = "guest vm ct lxc container machine"
_PATCH = "patch update upgrade install apply apt apt-get"
_NOTIFY = "notification notify alert mail email smtp ntfy webhook slack telegram discord gotify push"
_SCHEDULE = "schedule cron crontab timer window tonight"
_UNDO = "undo revert restore rollback roll-back roll downgrade reset"
_END = "remove rm delete del clear"
_EXCLUDE = {
    "exclude one guest (--until is optional)": "guest exclude GUEST --until 2027-01-31",
    "keep a package at its version": "hold add PACKAGE --reason REASON",
}
_HOLD = {
    "hold a package on one guest": "hold add PACKAGE --guest GUEST --reason REASON",
    "hold it everywhere, until a date": "hold add PACKAGE --reason REASON --expires-at 2027-01-31",
    "exclude a whole guest": "guest exclude GUEST",
}
_RELEASE = {"release a held package": "hold remove PACKAGE", "let an excluded guest be patched": "guest include GUEST"}
_SHOW_EXCLUDED = {"see the excluded guests": "status", "see the held packages": "hold list"}
_PREVIEW = {
    "see what the next run will do, and when": "schedule preview SCHEDULE",
    "see all schedules": "schedule list",
}
_PENDING = {"see the pending updates": "updates", "scan one guest for updates": "patch GUEST --dry-run"}
_MOVE = {
    "skip the next run, for all its guests": "schedule skip SCHEDULE",
    "skip one date": "window change WINDOW --blackout 2027-01-31",
    "pause all runs until a date": "schedule pause SCHEDULE --until 2027-01-31",
    "move all runs to another time": "schedule change SCHEDULE sun 04:00",
}
_REBOOTS = {"see what needs a restart": "updates --restart", "reboot a guest": "reboot GUEST"}
_HISTORY = {
    "read the last run": "report",
    "list earlier runs": "report --list",
    "list the patches of a guest": "patch list --guest GUEST",
}

#: The first task that fits is meant, so the more particular ones come first.
TASKS = (
    Task(
        "heartbeat ping healthcheck healthchecks.io deadman watchdog kuma uptime-kuma",
        {
            "send a heartbeat to a monitor (prompts for its URL)": "notification add NAME --heartbeat",
            "try it": "notification test NAME",
        },
        marks="--heartbeat list show test log remove",
    ),
    Task(
        f"test send try + {_NOTIFY} report",
        {"send a test message": "notification test NAME", "see the names": "notification list"},
        marks="test",
    ),
    Task("test-mail testmail test-email sendmail", {"send a test message": "notification test NAME"}, marks="test"),
    Task("excluded exclusion ignored skipped held showhold frozen pinned", _SHOW_EXCLUDED, marks="status hold"),
    Task("exclude ignore blacklist + list ls show", _SHOW_EXCLUDED, marks="status"),
    Task(
        "unpin",
        {
            "release a held package, with its apt pin": "hold remove PACKAGE",
            "remove the pins without a hold from a guest": "task run unpin --guest GUEST --watch",
        },
        marks="remove run",
    ),
    Task("unhold unfreeze unlock unexclude unignore unmask include reinclude", _RELEASE, marks="remove include"),
    Task(f"exclude ignore blacklist + {_END} {_UNDO}", _RELEASE, marks="include"),
    Task(f"{_GUEST} + enable resume unpause", _RELEASE, marks="include"),
    Task(
        "cve + ignore exclude accept mute dismiss",
        {"accept the risk of a CVE": "cve accept CVE-2024-6387 --reason REASON"},
        marks="accept",
    ),
    Task("exclude ignore except without omit blacklist mask no-patch", _EXCLUDE, marks="exclude mute accept"),
    Task(f"{_GUEST} + skip pause disable", _EXCLUDE, marks="exclude"),
    Task(f"schedule + {_GUEST}", {"let an excluded guest be patched": "guest include GUEST", **_EXCLUDE}),
    Task(
        f"schedule + {_END}",
        {"exclude one guest": "guest exclude GUEST", "remove a whole schedule": "schedule remove SCHEDULE"},
    ),
    Task(
        "hold + edit change extend renew",
        {"change a hold, first add the new one": "hold add PACKAGE --reason REASON --expires-at 2027-01-31"}
        | {"find the old one, for 'hold remove'": "hold list"},
    ),
    Task(f"hold + {_END} release", {"release it on one guest": "hold remove PACKAGE --guest GUEST", **_RELEASE}),
    Task("hold pin mark apt-mark freeze lock block versionlock", _HOLD, marks="hold"),
    Task(
        "app application updater",
        {
            "see the applications and their updates": "updates",
            "update those of a guest, with its packages": "patch GUEST --updaters",
            "do so in each run": "schedule change SCHEDULE --updaters",
        },
        marks="--updaters",
    ),
    Task(
        "docker compose image pull",
        {"see the images and their updates": "image list", "update those of a guest": "patch GUEST --images"},
        marks="image --images",
    ),
    Task(
        "cve vulnerability vulnerabilities vuln",
        {"see the CVEs of a guest": "cve list --guest GUEST", "see where one CVE is open": "cve show CVE-2024-6387"},
    ),
    Task(f"dry-run dryrun dry simulate check test plan + {_SCHEDULE}", _PREVIEW, marks="preview --preview"),
    Task(
        f"dry-run dryrun dry simulate + {_UNDO}", {"see what a rollback would do": "snapshot rollback GUEST --dry-run"}
    ),
    Task("dry-run check + reboot restart", _REBOOTS, marks="--restart"),
    Task("dry-run dryrun dry simulate noop whatif", _PENDING, marks="--dry-run preview plan check"),
    Task(
        "security security-only only-security sec",
        {
            "see the security updates": "updates --security",
            "install only those on a guest": "patch GUEST --security-only",
            "do so in each run": "schedule change SCHEDULE --security-only",
        },
        marks="--security-only --security",
    ),
    Task("unskip", {"undo a skip or a pause": "schedule resume SCHEDULE"}),
    Task(f"{_SCHEDULE} skip + undo", {"undo a skip or a pause": "schedule resume SCHEDULE"}),
    Task("postpone delay defer reschedule snooze vacation holiday", _MOVE, marks="skip pause"),
    Task("skip pause", {"exclude one guest": "guest exclude GUEST", **_MOVE}, marks="skip skip-ring pause"),
    Task(f"{_SCHEDULE} + move shift until for cancel", _MOVE, marks="skip pause change"),
    Task("next when upcoming tonight plan preview", _PREVIEW),
    Task(
        _UNDO,
        {
            "downgrade one update, and keep the data": "patch downgrade GUEST",
            "roll back a whole guest, and lose its newer data": "snapshot rollback GUEST",
            "see its snapshots": "snapshot list --guest GUEST",
        },
    ),
    Task(
        "snapshot snap listsnapshot delsnapshot backup vzdump prune cleanup",
        {
            "see the snapshots of a guest": "snapshot list --guest GUEST",
            "see which would be removed": "snapshot prune --guest GUEST --dry-run",
        },
    ),
    Task(
        f"reboot no-reboot + {_SCHEDULE}", {"keep a schedule from rebooting": "schedule change SCHEDULE --reboot never"}
    ),
    Task("kernel needrestart reboot-required needs-reboot needs-restart", _REBOOTS, marks="--restart"),
    Task("reboot restart + required needed need pending", _REBOOTS, marks="--restart"),
    Task("reboot restart", _REBOOTS),
    Task(
        "log journal journalctl output diff changelog",
        {"read the output of a guest's last patch": "patch log GUEST", "see what it changed": "patch show GUEST"}
        | {"read the last run": "report", "search the logs of a guest's services": "investigate GUEST --watch"},
    ),
    Task("history report last latest previous yesterday today since result summary", _HISTORY),
    Task(
        "why failed failure error broken blame",
        {"see what needs attention": "status", "see how a guest's last patch went": "patch show GUEST"},
    ),
    Task(
        "cancel abort stop kill",
        {"see what is being patched": "rollout list", "end one of these": "rollout abort ROLLOUT"}
        | {"skip the next run": "schedule skip SCHEDULE"},
    ),
    Task(
        _NOTIFY,
        {
            "get the report by mail": "notification add NAME --mail ADDRESS",
            "use push, chat or a webhook (prompts for its URL)": "notification add NAME",
        },
    ),
    Task(
        f"{_SCHEDULE} weekly nightly daily",
        {"add a schedule": "schedule add NAME sat 02:00", "change its time": "schedule change SCHEDULE sun 04:00"}
        | {"see all schedules": "schedule list"},
    ),
    Task(
        "mute silence ack dismiss",
        {"silence a problem": "finding mute FINDING", "see the problems": "finding list"},
    ),
    Task("seen acknowledge", {"hide a guest's entry in the overview": "status --seen GUEST"}, marks="--seen"),
    Task("retry again rerun redo", {"patch a guest again": "patch GUEST", "see the held packages": "hold list"}),
    Task(
        "dist-upgrade do-release-upgrade trixie bookworm",
        {"see whether a guest is ready for the next release": "release-upgrade check GUEST"},
    ),
    Task("upgradable upgradeable outdated pending available check refresh", _PENDING, marks="updates --dry-run check"),
    Task("package dpkg policy installed version", {"see where a package is installed": "package find PACKAGE"}),
    Task(f"node host + {_PATCH}", {"see how a node would be patched": "node patch NODE --dry-run"}),
    Task(
        "install only",
        {
            "update only one package of a guest": "patch GUEST --only PACKAGE",
            "install all its updates": "patch GUEST",
        },
        marks="--only",
    ),
    Task(
        f"{_PATCH} + at time later tomorrow", {"patch one guest each week": "schedule add NAME sat 02:00 --guest GUEST"}
    ),
    Task(
        "rollout + start run add create",
        {"see the plan for all guests": "patch --all --preview", "patch all guests now": "patch --all"},
    ),
    Task(
        "patch + run",
        {"scan one guest for updates": "patch GUEST --dry-run", "install them, and reboot if required": "patch GUEST"},
        marks="--dry-run",
    ),
    Task(_PATCH, _PENDING | {"patch one guest now": "patch GUEST"}),
    Task(f"{_GUEST} + {_END}", _EXCLUDE),
    Task("config settings", {"see a schedule's settings": "schedule show SCHEDULE", "see its name": "schedule list"}),
    Task("run", {"patch one guest now": "patch GUEST", "run a whole schedule now": "schedule run SCHEDULE"}),
    Task("pct qm", {"list the guests": "guest list", "see one": "guest show GUEST"}),
    Task("order", {"list the tasks, which the API calls orders": "task history"}),
)


def find(line: Sequence[str]) -> Task | None:
    """Return the task that the words and the options of a line speak of."""
    said = _forms(line)
    return next((task for task in TASKS if all(said & set(group.split()) for group in task.words.split("+"))), None)


def beyond(path: Sequence[str], words: Sequence[str]) -> Task | None:
    """Return the task of a line if the words after a command decide it, and not that command alone."""
    task = find([*path, *words])
    return None if task is find(path) else task


def is_task_word(word: str) -> bool:
    """Return whether a word alone names a task, and so is hardly the name of a guest."""
    return find([word]) is not None


def _forms(line: Sequence[str]) -> set[str]:
    """Return the words without dashes, values and plural endings, and the parts of such as ``list-timers``."""
    words = {word.lower().lstrip("-").partition("=")[0] for word in line}
    for word in list(words):
        if re.fullmatch(r"(list|show|check|update|upgrade|add|skip|exclude|next|last|only)-[a-z]+", word):
            words.update(word.split("-"))
    return words | {word.removesuffix("s") for word in words}
