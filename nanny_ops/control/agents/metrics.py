"""Host metrics: store readings as received, and update the agent's description from them."""

from collections import OrderedDict
from collections.abc import Callable
from datetime import datetime, timedelta
from typing import Annotated, Any

import msgspec

from nanny_ops.control.accounts.principal import HostAgent
from nanny_ops.control.agents import overload, policies
from nanny_ops.control.agents.store import agent_store, metrics_store, policy_store
from nanny_ops.control.db.database import Database, Tx
from nanny_ops.control.support.limit import BACKFILL_AGE
from nanny_ops.errors import Forbidden, ValidationFailed
from nanny_ops.protocol.agents.kernels import NodeKernels
from nanny_ops.protocol.agents.metrics import SystemMetrics
from nanny_ops.protocol.text.clock import SECOND, parse_stamp, stamp_optional

#: Tolerance for clocks that are ahead.
MAX_CLOCK_SKEW = timedelta(minutes=10)
#: Maximum number of agents whose description is cached; that of others is written again with each reading.
CACHE_SIZE = 20_000

Description = tuple[str, str, str, str, str, str, list[str], NodeKernels | None]


class _Glance(msgspec.Struct):
    """The two fields that are read of a reading which may be refused."""

    timestamp: str
    kernel_version: Annotated[str, msgspec.Meta(max_length=255)] = ""


_GLANCE = msgspec.json.Decoder(_Glance)


def shed(load: overload.Overload, agent: HostAgent, raw: bytes, now: datetime) -> None:
    """Raise RateLimited for a reading that has to wait, before it is validated."""
    if not load.is_short(overload.OLD_READINGS):
        return
    try:
        glance = _GLANCE.decode(raw)
        is_old = _is_old(parse_stamp(glance.timestamp), now)
    except (msgspec.MsgspecError, UnicodeDecodeError, RecursionError, ValidationFailed):
        glance, is_old = _Glance(""), False
    if is_old:
        load.check(overload.OLD_READINGS, agent, now)
    else:
        load.check(overload.READINGS, agent, now, "" if "\0" in glance.kernel_version else glance.kernel_version)


class Readings:
    """Store readings. An agent's description (platform, version ...) is written with them if it has changed."""

    def __init__(self) -> None:
        """Start with an empty cache."""
        self._known: OrderedDict[str, Description] = OrderedDict()

    async def ingest(
        self,
        database: Database,
        agent: HostAgent,
        reading: SystemMetrics,
        raw: bytes,
        now: datetime,
        admit: Callable[[datetime], None] = lambda _at: None,
    ) -> None:
        """Store one reading and return after its commit; a repeated timestamp is stored once.

        Raises Forbidden for another agent's reading, ValidationFailed for an invalid timestamp, and the errors
        that ``admit`` raises for it.
        """
        if reading.agent_id != agent.id:
            raise Forbidden("agent_id is not the agent that the token belongs to.")
        at, described = _instant(reading.timestamp, now), _description(reading)
        is_old = _is_old(at, now)
        # Another control plane may have written another description; the policy comes with every tenth reading.
        is_news = self._known.get(agent.id) != described or reading.policy is not None
        rows = [agent_store.description(agent.id, _columns(described), at if is_old else None)] if is_news else []
        admit(at)
        rows += [
            (metrics_store.insert_statement(on_sqlite=database.sqlite), _row(agent, reading, raw, at, now)),
            (agent_store.SEEN, {"agent": agent.id, "seen": now}),
        ]
        if reading.policy is not None:
            policy_row = policies.row(agent.id, agent.team_id, reading.policy, at)
            rows.append((policy_store.insert_statement(on_sqlite=database.sqlite), policy_row))
        await database.append_all(*rows)
        if is_news and not is_old:
            self._remember(agent.id, described)

    def _remember(self, agent_id: str, described: Description) -> None:
        self._known[agent_id] = described
        if len(self._known) > CACHE_SIZE:
            self._known.popitem(last=False)


def between(since: str | None, until: str | None) -> tuple[datetime | None, datetime | None]:
    """Parse the start and end of a period. Raises ValidationFailed."""
    return _end("since", since), _end("until", until)


def page(
    tx: Tx, agent: agent_store.Agent, stretch: tuple[datetime | None, datetime | None], limit: int, offset: int
) -> tuple[list[metrics_store.Reading], int]:
    """Return a page of an agent's readings in a period, newest first, and their total number."""
    return metrics_store.page(tx, agent.id, (agent.team_id,), stretch, limit, offset)


def to_response(reading: metrics_store.Reading) -> bytes:
    """Return a reading as JSON that embeds the stored text."""
    at, received = stamp_optional(reading.at), stamp_optional(reading.received_at)
    return f'{{"at":"{at}","received_at":"{received}","reading":'.encode() + reading.body + b"}"


def _end(name: str, text: str | None) -> datetime | None:
    if not text:
        return None
    try:
        return parse_stamp(text)
    except ValidationFailed as error:
        raise ValidationFailed(f"{name}: {error.message}", field=name) from None


def _instant(text: str, now: datetime) -> datetime:
    try:
        at = parse_stamp(text)
    except ValidationFailed as error:
        raise ValidationFailed(f"timestamp: {error.message}", field="timestamp") from None
    if at > now + MAX_CLOCK_SKEW:
        raise ValidationFailed(
            f"timestamp: '{text}' is more than ten minutes in the future; check the machine's clock.", field="timestamp"
        )
    return at


def _is_old(at: datetime, now: datetime) -> bool:
    return now - at >= BACKFILL_AGE * SECOND


def _row(agent: HostAgent, reading: SystemMetrics, raw: bytes, at: datetime, now: datetime) -> dict[str, Any]:
    return {
        "agent_id": agent.id,
        "at": at,
        "team_id": agent.team_id,
        "cpu_usage": reading.cpu_usage,
        "memory_used": reading.memory_used,
        "memory_total": reading.memory_total,
        "disk_usage": reading.disk_usage,
        "load_avg_1": reading.load_avg_1,
        "body": metrics_store.packed(raw),
        "received_at": now,
    }


def _description(reading: SystemMetrics) -> Description:
    return (
        reading.platform,
        reading.platform_family,
        reading.version,
        reading.kernel_version,
        reading.os,
        reading.ip_address,
        reading.all_ips,
        reading.kernels,
    )


def _columns(described: Description) -> dict[str, Any]:
    """Return the columns to update; fields that the agent omits keep their values."""
    names = ("platform", "platform_family", "version", "kernel_version", "os_type", "primary_ip", "all_ips")
    values, kernels = described[:-1], described[-1]
    reported: dict[str, Any] = {
        name: value for name, value in zip(names, values, strict=True) if value and "\0" not in value
    }
    if kernels is not None:
        reported["kernels"] = msgspec.to_builtins(kernels)
    return reported
