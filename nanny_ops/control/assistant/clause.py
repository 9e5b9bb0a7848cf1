"""Split a question into clauses, and resolve the names and quantities in each against the inventory."""

import re
from dataclasses import dataclass, field
from functools import cached_property
from typing import Any

from nanny_ops.control.assistant import intent, start_time
from nanny_ops.control.assistant.fleet_view import FleetView
from nanny_ops.control.assistant.intent import RANGE, REFUSALS, WORD, Intent, search
from nanny_ops.control.assistant.quantity import UNIT, quantities
from nanny_ops.control.assistant.target_filter import Filter, labels_of
from nanny_ops.control.assistant.tools.inventory import addresses_of
from nanny_ops.control.assistant.tools.updates import FAMILIES, expand
from nanny_ops.control.windows import store as window_store

#: Characters of a message that are read as its question, and places at which it is split.
MAX_QUESTION, MAX_PIECES = 600, 16
SYSTEMS = frozenset({"debian", "ubuntu", "alpine", "fedora", "centos", "rocky", "alma", "suse", "arch", "windows"})
_RELEASE = re.compile(r"\d\d?(\.\d+)?")
_NUMBERS = ("two", "three", "four", "five", "six", "seven", "eight", "nine", "ten")
_REWRITES = {
    "\u2019": "'",
    r"\b(?:can'?t|cannot)\b": "can not",
    r"\bwon'?t\b": "will not",
    r"\b(is|are|was|were|do|does|did|has|have|would|could|should)n'?t\b": r"\1 not",
    r"\b(what|how|where|who|there|that)'?s\b": r"\1 is",
    r"'(?:s|re|ve|d|ll|m)\b": "",
    r"\bvirtual machine|\bqm\b": "vm",
    r"\bpct\b": "ct",
    r"\bneither (.{1,80}?),? nor\b": r"no \1 and no",
    r"\bnon[- ](?=\w)": "not ",
    r"\b(?:please|pls|kindly|(?<!to )go ahead and)\b": "",
    r"\bone (?=node|host|core|cpu|day|week|month|hour)": "1 ",
    r"(?<![\w.])@(?:guest|node|agent):": "named ",
    r"(?<![\w.])@[\w:.-]*\w": "",
    **{rf"(?<![\w-]){word}(?![\w-])": str(number) for number, word in enumerate(_NUMBERS, 2)},
}
_OPENING = re.compile(intent.expand("{opening}"))
_BOUNDARY = re.compile(r"([?!;\n]+|[.,](?= |$)| (?:and|then|or(?! more| less| fewer)|but|plus)(?= ))")
_EXCEPT = r"except|excluding|but(?! only)|apart from|other than|besides|skip\w*|leave|not(?= touch)"
#: What negates the name that follows it, as in "not tagged prod".
_NOT = r"(?:not(?: running| run| tagged with|(?: (?:on|in|the|tagged|tag|node|pool|cluster))*)|without(?: the)? tag)"
_GUEST_NOUNS = frozenset({"guest", "vm", "ct", "container", "lxc", "vmid"})
_NAME_MARKERS = _GUEST_NOUNS | {"node", "host", "named", "called", "on", "investigate", "patch", "except", "is", "does"}
_LABELS = {"tag": "tags", "tagged": "tags", "pool": "pools", "cluster": "clusters"}
_KINDS = {
    "lxc": r"containers?|lxcs?|cts?",
    "qemu": r"vms?|kvm",
    "guest": r"guests?(?!.agent)",
    "host": r"nodes?|hosts?|hypervisors?",
}
_STATES = {
    "template": "templates?",
    "unknown": "unknown",
    "stopped": "{down}",
    "running": r"(running|active) ({guest}|ones)|(are|is) (\w+ ){0,2}(running|up|online)(?= on| now| right|$)",
}


@dataclass
class Clause:
    """A part of a question. ``text`` has placeholders for names; ``arguments`` has the values found in it."""

    text: str = ""
    intent: Intent | None = None
    arguments: dict[str, Any] = field(default_factory=dict)
    unknown: list[str] = field(default_factory=list)
    advisories: list[str] = field(default_factory=list)
    #: The conjunction between it and the previous clause, such as "and".
    joint: str = ""

    def add(self, name: str, value: str) -> None:
        """Add a value to an argument that is a list."""
        if value not in self.arguments.setdefault(name, []):
            self.arguments[name].append(value)


class Reader:
    """Reads questions about one fleet."""

    def __init__(self, view: FleetView) -> None:
        """Initialize with the fleet whose names are resolved."""
        self._view = view
        self._other_names: dict[str, tuple[str, str, str] | None] = {}

    def clauses(self, question: str) -> list[Clause]:
        """Return the clauses; a piece without a request of its own stays with its neighbour. Raises for names."""
        text = question[:MAX_QUESTION].lower()
        for pattern, replacement in _REWRITES.items():
            text = re.sub(pattern, replacement, text)
        text = re.sub(rf"{RANGE}(?! ?(?:{UNIT})\b)", lambda found: " ".join(self.vmids(found)) or found[0], text)
        pieces = ["", *_BOUNDARY.split(text, MAX_PIECES)]
        sources: list[str] = []
        found: list[Clause] = []
        for joint, piece in zip(pieces[::2], pieces[1::2], strict=True):
            clause = self._read(piece, joint)
            if not clause.text:
                continue
            if found and found[-1].intent and found[-1].intent.reply in {"help", "thanks"}:
                del found[-1], sources[-1]
            if found and _can_merge(found[-1], clause):
                sources[-1] += joint + piece
                found[-1] = self._read(sources[-1], found[-1].joint)
            else:
                sources.append(piece)
                found.append(clause)
        return found

    def _read(self, source: str, joint: str) -> Clause:
        clause, words = Clause(joint=joint.strip()), WORD.findall(source.replace("%", " percent"))
        quoted = re.findall(r"[\"'`]([\w.-]+)[\"'`]", source)
        marked: list[str] = []
        for before, word, after in zip(["", *words], words, [*words[1:], ""], strict=False):
            excluding = bool(
                search(rf"{_EXCEPT}|{_NOT}(?: HOST| GUEST| named| and| or)*$", " ".join(marked))
                or ("exclude" in clause.arguments and before in {"and", "or"})
            )
            marked.append(self._mark(clause, "named" if word in quoted else before, word, after, excluding=excluding))
        # The negation of a name is in ``exclude`` now, and must not also invert the question.
        text = re.sub(rf"\b{_NOT} (?=GUEST|HOST|GROUP)", "", " ".join(marked))
        clause.text = text = _OPENING.sub("", text)
        clause.intent = intent.match(text)
        # A guest that is only excluded does not make "all containers" mean hosts as well.
        selecting = text if "targets" in clause.arguments else text.replace("GUEST", "NAME")
        clause.arguments |= intent.arguments(clause.intent, text) | quantities(text) | _selectors(selecting)
        if (
            len(clause.arguments.get("tags", ())) > 1
            and search("both GROUP and GROUP", text)
            and search("tagged|tags", text)
        ):
            self._keep_fully_tagged(clause)
        times = " ".join(found[0].strip() for found in start_time.PARTS.finditer(text))
        clause.unknown = [word for word in clause.unknown if word not in times.split()]
        if times or search("now|immediately|asap", text):
            clause.arguments["when"] = times or "now"
        return clause

    def _mark(self, clause: Clause, before: str, word: str, after: str, *, excluding: bool) -> str:
        """Record what a word names, and return its placeholder."""
        if re.fullmatch(r"(?:cve|dsa|usn|rhsa)-[\d:-]+", word):
            clause.advisories.append(word.upper())
            return "cve"
        if found := re.fullmatch(r"(inv|patch)-[\da-f-]{36}", word):
            clause.arguments["investigation_id" if found[1] == "inv" else "order_id"] = word
            return "investigation" if found[1] == "inv" else "ORDER"
        if before in SYSTEMS and _RELEASE.fullmatch(word) and self._other(before):
            return "GROUP"
        if (
            named := self._label(before, word, after) or self._target(before, word, after) or self._other(word)
        ) is None:
            if (
                intent.is_known_word(word)
                or re.fullmatch(rf"[\d.]+({UNIT})?|n\+1", word)
                or start_time.PARTS.fullmatch(word)
            ):
                return word
            spelled = intent.correct_spelling(word)
            clause.unknown += [word] if spelled == word else []
            return spelled
        argument, value, placeholder = named
        value += f" {after}" if argument == "os" and _RELEASE.fullmatch(after) else ""
        if argument == "window":
            clause.arguments[argument] = value
        elif excluding or (argument, before) == ("packages", "without"):
            self._exclude(clause, argument, value)
        else:
            clause.add(argument, value)
        return placeholder

    def _exclude(self, clause: Clause, argument: str, value: str) -> None:
        if argument in {"packages", "storages"}:
            clause.unknown.append(f"except {value}")
            return
        for target in Filter.model_validate({argument: [value]}).matching(self._view):
            clause.add("exclude", target.ref)
            for guest in self._view.targets if target.is_node and argument == "targets" else ():
                if (guest.scope, guest.node) == (target.scope, target.node):
                    clause.add("exclude", guest.ref)

    def _keep_fully_tagged(self, clause: Clause) -> None:
        """Exclude the targets that have only some of the clause's tags."""
        wanted = set(clause.arguments["tags"])
        partly = [item.ref for item in self._view.targets if wanted & set(item.tags) and wanted - set(item.tags)]
        clause.arguments["exclude"] = [*clause.arguments.get("exclude", []), *partly]

    def _label(self, before: str, word: str, after: str) -> tuple[str, str, str] | None:
        """Resolve a word next to "tag", "pool", "cluster", "window" or "storage"."""
        if "window" in {before, after} and word in self.windows:
            return "window", self.windows[word], "WINDOW"
        is_storage = "storage" in {before, after} or after == "full" or (before, after) in {("is", "on"), ("is", "")}
        if is_storage and word in self.labels["storages"]:
            return "storages", word, "STORAGE"
        for argument in filter(None, (_LABELS.get(before), _LABELS.get(after))):
            if word in self.labels[argument] or (before in {"tag", "tagged"} and not intent.is_known_word(word)):
                return argument, word, "GROUP"
        if word in self.labels["tags"] and search("guests|vms|containers|servers|machines", after):
            return "tags", word, "GROUP"
        return None

    def _target(self, before: str, word: str, after: str) -> tuple[str, str, str] | None:
        """Resolve a host or guest; one whose name is a common word needs a noun before it."""
        names = self._view.names
        word = word if word in names else re.sub(r"^(?:vm|ct|lxc|qemu)[-:]?(?=\d{3,9}$)", "", word)
        if word.isdecimal():
            is_amount = re.fullmatch(UNIT, after) or before in {"top", "than", "over", "above", "first", "at"}
            is_name = not is_amount and (
                word in names or (len(word) > 2 and before in _NAME_MARKERS | {"of", "and", "about"})
            )
        else:
            is_name = (word in names and (not intent.is_known_word(word) or before in _NAME_MARKERS)) or bool(
                re.fullmatch(r"\*?[\w.-]+\*", word)
            )
        if not is_name:
            return None
        found = self._view.find(word)
        return (
            ("targets", word, "GROUP")
            if "*" in word
            else ("targets", found[0].ref, "GUEST" if found[0].vmid else "HOST")
        )

    def _other(self, word: str) -> tuple[str, str, str] | None:
        if word not in self._other_names:
            self._other_names[word] = self._look_up(word)
        return self._other_names[word]

    def _look_up(self, word: str) -> tuple[str, str, str] | None:
        if word in SYSTEMS - {"windows"} or (word == "windows" and not self.windows):
            return "os", word, "GROUP" if word != "windows" else word
        if word in FAMILIES:
            return "packages", word, word if word == "kernel" else "PACKAGE"
        if intent.is_known_word(word) or word.isdecimal() or "*" in word:
            return None
        for argument, known in self.labels.items():
            if name := next(
                (name for name in (word, {"production": "prod", "prod": "production"}.get(word)) if name in known), None
            ):
                return argument, name, "STORAGE" if argument == "storages" else "GROUP"
        if word[0].isdigit() and (owners := [item for item in self._view.targets if word in addresses_of(item)]):
            return "targets", owners[0].ref, "GUEST" if owners[0].vmid else "HOST"
        if expand(self._view, [word]):
            return "packages", word, "PACKAGE"
        return ("targets", f"{word}[-_0-9]*", "GROUP") if self.numbered(word) else None

    def vmids(self, span: re.Match[str]) -> list[str]:
        """Return the VMIDs that exist in a match of ``RANGE``."""
        return [str(item.vmid) for item in self._view.targets if int(span[1]) <= (item.vmid or -1) <= int(span[2])]

    def numbered(self, word: str) -> list[str]:
        """Return the hosts and guests whose names continue a word with a number or a dash, as web1 does "web"."""
        pattern = re.compile(rf"{re.escape(word)}[-_\d]", re.IGNORECASE)
        return [target.ref for target in self._view.targets if word.isalpha() and pattern.match(target.name)]

    @cached_property
    def labels(self) -> dict[str, set[str]]:
        """Return the lower-case names of clusters, tags, pools and storages, by the argument that takes them."""
        found = {f"{noun}s": labels_of(self._view, noun) for noun in ("cluster", "tag", "pool")}
        return found | {"storages": {item.name.lower() for item in self._view.storages}}

    @cached_property
    def windows(self) -> dict[str, str]:
        """Return the names of the maintenance windows by their lower-case form."""
        found, _ = window_store.page(self._view.tx, self._view.person.teams, 1000, 0, "")
        return {item.name.lower(): item.name for item in found}


def _can_merge(first: Clause, second: Clause) -> bool:
    tool = first.intent.tools[0] if first.intent and first.intent.tools else ""
    if tool in {"start_investigation", "tell_investigation", "runbook_search"}:  # the rest describes the problem
        return True
    if first.intent and first.intent.reply in REFUSALS:  # the rest belongs to the request
        return True
    if second.intent is None or second.intent.reply == "thanks" or search("^({size})", second.text):
        return True
    if search("{commands}", second.text):
        return False
    if first.intent is None or (
        tool == "node_loss" and second.intent.tools[:1] in (["node_capacity"], ["inventory_search"])
    ):
        return True
    if second.intent.weak:
        return not search("{asks}", second.text)
    is_bare = not search("is|are|have|has|do|does|many|runs?|running|{down}", first.text)
    return tool == "inventory_search" and is_bare and second.joint in {"and", "or", ","}


def _selectors(text: str) -> dict[str, Any]:
    """Return the kind and status that a clause asks for; the noun in "node pve1" or "VMs per node" selects nothing."""
    text = re.sub(r"\b(?:node|host) HOST", "HOST", text)
    wanted, *unwanted = re.split(r"\b(?:except|excluding|but not|other than)\b", text, maxsplit=1)
    kinds = {kind for kind, pattern in _KINDS.items() if search(pattern, wanted)}
    found: dict[str, Any] = {}
    if "host" in kinds and len(kinds) > 1:
        kinds = {"all"} if search("and|or", text) else kinds - {"host"}
    if kinds and "GUEST" not in wanted:
        found["kind"] = kinds.pop() if len(kinds) == 1 else "guest"
    for kind, other in (("host", "guest"), ("qemu", "lxc"), ("lxc", "qemu")):
        if unwanted and "GROUP" not in unwanted[0] and search(_KINDS[kind], unwanted[0]):
            found["kind"] = other
    if status := next((status for status, pattern in _STATES.items() if search(pattern, wanted)), None):
        found["status"] = status
    return found
