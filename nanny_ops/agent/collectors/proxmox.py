"""Collect the cluster, nodes and guests of Proxmox VE: one report of changes per cycle."""

import asyncio
import logging
from collections.abc import Iterator
from typing import Any, ClassVar

import msgspec

from nanny_ops.agent.context import Context
from nanny_ops.agent.spool import Reading
from nanny_ops.errors import NannyError, Rejected
from nanny_ops.machine.interface.verbs import ProxmoxReading, ReadProxmox
from nanny_ops.protocol.pve.inventory import BODIES, MAX_AGE_MS, InventoryAnswer
from nanny_ops.protocol.text.clock import stamp

log = logging.getLogger(__name__)
PATH = "/api/proxmox/"
INVENTORY = PATH + "inventory"
#: Maximum bytes of bodies and usage per report; the control plane accepts 1 MiB in total.
PART = 512 * 1024
#: Attempts per report and cycle; the next cycle resends whatever did not arrive.
TRIES = 3
#: Cycles of usage data kept while the control plane is unreachable: one day.
MAX_SPOOLED_CYCLES = 288
#: Cycles for which the four legacy reports are sent to a control plane that lacks the inventory report.
LEGACY_CYCLES = 12
_NO_ROUTE = frozenset({404, 405, 501})
_SPLIT = ("lxc", "qemu", "usage")


class Proxmox:
    """Reads one Proxmox VE API; does nothing if none is configured."""

    name: ClassVar[str] = "proxmox"
    interval: ClassVar[str] = "proxmox_interval"

    def __init__(self, context: Context) -> None:
        """Create the reader; each response determines the next report."""
        self._machine, self._access = context.machine, context.proxmox
        self._client, self._now, self._note = context.client, context.now, context.proxmox_read
        self._logged = InventoryAnswer(reports_cluster=True)
        self._acknowledged, self._cycle, self._legacy_cycles = 0, 0, 0
        self._problems: set[str] = set()
        self._reading: ProxmoxReading | None = None
        self._at = ""
        self._reported_nodes: list[str] = []
        self._doubtful = False

    def renew(self, context: Context) -> None:
        """Check the API token's permissions again at the next reading, and keep it short: somebody waits for it."""
        del context
        self._doubtful = True

    def resend(self) -> None:
        """Report unchanged objects too with the next reading."""
        self._acknowledged = 0

    async def collect(self) -> list[Reading]:
        """Return the reports of one reading, in the legacy format if the control plane needs it.

        Raises ProxmoxError.
        """
        if self._access is None:
            return []
        self._cycle += 1
        self._at = stamp(self._now())
        monotonic = asyncio.get_running_loop().time
        began = monotonic()
        order = ReadProxmox(
            access=self._access,
            reports_cluster=self._logged.reports_cluster,
            speaks_for=self._logged.speaks_for,
            acknowledged=0 if self._legacy_cycles else self._acknowledged,
            doubts_rights=self._doubtful,
            is_urgent=self._doubtful,
        )
        self._doubtful = False
        try:
            self._reading, self._reported_nodes = await self._machine.do(order), order.speaks_for
        except NannyError as error:
            self._note(error.message)
            raise
        self._log(self._reading)
        if self._legacy_cycles > 1:
            self._legacy_cycles -= 1
            return to_legacy_reports(self._reading.values)
        self._legacy_cycles = 0
        values = {**self._reading.values, "age_ms": min(round((monotonic() - began) * 1000), MAX_AGE_MS)}
        return [Reading(path=INVENTORY, body=msgspec.json.encode(part)) for part in split_report(values, self._at)]

    async def deliver(self, readings: list[Reading]) -> list[Reading]:
        """Send the reports of the last reading; the responses set the scope of the next one.

        Nodes newly assigned by a response are read and reported immediately, in one extra reading. Returns the rest for
        the report sender. Raises ProxmoxError if the extra reading fails.
        """
        left = await self._send(readings)
        if not set(self._logged.speaks_for) - set(self._reported_nodes):
            return left
        return left + await self._send(await self.collect())

    async def _send(self, readings: list[Reading]) -> list[Reading]:
        if self._reading is None or not readings or readings[0].path != INVENTORY:
            return readings
        try:
            for reading in readings:
                body = msgspec.Raw(reading.body)
                answer = await self._client.request("POST", INVENTORY, body=body, tries=TRIES, waits=False)
                self._logged = answer.read(InventoryAnswer)
        except Rejected as error:
            return self._handle_rejection(error, self._reading)
        except NannyError as error:
            log.info("event=inventory_kept reason=%r", error.message)
            return [self._usage(self._reading.values, self._at)]
        self._acknowledged = 0 if self._logged.resend else self._reading.serial
        return []

    def _handle_rejection(self, error: Rejected, reading: ProxmoxReading) -> list[Reading]:
        if error.details.get("status") not in _NO_ROUTE:
            log.warning("event=inventory_refused reason=%r", error.message)
            return []
        log.info("event=inventory_unknown action='the reports of single objects are sent instead'")
        whole = self._acknowledged == 0
        self._legacy_cycles, self._acknowledged = LEGACY_CYCLES, 0
        return to_legacy_reports(reading.values) if whole else []

    def _usage(self, values: dict[str, Any], at: str) -> Reading:
        """Return the usage data, which cannot be read again later; the next cycle resends the rest."""
        usage = {name: values[name] for name in ("node", "usage", "node_usage") if name in values}
        body = msgspec.json.encode({"at": at, **usage})
        return Reading(path=INVENTORY, body=body, subject=f"inventory/{self._cycle % MAX_SPOOLED_CYCLES}")

    def _log(self, reading: ProxmoxReading) -> None:
        """Log each problem once until it is resolved."""
        self._note(" ".join(reading.problems), partial=bool(reading.problems) and has_data(reading.values))
        for problem in reading.problems:
            if problem not in self._problems:
                log.warning("event=proxmox_incomplete node=%s problem=%r", reading.node_name, problem)
        self._problems = set(reading.problems)


def has_data(values: dict[str, Any]) -> bool:
    """Return whether Proxmox VE accepted the token and returned any data."""
    states = {fact["section"]: fact["state"] for fact in values.get("facts", ()) if not fact["object"]}
    return states.get("resources") == "ok" and states.get("rights") != "forbidden"


def split_report(values: dict[str, Any], at: str) -> Iterator[dict[str, Any]]:
    """Split a reading into self-contained reports; the first has everything except further bodies and usage."""
    part: dict[str, Any] = {"at": at, **{name: value for name, value in values.items() if name not in _SPLIT}}
    size = 0
    for name in _SPLIT:
        for item in values.get(name, []):
            raw = msgspec.json.encode(item)
            if size + len(raw) > PART or (name != "usage" and len(part.get(name, ())) >= BODIES):
                yield part
                part, size = {"at": at, "node": values["node"]}, 0
            part.setdefault(name, []).append(msgspec.Raw(raw))
            size += len(raw)
    yield part


def to_legacy_reports(values: dict[str, Any]) -> list[Reading]:
    """Return the legacy per-object reports: the cluster, its nodes, then the guests."""
    clusters = [values["cluster"]] if values.get("cluster") is not None else []
    return [
        *(_legacy_report("cluster", "cluster_name", cluster) for cluster in clusters),
        *(_legacy_report("node", "name", node) for node in values.get("nodes", [])),
        *(_legacy_report("lxc", "vmid", guest) for guest in values.get("lxc", [])),
        *(_legacy_report("qemu", "vmid", guest) for guest in values.get("qemu", [])),
    ]


def _legacy_report(kind: str, key: str, body: dict[str, Any]) -> Reading:
    return Reading(path=PATH + kind, body=msgspec.json.encode(body), subject=f"{kind}/{body.get(key)}")
