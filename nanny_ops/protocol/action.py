"""The catalogue of the actions that nanny-ops offers, and the sentences that name them.

An action is a code with arguments. A terminal and an e-mail show its command, and the console shows the button that
``control/console/buttons.py`` has for its code. A plain string never becomes a button, whatever it says.
"""

import shlex
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from enum import Enum, unique

from nanny_ops.errors import NannyError
from nanny_ops.protocol.text import printed_command

PROGRAM = "nanny-ops"
#: In a template, one argument, and any number of further words.
ONE, MORE = "{}", "..."


@dataclass(frozen=True, kw_only=True)
class OfferedAction:
    """A command that a text names. A later release may add codes."""

    code: str
    arguments: list[str] = field(default_factory=list)
    #: The command line for a shell.
    command: str

    @property
    def quoted(self) -> str:
        """Return the command line in single quotes, as it stands in a sentence."""
        return f"'{printed_command.join(shlex.split(self.command))}'"


@unique
class Action(Enum):
    """The words of a command after the program's name. The member's name in lower case is stored as the code."""

    ABORT_MAINTENANCE = "node patch abort {}"
    ABORT_ROLLOUT = "rollout abort {}"
    ACCEPT_FAILURE = "patch {} --accept-failure"
    ADD_HOLD = "hold add ..."
    ADD_NOTIFICATION = "notification add ..."
    ADD_RELEASE = "release add ..."
    ADD_SCHEDULE = "schedule add ..."
    ADD_TOKEN = "token add --name {} ..."  # noqa: S105  a command
    ADD_USER = "user add --email {} --role viewer"
    APPROVE_ROLLOUT = "rollout approve {}"
    BOOT_PINNED_KERNEL = "node patch {} --reboot always {} --apply --watch"
    CANCEL_TASK = "task cancel {}"
    CHANGE_NOTIFICATION = "notification change {} ..."
    CHANGE_SCHEDULE = "schedule change {} ..."
    CHANGE_WINDOW = "window change {} ..."
    CHECK_RELEASES = "release-upgrade check"
    CONFIRM_AGENT = "agent confirm {}"
    CONTINUE_UPGRADE = "release-upgrade continue {}"
    DOWNGRADE = "patch downgrade {} ..."
    DRY_RUN = "patch {} --dry-run"
    ENABLE_IMAGES = "image enable"
    END_PAUSE = "resume"
    EXCLUDE_GUEST = "guest exclude {}"
    FORCE_SCHEDULE = "schedule run {} --force"
    INCLUDE_GUEST = "guest include {}"
    INVESTIGATE = "investigate {}"
    JOIN = "join"
    #: For the lists that only errors of the command line offer.
    LIST = "{} list ..."
    LIST_ACCEPTED_CVES = "cve accepted"
    LIST_AGENTS = "agent list"
    LIST_CVES = "cve list"
    LIST_CVE_TARGETS = "cve targets"
    LIST_FINDINGS = "finding list"
    LIST_GUESTS = "guest list"
    LIST_HOLDS = "hold list"
    LIST_PATCHES = "patch list"
    LIST_PROPOSED_HOLDS = "hold proposals"
    LIST_REPORTS = "report --list"
    LIST_SCHEDULES = "schedule list"
    LIST_SCRIPTS = "script list"
    LIST_SNAPSHOTS = "snapshot list --guest {}"
    LIST_TASKS = "task history"
    LIST_TOKENS = "token list"
    LIST_UPDATES = "updates"
    LIST_WINDOWS = "window list"
    PATCH = "patch {}"
    PATCH_ALL = "patch --all"
    PATCH_NODES = "node patch {} ..."
    PATCH_NODES_WITH_TRIAL = "node patch {} --kernel-trial"
    PATCH_WITH_OPTIONS = "patch {} ..."
    REBOOT = "reboot {}"
    #: The options select the downgraded updates, and release their holds.
    REINSTALL = "patch {} {} ..."
    RELEASE_HOLD = "hold remove ..."
    RELEASE_TARGET = "patch release {}"
    REMOVE_SCHEDULE = "schedule remove {}"
    REPAIR = "patch {} --repair ..."
    RESTART_SERVICE = "task run restart --guest {} --set {} --watch"
    RESUME_MAINTENANCE = "node patch resume {}"
    RESUME_ROLLOUT = "rollout resume {}"
    RESUME_SCHEDULE = "schedule resume {}"
    RETRY_NOTIFICATION = "notification retry {}"
    REVOKE_AGENT = "agent revoke {}"
    REVOKE_TOKEN = "token revoke {}"  # noqa: S105  a command
    ROLL_BACK = "snapshot rollback {}"
    ROLL_BACK_UPGRADE = "release-upgrade rollback {}"
    RUN_SCHEDULE = "schedule run {}"
    SEARCH = "patch downgrade {} --search ..."
    SEARCH_BY_HAND = "patch downgrade {} --search --ask ..."
    SEARCH_WITH_COMMAND = "patch downgrade {} --search --run COMMAND ..."
    SEARCH_WITH_PROBE = "patch downgrade {} --search --probe URL ..."
    SHOW_CVE = "cve show {}"
    SHOW_ERRORS = "patch log {} --stderr"
    SHOW_FULL_REPORT = "report --full"
    SHOW_PATCH = "patch show {}"
    SHOW_READINESS = "release-upgrade show {}"
    SHOW_ROLLOUT = "rollout show {}"
    SHOW_STATUS = "status"
    SHOW_TASK = "task show {}"
    TEST_NOTIFICATION = "notification test {}"
    TEST_UPGRADE = "release-upgrade run {} --rehearse"
    UNDO = "undo ..."
    UPDATE_AGENT = "agent update {}"
    UPDATE_APPLICATIONS = "patch {} --updaters"
    WATCH_TASK = "task watch {}"

    def __call__(self, *arguments: str) -> OfferedAction:
        """Return the action with its arguments. Raises ValueError if their number does not fit."""
        template = self.value.split()
        fixed = template.count(ONE)
        if len(arguments) < fixed or (len(arguments) > fixed and MORE not in template):
            raise ValueError(f"'{self.value}' does not take {len(arguments)} arguments")
        given = iter(arguments)
        words = [next(given) if word == ONE else word for word in template if word != MORE]
        command = shlex.join([PROGRAM, *words, *given])
        return OfferedAction(code=self.code, arguments=list(arguments), command=command)

    @property
    def code(self) -> str:
        """Return its code in records."""
        return self.name.lower()


@dataclass(frozen=True)
class Advice:
    """A sentence that names actions. As a string it has each command in quotes, or without them after a colon."""

    parts: tuple[str | OfferedAction, ...] = ()

    @classmethod
    def of(cls, *parts: "str | OfferedAction | Advice") -> "Advice":
        """Return the concatenation of words, actions and other advice."""
        flat = (one for part in parts for one in (part.parts if isinstance(part, Advice) else [part]))
        return cls(tuple(one for one in flat if one != ""))

    @classmethod
    def restored(cls, text: str, actions: Iterable[OfferedAction]) -> "Advice":
        """Return the advice that a record has stored as a string and a list of actions."""
        parts: list[str | OfferedAction] = [text]
        # A command without quotes may be the beginning of a longer one.
        for action in sorted(actions, key=lambda one: -len(one.command)):
            parts = [piece for part in parts for piece in _split(part, action)]
        return cls.of(*parts)

    @classmethod
    def of_error(cls, error: NannyError, text: str | None = None) -> "Advice":
        """Return the message of an error, or a text that quotes the message, with the error's actions."""
        return cls.restored(error.message if text is None else text, error.actions)

    def __bool__(self) -> bool:
        """Return whether it says anything."""
        return bool(self.parts)

    def __str__(self) -> str:
        """Return the text for a terminal or an e-mail."""
        text = ""
        for part in self.parts:
            text += part if isinstance(part, str) else part.command if text.endswith(": ") else part.quoted
        return text

    @property
    def actions(self) -> list[OfferedAction]:
        """Return the actions that it names."""
        return [part for part in self.parts if isinstance(part, OfferedAction)]

    @property
    def markdown(self) -> str:
        """Return the text for the manual."""
        return "".join(part if isinstance(part, str) else f"`{part.command}`" for part in self.parts)

    def as_value(self) -> "Advice":
        """Return a sentence of a catalogue, which begins with no name, as the value of a record."""
        text = str(self)
        return self.restored(text[:1].lower() + text[1:].removesuffix("."), self.actions)

    def replacing(self, old: OfferedAction, new: OfferedAction) -> "Advice":
        """Return the advice with one action in place of another."""
        return Advice(tuple(new if part == old else part for part in self.parts))

    def filled(self, values: Mapping[str, str]) -> "Advice":
        """Return the advice of a catalogue with values for placeholders such as GUEST, and without Markdown."""
        return Advice(tuple(_filled(part, values) for part in self.parts))


def _split(part: str | OfferedAction, action: OfferedAction) -> Iterator[str | OfferedAction]:
    for lead, written in (("", action.quoted), (": ", action.command)):
        if isinstance(part, str) and lead + written in part:
            before, _, after = part.partition(lead + written)
            yield from (*_split(before + lead, action), action, *_split(after, action))
            return
    yield part


def _filled(part: str | OfferedAction, values: Mapping[str, str]) -> str | OfferedAction:
    if isinstance(part, OfferedAction):
        return Action[part.code.upper()](*(values.get(one, one) for one in part.arguments))
    for placeholder, value in values.items():
        part = part.replace(placeholder, value)
    return part.replace("`", "'")
