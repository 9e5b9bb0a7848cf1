"""What guests cost, what the catalog offers, and which guests could be smaller."""

import math
from dataclasses import replace
from typing import Any, Literal

from pydantic import Field

from nanny_ops.control.assistant import trend
from nanny_ops.control.assistant.fleet_view import GIB, FleetView, Target, missing
from nanny_ops.control.assistant.price_list import HOURS_PER_MONTH, PriceList, disks_of, hourly_rate
from nanny_ops.control.assistant.store import supply_store
from nanny_ops.control.assistant.supply import parse_specifications
from nanny_ops.control.assistant.target_filter import Amount, Arguments, Check, Days, Filter, Name
from nanny_ops.control.assistant.tool import (
    CATALOG,
    GUEST_HISTORY,
    GUESTS,
    Tool,
    Verdict,
    count,
    extend,
    insufficient,
    listed,
    noun_of,
    refs,
    tally,
)
from nanny_ops.protocol.assistant import Recommendation, ToolResult

#: Margins on the 95th percentile of CPU and on the peak of memory, and the least saving that is worth a change.
CPU_MARGIN, MEMORY_MARGIN, MIN_SAVING = 1.3, 1.15, 0.1
#: GiB to which memory is rounded up where the catalog has no shapes.
MEMORY_STEP = 0.5
NO_PRICE = (
    "the supply catalog has no price for this. Add one, such as: "
    "nanny-ops supply add server --type node --monthly-rate RATE --currency EUR"
)


class Estimate(Filter):
    """Selects guests; with a size, prices them, or one new guest, at that size."""

    hours: Amount = HOURS_PER_MONTH
    cores: Amount = 0
    memory_gib: Amount = 0
    disk_gib: Amount = 0
    shape: Name | None = Field(default=None, description="Price this option of the catalog instead")
    currency: str = Field(default="", pattern="^([A-Z]{3})?$")


class CatalogSearch(Arguments):
    """Selects options with at least a size and at most an hourly price."""

    type: Name | None = None
    cores: Amount = 0
    memory_gib: Amount = 0
    disk_gib: Amount = 0
    max_price: Amount | None = None
    sort: Literal["price", "cores", "memory_gib"] = "price"


class Sizing(Check):
    """Selects guests, and the period whose usage counts."""

    days: Days = 7


def cost_estimator(view: FleetView, args: Estimate) -> ToolResult:
    """Estimate the cost of guests, nodes, a shape or a size from the supply catalog."""
    prices = PriceList(view, args.currency)
    if args.shape:
        option = next((option for option in prices.options if option.name.lower() == args.shape.lower()), None)
        if option is None:
            raise missing("option", args.shape, [option.name for option in prices.options])
        return _total(option.name, hourly_rate(option), 0, args.hours, option.pricing["currency"])
    if (args.cores or args.memory_gib) and not args.targets:
        return _new_guest(view, prices, args)
    targets = args.hosts(view) if args.kind == "host" else args.guests(view)
    costs = {target: cost for target in targets if (cost := _cost(prices, target, args))}
    if not costs:
        return insufficient(NO_PRICE, CATALOG)
    ranked = sorted(costs, key=lambda target: -sum(costs[target]))
    name = ranked[0].ref if len(ranked) == 1 else f"{len(ranked)} {noun_of(ranked)}"
    compute, storage = map(sum, zip(*costs.values(), strict=True))
    result = _total(name, compute, storage, args.hours, prices.currency)
    rows = [
        item.row(per_hour=round(sum(costs[item]), 4), cost=round(sum(costs[item]) * args.hours, 2)) for item in ranked
    ]
    result = extend(result, f"The most expensive is {ranked[0].ref}." if len(ranked) > 1 else "")
    if unpriced := [target for target in targets if target not in costs]:
        result = extend(result, f"No size, or no price in {prices.currency}, for {listed(unpriced)}.")
    return replace(result, rows=rows, subjects=refs(ranked), sources=[CATALOG, GUESTS])


def supply_catalog_search(view: FleetView, args: CatalogSearch) -> ToolResult:
    """Find options of the supply catalog by type, minimum size and maximum price."""
    options, rows = supply_store.of_teams(view.tx, view.person.teams), []
    for option in options:
        sizes = parse_specifications(option)
        row: dict[str, Any] = {"id": option.id, "name": option.name, "type": option.type}
        row |= {"cores": sizes.get("cpu_cores"), "memory_gib": sizes.get("memory"), "disk_gib": sizes.get("disk")}
        row |= {"hourly_rate": round(hourly_rate(option), 6), "currency": option.pricing["currency"]}
        fits = all((row[name] or 0) >= getattr(args, name) for name in ("cores", "memory_gib", "disk_gib"))
        affordable = args.max_price is None or row["hourly_rate"] <= args.max_price
        if fits and affordable and (args.type or option.type).lower() == option.type.lower():
            rows.append(row)
    rows.sort(key=lambda row: (-(row.get(args.sort) or 0), row["currency"], row["hourly_rate"]))
    summary = f"Matching options in the supply catalog: {len(rows)} of {len(options)}."
    return ToolResult(summary=summary if options else "The supply catalog is empty.", rows=rows, sources=[CATALOG])


def guest_rightsizing(view: FleetView, args: Sizing) -> ToolResult:
    """Recommend fewer cores or less memory for oversized guests, with the saving."""
    prices, advice = PriceList(view), []
    verdicts: list[Verdict] = []
    for guest, days in view.history(args.model_copy(update={"status": "running"}).guests(view), args.days).items():
        need = trend.demand(days, args.days)
        if need is None or not (guest.cores and guest.memory):
            verdicts.append((guest, None, {}))
            continue
        values: dict[str, Any] = {"cores": guest.cores, "p95_cores": round(need.cores, 2)}
        values |= {"memory_gib": round(guest.memory, 2), "peak_gib": round(need.memory, 2)}
        if smaller := _smallest_size(prices, guest, need):
            advice.append(smaller)
        verdicts.append((guest, bool(smaller), {**values, "monthly_saving": smaller and smaller.monthly_saving}))
    verdicts.sort(key=lambda verdict: -(verdict[2].get("monthly_saving") or 0))
    advice.sort(key=lambda item: -(item.monthly_saving or 0))
    reason = f"usage history covers less than half of the last {count(args.days, 'day')}"
    result = tally(verdicts, args, "are oversized", "are not oversized", reason, GUEST_HISTORY)
    if args.invert:
        return result
    if saving := round(sum(item.monthly_saving or 0 for item in advice), 2):
        result = extend(result, f"Resizing saves {saving:.2f} {prices.currency} a month.", monthly_saving=saving)
    return replace(result, recommendations=advice, sources=[GUEST_HISTORY, CATALOG])


def _cost(prices: PriceList, target: Target, args: Estimate) -> tuple[float, float] | None:
    """Return the hourly price of compute and storage; a stopped guest costs only the latter."""
    if target.vmid is None:
        return None if (rate := prices.node(target)) is None else (rate, 0)
    cores, memory = args.cores or target.cores, args.memory_gib or target.memory
    compute = prices.compute(target, cores, memory) if cores and memory else None
    if compute is None:
        return None
    disks = disks_of(target)
    storage = prices.storage(target.team_id, {next(iter(disks)): args.disk_gib} if args.disk_gib else disks)
    is_off = target.status in {"stopped", "template"} and not (args.cores or args.memory_gib)
    return 0 if is_off else compute, storage or 0


def _new_guest(view: FleetView, prices: PriceList, args: Estimate) -> ToolResult:
    places = [replace(node, kind=args.kind) for node in args.hosts(view)]
    offers = {
        node: price for node in places if (price := prices.compute(node, args.cores, args.memory_gib)) is not None
    }
    if not offers:
        return insufficient(NO_PRICE, CATALOG)
    node = min(offers, key=lambda node: offers[node])
    name = f"a guest with {count(args.cores, 'core')} and {args.memory_gib:g} GiB on {node.ref}"
    return _total(
        name, offers[node], prices.storage(node.team_id, {"": args.disk_gib}) or 0, args.hours, prices.currency
    )


def _total(name: str, compute: float, storage: float, hours: float, currency: str) -> ToolResult:
    hourly, cost = round(compute + storage, 6), round((compute + storage) * hours, 2)
    period = "a month" if hours == HOURS_PER_MONTH else f"for {count(hours, 'hour')}"
    limits = "" if storage else ", without storage"
    breakdown = {"compute": round(compute, 6), "storage": round(storage, 6)}
    return ToolResult(
        summary=f"Cost of {name}: {cost:.2f} {currency} {period} ({hourly:g} an hour){limits}.",
        figures={
            "estimated_cost_per_hour": hourly,
            "cost_breakdown": breakdown,
            "cost": cost,
            "hours": hours,
            "currency": currency,
        },
        sources=[CATALOG],
    )


def _smallest_size(prices: PriceList, guest: Target, need: trend.Demand) -> Recommendation | None:
    """Return the smallest size that covers the demand and the memory in use; disks are never shrunk."""
    cores = round(need.cores * CPU_MARGIN, 4)
    memory = round(max(need.memory, (guest.usage.get("mem") or 0) / GIB) * MEMORY_MARGIN, 4)
    proposed: dict[str, Any] = {"vmid": guest.vmid, "needs_reboot": guest.kind == "qemu"}
    if shape := prices.shape(guest, cores, memory):
        cores, memory = math.ceil(shape.cores), shape.memory
        proposed["option"] = {"id": shape.id, "name": shape.name}
    elif prices.has_shapes(guest):
        return None
    else:
        cores = max(1, math.ceil(min(guest.cores, cores)))
        memory = min(guest.memory, math.ceil(memory / MEMORY_STEP) * MEMORY_STEP)
    old, new = prices.compute(guest, guest.cores, guest.memory), prices.compute(guest, cores, memory)
    share, saving = 1 - (cores / guest.cores + memory / guest.memory) / 2, None
    impact = f"from {count(guest.cores, 'core')} and {guest.memory:g} GiB"
    if old and new is not None:
        share, saving = 1 - new / old, round((old - new) * HOURS_PER_MONTH, 2)
        impact += f", saves {saving:.2f} {prices.currency} a month"
    if share < MIN_SAVING:
        return None
    return Recommendation(
        kind="resize",
        target=guest.ref,
        action=f"Resize {guest.ref} to {count(cores, 'core')} and {memory:g} GiB",
        impact=impact + (", needs a reboot" if proposed["needs_reboot"] else ""),
        current={"cores": guest.cores, "memory_gib": guest.memory},
        proposed={"cores": cores, "memory_gib": memory, **proposed},
        monthly_saving=saving,
        cost_change=None if saving is None else round(-100 * share, 1),
        currency=prices.currency,
        risk="medium" if proposed["needs_reboot"] else "low",
        confidence=round(need.coverage, 2),
        command=_resize(guest, cores, memory, 1),
        rollback=_resize(guest, guest.cores, guest.memory, guest.body.get("sockets") or 1),
    )


def _resize(guest: Target, cores: float, memory: float, sockets: int) -> str:
    if guest.kind == "lxc":
        return f"pct set {guest.vmid} --cores {math.ceil(cores)} --memory {round(memory * 1024)}"
    return (
        f"qm set {guest.vmid} --sockets {sockets} --cores {math.ceil(cores / sockets)} --memory {round(memory * 1024)}"
    )


TOOLS = (
    Tool(cost_estimator, "cost_optimization"),
    Tool(supply_catalog_search, "cost_optimization"),
    Tool(guest_rightsizing, "cost_optimization", "medium", "optimization"),
)
