"""Load the entries of the catalogue from ``commands/*.toml`` and the named SQL queries from ``queries.toml``."""

import re
import tomllib
from dataclasses import dataclass, field
from functools import cache, cached_property
from pathlib import Path
from typing import Literal

import msgspec

from nanny_ops.diagnosis.catalogue import paths

_FOLDER = Path(__file__).parent
#: Programs that a model may not use: a line in a log could talk it into requesting any page.
FOR_RULES = frozenset({"visit"})
#: Built-in programs, which nobody can know by their name.
EXPLAINED = ("sql", "dns", "compare-settings", "inspect-program")


@dataclass(frozen=True, kw_only=True)
class Entry:
    """A permitted use of a program; the first word of ``name`` is the program."""

    name: str
    topic: str
    about: str
    #: What the usual program would print and this one does not; a model is told with each output.
    omits: str = ""
    #: Letters of short options without a value.
    flags: str = ""
    #: Other options: ``--all``, ``-n,--lines=N``, or ``-b=N?`` if the value is optional.
    options: str = ""
    #: Alternative operand lists. An item is ``word|word|TYPE``, optionally followed by ``?``, ``*`` or ``+``.
    operands: tuple[str, ...] = ("",)
    #: Options of which at least one must be given.
    requires: str = ""
    #: Options, with their values, that are added unless given.
    defaults: tuple[str, ...] = ()
    #: Options that are replaced by a safer synonym.
    replace: dict[str, str] = field(default_factory=dict)
    #: Whether short options can be combined and joined to their values, as with getopt.
    getopt: bool = True
    #: Whether operands are moved before the options, as the program could take an option's value for a subcommand.
    operands_first: bool = False
    #: Whether it may read from a pipe.
    filter: bool = False
    #: ``target``: in the target only. ``both``: also on the node of a guest. ``node``: on the node, for any target.
    #: ``host``: only if the target is the node.
    runs: Literal["target", "both", "node", "host"] = "target"
    seconds: int = 10
    kib: int = 64

    @property
    def program(self) -> str:
        """Return the name of the program."""
        return self.name.partition(" ")[0]

    @property
    def uses_network(self) -> bool:
        """Return whether it takes a host to contact or a name to resolve."""
        return bool(re.search(r"\b(HOST|SERVER|ENDPOINT|URL|DOMAIN)\b", " ".join((self.options, *self.operands))))

    @cached_property
    def option_types(self) -> dict[str, str]:
        """Return the type of each option's value; "" if it takes none."""
        types = {f"-{letter}": "" for letter in self.flags}
        for option in self.options.split():
            names, _, value = option.partition("=")
            types.update(dict.fromkeys(names.split(","), value))
        return types

    @property
    def forms(self) -> list[str]:
        """Return a synopsis for each operand list."""
        required = "|".join(self.requires.split())
        return [" ".join(filter(None, (self.program, required, operands))) for operands in self.operands]

    @property
    def option_list(self) -> str:
        """Return the permitted options as a line of text."""
        return " ".join(([f"-{self.flags}"] if self.flags else []) + self.options.split())


@cache
def entries() -> dict[str, list[Entry]]:
    """Return the entries by program."""
    programs: dict[str, list[Entry]] = {}
    for path in sorted(_FOLDER.glob("commands/*.toml")):
        for name, table in tomllib.loads(path.read_text("utf-8")).items():
            if name == "sql":
                names = {system: "|".join(texts) for system, texts in queries().items()}
                table["operands"] = [form.format_map(names) for form in table["operands"]]
            entry = msgspec.convert({"name": name, "topic": path.stem, **table}, Entry)
            programs.setdefault(entry.program, []).append(entry)
    return programs


@cache
def queries() -> dict[str, dict[str, str]]:
    """Return the text of each named query, by database system and name."""
    return tomllib.loads((_FOLDER / "queries.toml").read_text("utf-8"))


def summary() -> str:
    """Describe the catalogue for a model's prompt: only the programs, since a refusal names their permitted forms."""
    on_node = {name for name, group in entries().items() if any(entry.runs in {"both", "node"} for entry in group)}
    built_in = [f"{'; '.join(entry.forms)}: {entry.about}" for name in EXPLAINED for entry in entries()[name]]
    in_target = entries().keys() - on_node - FOR_RULES
    return (
        f"Only these programs run, with their usual read-only options: {' '.join(sorted(in_target))}\n"
        f'Also these, which for a guest can run with "on": "node": {" ".join(sorted(on_node))}\n'
        f"These are built in; there is no diff or ldd. {' '.join(built_in)}\n"
        "Pipes to filters such as grep work. Paths are absolute and may have wildcards. No variables, substitution, "
        "loops or redirection to files. Only hosts that the target already uses can be contacted. curl gets their "
        "start and status pages; from localhost on port 80 or 443 also, with -H 'Host: NAME' if needed, a path "
        "without a query that the access log has with a status of 5xx. A refusal says what is permitted.\n"
        f"{paths.describe()}"
    )
