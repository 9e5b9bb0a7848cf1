"""Liveness, readiness and process metrics of the control plane."""

from typing import Any

from fastapi import Request, Response
from fastapi.responses import JSONResponse
from prometheus_client import CONTENT_TYPE_LATEST, generate_latest
from pydantic import BaseModel

from nanny_ops import __version__
from nanny_ops.control.admin.dependency import (
    Checker,
    Dependency,
    DependencyReport,
    check_database,
    own_problem,
    storage_problem,
)
from nanny_ops.control.http import browser
from nanny_ops.control.http.caller import person
from nanny_ops.control.http.router import Router
from nanny_ops.control.state import Control, State
from nanny_ops.errors import Unavailable
from nanny_ops.protocol.text.clock import stamp


class Health(BaseModel):
    """``status`` is healthy, starting, draining, failed, or unhealthy with the cause in ``detail``."""

    status: str
    timestamp: str
    version: str
    detail: str = ""


class Liveness(BaseModel):
    """``status`` is ok."""

    status: str


class Readiness(BaseModel):
    """Whether all required dependencies respond, and the result of each check."""

    ready: bool
    checks: dict[str, str]


router = Router(tags=["health"])
RETRY = {"Retry-After": "5"}


@router.get(
    "/health", response_model=Health, responses={503: {"description": "Starting, draining, or unhealthy; see detail"}}
)
async def get_health(control: Control) -> JSONResponse:
    """Return whether requests are served, changes can be stored and schedules start; no sign-in."""
    ready = control.phase == "ready"
    body = {
        "status": "healthy" if ready else control.phase,
        "timestamp": stamp(control.clock()),
        "version": __version__,
    }
    if ready and (problem := await own_problem(control.database, control.settings, control.schedule_pulse)):
        ready, body = False, body | {"status": "unhealthy", "detail": problem}
    return JSONResponse(body, 200 if ready else 503, headers=None if ready else RETRY)


@router.get(
    "/health/ready",
    response_model=Readiness,
    responses={503: {"description": "A required dependency is unavailable; see checks"}},
)
async def get_readiness(control: Control) -> JSONResponse:
    """Return whether all required dependencies respond; each check has two seconds."""
    checks: dict[str, Any] = {
        "database": await _database(control),
        "storage": await storage_problem(control.database, control.settings) or "writable",
        "event_log": "following" if control.phase == "ready" else control.phase,
        "migrations": "pending" if control.phase in {"starting", "failed"} else "applied",
        "redis": "not_configured",
        "clickhouse": "not_configured",
    }
    is_ready = control.phase == "ready" and checks["database"] == "connected" and checks["storage"] == "writable"
    return JSONResponse(
        {"ready": is_ready, "checks": checks}, 200 if is_ready else 503, headers=None if is_ready else RETRY
    )


@router.get("/api/health")
async def get_chat_health(control: Control) -> Liveness:
    """Return that the chat API is served; no sign-in."""
    if problem := await storage_problem(control.database, control.settings):
        raise Unavailable(problem)
    return Liveness(status="ok")


@router.get("/health/dependencies")
async def get_dependencies(request: Request, control: Control) -> DependencyReport:
    """Check the database, the models and the identity provider. Needs a token, except on loopback without a proxy."""
    caller = None if browser.is_local(request) and "authorization" not in request.headers else await person(request)
    checker = getattr(request.app.state, "checker", None) or Checker(control.database, control.settings)
    request.app.state.checker = checker
    report = await checker.report(caller, control.clock())
    problems = {"load": control.overload.problem} if control.overload.problem else {}
    if control.membership is not None and (caller is None or caller.is_admin):
        problems |= {f"control_plane/{place}": problem for place, problem in control.membership.problems().items()}
    others = {name: Dependency("degraded" if text else "healthy", detail=text) for name, text in problems.items()}
    is_degraded = report.overall_status == "healthy" and any(other.detail for other in others.values())
    return DependencyReport(report.dependencies | others, "degraded" if is_degraded else report.overall_status)


@router.get(
    "/metrics", response_class=Response, responses={200: {"content": {"text/plain": {"schema": {"type": "string"}}}}}
)
async def export_process_metrics(control: Control) -> Response:
    """Return this process's metrics for Prometheus; they contain no names."""
    control.counts.streams.set(len(control.streams))
    control.counts.backlog.set(control.database.backlog)
    control.counts.writable.set(not await storage_problem(control.database, control.settings))
    return Response(generate_latest(control.counts.registry), media_type=CONTENT_TYPE_LATEST)


async def _database(control: State) -> str:
    return "connected" if (await check_database(control.database)).status == "healthy" else "unreachable"
