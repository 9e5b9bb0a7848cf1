"""Health checks of the services that the control plane depends on."""

import asyncio
import time
from collections.abc import Awaitable
from dataclasses import dataclass
from datetime import datetime
from typing import Literal

from nanny_ops.control.accounts import oidc
from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.db import storage_fault
from nanny_ops.control.db.database import Database, Tx, ping
from nanny_ops.control.fleet import fleet
from nanny_ops.control.llm import anthropic, openai
from nanny_ops.control.settings import ModelSettings, Settings
from nanny_ops.control.support import remote_json
from nanny_ops.control.support.pulse import STALLED, Pulse
from nanny_ops.errors import NannyError

Status = Literal["healthy", "degraded", "unhealthy", "not_configured"]
#: Seconds that one check may take, and for which the result for a remote service is reused.
TIMEOUT, CACHED = 2.0, 30.0


@dataclass(frozen=True)
class Dependency:
    """The result of one check; ``latency_ms`` is null if no request was sent."""

    status: Status
    latency_ms: float | None = None
    detail: str = ""


@dataclass(frozen=True)
class DependencyReport:
    """``overall_status`` is unhealthy without database or storage, degraded without a model or identity provider."""

    dependencies: dict[str, Dependency]
    overall_status: Status


UNUSED = Dependency("not_configured")


class Checker:
    """Checks the database every time, and remote services at most every 30 seconds."""

    def __init__(self, database: Database, settings: Settings) -> None:
        """Start without results."""
        self._database, self._settings = database, settings
        self._remote: dict[str, Dependency] = {}
        self._checked_at = 0.0
        self._lock = asyncio.Lock()

    async def report(self, person: Person | None, now: datetime) -> DependencyReport:
        """Return the state of every service, and for a person also that of their clusters."""
        database, remote = await asyncio.gather(check_database(self._database), self._check_remote(now.timestamp()))
        found = dict.fromkeys(("postgresql", "redis", "clickhouse", "openai_api", "oidc"), UNUSED) | remote
        found |= {"database": database, "postgresql": UNUSED if self._database.sqlite else database}
        problem = await storage_problem(self._database, self._settings)
        found["storage"] = Dependency("unhealthy" if problem else "healthy", detail=problem)
        if database.status != "healthy" or problem:
            return DependencyReport(found, "unhealthy")
        if person is not None:
            found |= await self._database.read(lambda tx: _clusters(tx, person, now))
        return DependencyReport(
            found, "healthy" if all(check.status == "healthy" for check in remote.values()) else "degraded"
        )

    async def _check_remote(self, at: float) -> dict[str, Dependency]:
        async with self._lock:
            if not 0 <= at - self._checked_at < CACHED:
                probes = _remote_probes(self._settings)
                self._remote = dict(zip(probes, await asyncio.gather(*map(_measure, probes.values())), strict=True))
                self._checked_at = at
            return self._remote


async def check_database(database: Database) -> Dependency:
    """Send the database a query."""
    return await _measure(_ping(database))


async def own_problem(database: Database, settings: Settings, schedule_pulse: Pulse) -> str:
    """Return why this control plane is unhealthy although it serves requests, else an empty string."""
    if problem := await storage_problem(database, settings):
        return problem
    if schedule_pulse.has_stalled():
        return (
            f"The schedules have not been checked for {STALLED // 60} minutes or more, so no run begins."
            " Look for the cause in the control plane's log, and restart it."
        )
    return ""


async def storage_problem(database: Database, settings: Settings) -> str:
    """Return why changes or outputs cannot be stored, else an empty string."""
    if database.damage:
        return database.damage
    if fault := await asyncio.to_thread(storage_fault.of_directory, settings.data_dir):
        return f"The data directory cannot be written: {fault}."
    return f"The database cannot be written: {fault}." if (fault := database.fault) else ""


async def _ping(database: Database) -> None:
    async with asyncio.timeout(TIMEOUT):
        await database.read(ping)


async def _measure(probe: Awaitable[object]) -> Dependency:
    began = time.perf_counter()
    status: Status = "unhealthy"
    try:
        await probe
    except NannyError as error:
        status, detail = "degraded" if error.details.get("status") == 429 else status, error.message
    except OSError:  # includes TimeoutError
        detail = f"No answer within {TIMEOUT:g} s."
    else:
        status, detail = "healthy", ""
    return Dependency(status, round((time.perf_counter() - began) * 1000, 1), detail)


def _remote_probes(settings: Settings) -> dict[str, Awaitable[object]]:
    probes: dict[str, Awaitable[object]] = {
        f"llm_fallback_{number}" if number else "openai_api": _list_models(model)
        for number, model in enumerate(settings.models)
        if model.provider != "scripted"
    }
    if settings.oidc_client_id:
        probes["oidc"] = oidc.discover(settings, TIMEOUT)
    return probes


async def _list_models(model: ModelSettings) -> None:
    """Ask a provider for its models, which checks the key and costs no tokens."""
    key, base = model.read_key(), model.base_url.rstrip("/")
    if model.provider == "anthropic":
        base, headers = anthropic.endpoint(base, key)
    else:
        base, headers = base or openai.DEFAULT_URL, {"Authorization": f"Bearer {key}"} if key else {}
    url = f"{base}/models"
    if model.model.startswith(openai.TENSORZERO):  # a gateway lists no models
        url = f"{base.removesuffix('/openai/v1')}/status"
    await remote_json.request(f"The provider of {model.model}", url, headers=headers, seconds=TIMEOUT)


def _clusters(tx: Tx, person: Person, now: datetime) -> dict[str, Dependency]:
    """Return each cluster's state as last reported: only agents talk to Proxmox VE."""
    states: dict[str, Status] = {"quorate": "healthy", "no quorum": "degraded"}
    found: dict[str, Dependency] = {}
    for row in fleet.clusters(tx, person, 500, 0, "", now).items:
        name = f"proxmox/{row['cluster_name']}"
        detail = f"{row['status']}, reported {row['freshness_seconds']} s ago"
        found[f"{name}/{row['id']}" if name in found else name] = Dependency(
            states.get(row["status"], "unhealthy"), detail=detail
        )
    return found
