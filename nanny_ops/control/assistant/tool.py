"""The tool class, and helpers that build results."""

from collections.abc import Callable, Collection, Sequence
from dataclasses import dataclass, replace
from datetime import datetime
from typing import Any, Literal, get_type_hints

from pydantic import ValidationError

from nanny_ops.control.assistant.fleet_view import GIB, FleetView, Target
from nanny_ops.control.assistant.target_filter import Arguments, Check
from nanny_ops.errors import ValidationFailed
from nanny_ops.protocol.assistant import Action, ActionOutcome, ToolInfo, ToolResult
from nanny_ops.protocol.logic.package_list import plain
from nanny_ops.protocol.text.clock import from_seconds
from nanny_ops.protocol.text.local_times import moment
from nanny_ops.protocol.text.plural import noun_for

GUESTS, NODES, CLUSTERS = "/api/proxmox/guests", "/api/proxmox/nodes", "/api/proxmox/clusters"
STORAGES, UPDATES, CATALOG = "/api/proxmox/storages", "/api/upkeep", "/api/supply-catalog"
GUEST_HISTORY = f"{GUESTS}/{{id}}/history"
#: Names in a sentence.
MAX_NAMED = 5
#: A target, whether a condition holds for it (None: unknown), and the values that show why.
Verdict = tuple[Target, bool | None, dict[str, Any]]
Computation = Callable[[], ToolResult]


@dataclass(frozen=True)
class Tool:
    """A function of the fleet and arguments, which never writes. Its name and docstring are those of the tool.

    A tool that changes something returns actions, and ``execute`` runs one of them, given an idempotency key. A
    tool that computes for long reads what it needs and returns the rest as a function, which runs without a reader.
    """

    run: Callable[[FleetView, Any], ToolResult | Computation]
    category: str
    cost: Literal["low", "medium", "high"] = "low"
    step: Literal["data", "optimization", "actions"] = "data"
    execute: Callable[[FleetView, Action, str], ActionOutcome] | None = None

    @property
    def name(self) -> str:
        """Return the name by which it is called."""
        return self.run.__name__

    @property
    def arguments(self) -> type[Arguments]:
        """Return the model of its arguments."""
        model: type[Arguments] = get_type_hints(self.run)["args"]
        return model

    def describe(self) -> ToolInfo:
        """Return the tool as the API lists it."""
        return describe_tool(self.run, read_only=self.execute is None, cost=self.cost)

    def parse(self, arguments: object) -> Arguments:
        """Check arguments. Raises ValidationFailed."""
        parsed: Arguments = parse_arguments(self.run, arguments)
        return parsed


def describe_tool(run: Callable[..., object], *, read_only: bool, cost: str) -> ToolInfo:
    """Return a function as the API lists it: by its name, its docstring, and the model of its parameter ``args``."""
    schema = get_type_hints(run)["args"].model_json_schema()
    for part in (schema, *schema["properties"].values()):
        part.pop("title", None)
    purpose = (run.__doc__ or "").partition("\n")[0]
    return ToolInfo(name=run.__name__, purpose=purpose, read_only=read_only, cost=cost, input_schema=schema)


def parse_arguments(run: Callable[..., object], arguments: object) -> Any:
    """Return arguments as the model of a function's parameter ``args``. Raises ValidationFailed."""
    model = get_type_hints(run)["args"]
    try:
        return model.model_validate(arguments)
    except ValidationError as error:
        first = error.errors(include_input=False)[0]
        name = plain(".".join(map(str, first["loc"])))[:64] or "arguments"
        unknown = first["type"] == "extra_forbidden"
        advice = f"{run.__name__} takes only {', '.join(model.model_fields)}" if unknown else first["msg"]
        raise ValidationFailed(f"{name}: {advice}.", field=name) from None


def insufficient(reason: str, *sources: str) -> ToolResult:
    """Return a result that reports insufficient data."""
    return ToolResult(status="insufficient_data", summary=f"Insufficient data: {reason}", sources=list(sources))


def tally(verdicts: Sequence[Verdict], args: Check, yes: str, no: str, unknown_why: str, source: str) -> ToolResult:
    """Return for which targets a condition holds; ``yes`` and ``no`` state it and its opposite in the plural."""
    if args.invert:
        yes, no = no, yes
    known = [target for target, holds, _ in verdicts if holds is not None]
    unknown = [target for target, holds, _ in verdicts if holds is None]
    found = [target for target, holds, _ in verdicts if holds is (not args.invert)]
    figures = {"matching": len(found), "known": len(known), "unknown": len(unknown)}
    caveat = f"{listed(unknown)}: {unknown_why}."
    if not known:
        return replace(insufficient(f"unknown for {caveat}", source), figures=figures, unknown=refs(unknown))
    if len(known) == 1:
        summary = f"{known[0].ref} {_singular(yes if found else no)}."
    elif found:
        summary = f"{len(found)} of {len(known)} {noun_of(known)} {_singular(yes) if len(found) == 1 else yes}"
        summary += f": {listed(found)}." if len(found) <= MAX_NAMED else "."
    else:
        summary = f"{'' if unknown else 'All '}{len(known)} {noun_of(known)} {no}."
    shown = set(known if len(known) == 1 or (len(known) <= MAX_NAMED and not found) else found)
    return ToolResult(
        summary=f"{summary} Unknown for {caveat}" if unknown else summary,
        figures=figures,
        rows=[target.row(**values) for target, _, values in verdicts if target in shown],
        subjects=refs(found),
        unknown=refs(unknown),
        sources=[source],
    )


def extend(result: ToolResult, sentence: str, **figures: Any) -> ToolResult:
    """Return a result with a further sentence and figures."""
    return replace(result, summary=f"{result.summary} {sentence}".strip(), figures={**result.figures, **figures})


def refs(targets: Collection[Target]) -> list[str]:
    """Return unambiguous names."""
    return [target.ref for target in targets]


def noun_of(targets: Collection[Target]) -> str:
    """Return the plural that covers some targets."""
    kinds = {"node" if target.is_node else target.kind for target in targets}
    if len(kinds) == 1:
        return {"lxc": "containers", "qemu": "VMs"}.get(kind := kinds.pop(), f"{kind}s")
    return "guests" if kinds <= {"lxc", "qemu"} else "hosts" if kinds <= {"host", "node"} else "hosts and guests"


def listed(targets: Collection[Target]) -> str:
    """Name a few targets, or count many."""
    names = join_first(refs(targets))
    return names if len(targets) <= MAX_NAMED else f"{len(targets)} {noun_of(targets)} ({names})"


def join_first(names: Sequence[str], limit: int = MAX_NAMED) -> str:
    """Join the first names."""
    return ", ".join([*names[:limit], *(["..."] if len(names) > limit else [])])


def count(number: float, noun: str) -> str:
    """Return a number with its noun."""
    return f"{number:.10g} {noun_for(number, noun)}"


def gib(size: float | None) -> float | None:
    """Convert bytes to GiB with one decimal."""
    return None if size is None else round(size / GIB, 1)


def percent(part: float | None, total: float | None) -> float | None:
    """Return a share in percent with one decimal, None if it is unknown."""
    return round(100 * part / total, 1) if part is not None and total else None


def minute(at: datetime | float | None) -> str | None:
    """Format a time, or seconds since 1970 as Proxmox VE reports them."""
    return moment(at if isinstance(at, datetime) else from_seconds(at)) if at else None


def _singular(predicate: str) -> str:
    verb, _, rest = predicate.partition(" ")
    return f"{ {'have': 'has', 'are': 'is', 'do': 'does', 'were': 'was'}.get(verb, f'{verb}s') } {rest}"
