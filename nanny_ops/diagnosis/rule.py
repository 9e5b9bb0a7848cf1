"""The schema of rules, and loading them from TOML files."""

import difflib
import functools
import graphlib
import re
import string
from collections.abc import Collection, Iterable
from pathlib import Path
from typing import Annotated, Literal

import msgspec

from nanny_ops.diagnosis import condition
from nanny_ops.diagnosis.condition import Conditions
from nanny_ops.diagnosis.measure import ALL_TARGETS
from nanny_ops.diagnosis.probes import PROBES
from nanny_ops.diagnosis.topics import TOPICS, topics_in
from nanny_ops.errors import SettingsError
from nanny_ops.protocol.diagnosis import TargetType
from nanny_ops.protocol.text import text_file, toml_file

SHIPPED = Path(__file__).with_name("rules")
Text = Annotated[str, msgspec.Meta(min_length=1, max_length=500)]
Weight = Annotated[int, msgspec.Meta(ge=1, le=100)]
Trace = Literal[
    "failed_syscalls",
    "tcp_retransmits",
    "dns_latency",
    "connect_latency",
    "short_processes",
    "block_latency",
    "runqueue_latency",
]


class Evidence(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """An observation that counts for or against a rule when all its conditions hold."""

    say: Text
    weight: Annotated[int, msgspec.Meta(ge=0, le=100)] = 0
    when: Conditions = {}


class Advice(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """A step of the plan, given when all its conditions hold."""

    do: Text
    when: Conditions = {}
    action: Literal["patch", "reboot", "service_restart", "playbook"] | None = None
    argument: str = ""
    aside: bool = False


class Rule(msgspec.Struct, frozen=True, forbid_unknown_fields=True, kw_only=True):
    """A cause and what proves it; docs/reference/investigations.md describes the keys."""

    name: str
    title: Text
    probe: str
    symptom: Annotated[Conditions, msgspec.Meta(min_length=1)]
    supporting: Annotated[tuple[Evidence, ...], msgspec.Meta(min_length=1)] = msgspec.field(name="for")
    plan: Annotated[tuple[Advice, ...], msgspec.Meta(min_length=1)]
    against: tuple[Evidence, ...] = ()
    threshold: Weight = 5
    targets: Annotated[tuple[TargetType, ...], msgspec.Meta(min_length=1)] = ALL_TARGETS
    words: tuple[Text, ...] = ()
    about: tuple[str, ...] = ()
    on_request: bool = False
    tentative: bool = False
    confirmed: Conditions = {}
    harmless: bool = False
    lead: bool = False
    only_slows: bool = False
    beats: tuple[str, ...] = ()
    signs: tuple[Text, ...] = ()
    never: tuple[Text, ...] = ()
    trace: Trace | None = None


def load_rules(site_folder: Path | None = None) -> tuple[Rule, ...]:
    """Return the shipped rules and those in a folder's ``*.toml`` files, which replace shipped ones of the same name.

    Raises SettingsError, which names the file and the rule.
    """
    rules = _shipped() if site_folder is None else _read_folder(site_folder, _shipped())
    return tuple(rule for rule in rules.values() if rule)


@functools.cache
def _shipped() -> dict[str, Rule | None]:
    return _read_folder(SHIPPED, {})


def _read_folder(folder: Path, base: dict[str, Rule | None]) -> dict[str, Rule | None]:
    """Return ``base`` with the folder's rules; a disabled rule is None."""
    tables = _tables(folder)
    rules = dict(base)
    for name, (path, table) in tables.items():
        try:
            if table == {"enabled": False}:
                _require_known("shipped rule", [name], base)
                rules[name] = None
            else:
                rule = _parse(name, table, [*base, *tables])
                rules[name] = _with_topics(rule) if base else rule
        except (ValueError, msgspec.ValidationError) as error:
            raise SettingsError(f"{path}: rule '{name}': {str(error).replace('`$.', '`')}.") from None
    try:
        graphlib.TopologicalSorter({name: rule.beats for name, rule in rules.items() if rule}).prepare()
    except graphlib.CycleError as error:
        cycle = ", ".join(error.args[1][1:])
        raise SettingsError(f"{folder}: these rules beat each other: {cycle}. Remove one from 'beats'.") from None
    return rules


def _with_topics(rule: Rule) -> Rule:
    """Give a site's tentative rule that names no topics those of its words."""
    if not rule.tentative or rule.about:
        return rule
    return msgspec.structs.replace(rule, about=tuple(sorted(topics_in(", ".join(rule.words).lower()))))


def _tables(folder: Path) -> dict[str, tuple[Path, object]]:
    tables: dict[str, tuple[Path, object]] = {}
    path = folder
    try:
        for path in sorted(entry for entry in folder.iterdir() if not entry.name.startswith(".")):
            if path.suffix.lower() in {".json", ".yaml", ".yml"}:
                raise SettingsError(f"{path}: rules are written in TOML. Convert the file, or move it elsewhere.")
            content = toml_file.read(text_file.read_bytes(path), ()) if path.suffix.lower() == ".toml" else {}
            for name, table in content.items():
                if name in tables:
                    raise SettingsError(f"{path}: rule '{name}' is also in {tables[name][0].name}. Rename one.")
                tables[name] = path, table
    except OSError as error:
        raise SettingsError(f"Cannot read rules from {path}: {error.strerror}. Name a folder of *.toml.") from None
    except ValueError as error:
        raise SettingsError(f"{path}: {error}.") from None
    return tables


def _parse(name: str, table: object, names: Collection[str]) -> Rule:
    if not isinstance(table, dict) or not re.fullmatch(r"[a-z][a-z0-9-]{0,63}", name):
        raise ValueError("begin each rule with a line such as [my-rule], of lower-case letters, digits and '-'")
    if "enabled" in table:
        raise ValueError("'enabled = false' must be the only key of a shipped rule that is to be disabled")
    _require_known("key", table, set(Rule.__struct_encode_fields__) - {"name"})
    rule = msgspec.convert({**table, "name": name}, Rule)
    _require_known("probe", [rule.probe], PROBES)
    _require_known("rule in 'beats'", rule.beats, names)
    _check_fields(rule)
    if sum(evidence.weight for evidence in rule.supporting) < rule.threshold:
        raise ValueError(f"the weights in 'for' cannot reach the threshold of {rule.threshold}; raise them")
    _require_known("topic in 'about'", rule.about, TOPICS)
    if rule.on_request and not rule.words and not rule.about:
        raise ValueError("'on_request' needs 'words' or 'about'")
    if rule.confirmed and not rule.tentative:
        raise ValueError("'confirmed' needs 'tentative = true'")
    if rule.lead and (rule.tentative or rule.harmless or rule.beats):
        raise ValueError("a 'lead' is never a cause; remove 'tentative', 'harmless' and 'beats'")
    if not set(rule.targets) & set(PROBES[rule.probe].targets):
        raise ValueError(f"its probe runs only on these targets: {', '.join(PROBES[rule.probe].targets)}")
    if any(step.action in {"service_restart", "playbook"} and not step.argument for step in rule.plan):
        raise ValueError("the actions service_restart and playbook need an 'argument'")
    return rule


def _check_fields(rule: Rule) -> None:
    fields = PROBES[rule.probe].fields
    evidence = rule.supporting + rule.against
    for conditions in (
        rule.symptom,
        rule.confirmed,
        *(item.when for item in evidence),
        *(step.when for step in rule.plan),
    ):
        _require_known("field", conditions, fields)
        condition.validate(conditions, fields)
    advice = [text for step in rule.plan for text in (step.do, step.argument)]
    for template in (rule.title, *rule.never, *rule.signs, *advice, *(item.say for item in evidence)):
        for _, name, spec, conversion in string.Formatter().parse(template):
            _require_known("field", [] if name is None else [name], fields)
            if spec or conversion:
                raise ValueError(f"write {{{name}}} without a format; the unit is added for you")


def _require_known(noun: str, names: Iterable[str], known: Collection[str]) -> None:
    for name in names:
        if name not in known:
            similar = difflib.get_close_matches(name, known, n=1)
            advice = f"the closest is '{similar[0]}'" if similar else f"use one of {', '.join(sorted(known))}"
            raise ValueError(f"unknown {noun} '{name}'; {advice}")
