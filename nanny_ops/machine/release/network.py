"""Compare a guest's addresses and routes with those before its upgrade.

The node reaches a guest without its network, so one whose interface has a new name would otherwise seem healthy.
"""

import ipaddress

from nanny_ops.diagnosis import comparison
from nanny_ops.machine.procedure.health.network_reading import NESTED
from nanny_ops.machine.procedure.job_context import JobContext, Skip
from nanny_ops.machine.procedure.job_facts import NetworkItem
from nanny_ops.machine.procedure.step_error import StepFailed
from nanny_ops.machine.procedure.target_query import Query, run_queries
from nanny_ops.protocol.logic.package_list import plain
from nanny_ops.protocol.operation import Outcome
from nanny_ops.protocol.patch_report import ServiceChange

STEP = "network"
#: Seconds for which DHCP and routing daemons may take to bring all back, and between two looks.
PATIENCE, PAUSE = 120, 10
#: Maximum number of addresses and routes that are compared.
MAX_ITEMS = 100
_QUERY = """ip -o address show scope global || exit
routes=$(ip -4 -o route) || exit
echo "$routes" | head -n 200 | sed 's/^/route4 /'
ip -6 -o route | head -n 200 | sed 's/^/route6 /'
for key in ipv4/ip_forward ipv6/conf/all/forwarding; do echo "forwarding $key $(cat /proc/sys/net/$key)"; done
"""
_DEFAULT_ROUTE = NetworkItem("route", "default (IPv4)")


def parse(text: str) -> list[NetworkItem]:
    """Return the items in the output of the query, whichever interface has them."""
    items = [item for line in text.splitlines() if (item := _item(line.split()))]
    return list(dict.fromkeys(items))


def _item(words: list[str]) -> NetworkItem | None:
    match words:
        case [_, device, "inet" | "inet6", address, *flags] if not NESTED.fullmatch(device):
            return None if {"temporary", "deprecated"} & set(flags) else _address(address, "dynamic" in flags)
        case ["route4" | "route6" as family, "default", *_]:
            return NetworkItem("route", f"default (IPv{family[-1]})")
        case ["route4" | "route6", destination, *rest] if "via" in rest and not any(map(NESTED.fullmatch, rest)):
            return NetworkItem("route", plain(destination)[:64])
        case ["forwarding", key, "1"]:
            return NetworkItem("forwarding", "IPv6" if key.startswith("ipv6") else "IPv4")
    return None


def _address(text: str, is_dynamic: bool) -> NetworkItem | None:
    try:
        address = ipaddress.ip_interface(text)
    except ValueError:
        return None
    if not is_dynamic:
        return NetworkItem("address", str(address))
    # A provider may change the prefix of IPv6 at any time.
    return NetworkItem(
        "address", f"in {address.network}" if address.version == 4 else "from IPv6 autoconfiguration or DHCP"
    )


def is_cut_off(before: list[NetworkItem], now: list[NetworkItem]) -> bool:
    """Return whether a guest has lost its default route or all its addresses; IPv6 counts only without IPv4."""
    addresses = [item for item in before if item.kind == "address"]
    addresses = [item for item in addresses if item.is_ipv4] or addresses
    missing = set(_missing(before, now))
    return _DEFAULT_ROUTE in missing or (bool(addresses) and missing.issuperset(addresses))


def _missing(before: list[NetworkItem], now: list[NetworkItem]) -> list[NetworkItem]:
    had, has = ([comparison.Observation(item.kind, item.name, "up") for item in items] for items in (before, now))
    return [NetworkItem(lost.seen.kind, lost.seen.name) for lost in comparison.compare(comparison.usual(had), has)]


def record(context: JobContext) -> None:
    """Record the network before the upgrade. Raises OSError."""
    items = _read(context)
    if items is not None:
        first = sorted(items, key=lambda item: item.kind == "route" and item != _DEFAULT_ROUTE)[:MAX_ITEMS]
        context.journal.note(network=first)


def compare(context: JobContext) -> str:
    """Wait for what is missing, and record what stays so. Raises Skip, and StepFailed if the guest is cut off."""
    before = context.journal.facts.network
    if before is None:
        context.notes.append("Addresses and routes were not compared: 'ip' did not list them before the upgrade.")
        raise Skip("The addresses before the upgrade are unknown.")
    until = context.pace.tick() + PATIENCE
    context.remember(network_lost=[_UNREADABLE])  # stays if the guest cannot be asked
    while (now := _read(context)) is None or _missing(before, now):
        if context.pace.tick() >= until:
            break
        context.wait(PAUSE)
    lost = [_loss(item) for item in _missing(before, now)] if now is not None else [_UNREADABLE]
    context.remember(network_lost=lost)
    reason = f"After the reboot, {'; '.join(change.text for change in lost[:5])}."
    if now is not None and is_cut_off(before, now):
        raise StepFailed(Outcome.UNHEALTHY, reason)
    return reason if lost else "Addresses and routes are as before."


def losses(context: JobContext) -> list[ServiceChange]:
    """Return what :func:`compare` has found missing."""
    return context.journal.facts.network_lost


_UNREADABLE = ServiceChange(kind="address", name="all", how="unknown", lost=True, text="the addresses cannot be read")


def _loss(item: NetworkItem) -> ServiceChange:
    text = f"{item.name} forwarding is off" if item.kind == "forwarding" else f"the {item.kind} {item.name} is gone"
    return ServiceChange(kind=item.kind, name=item.name, how="gone", lost=True, text=text)


def _read(context: JobContext) -> list[NetworkItem] | None:
    (answer,) = run_queries(context.target, [Query(argv=["sh", "-c", _QUERY], seconds=20, max_output=200_000)])
    return parse(answer.output) if answer.code == 0 else None
