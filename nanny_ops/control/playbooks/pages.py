"""Playbooks and their runs."""

import secrets
from contextlib import suppress
from typing import Any

import msgspec
from fastapi import Response

from nanny_ops.control.console import directory
from nanny_ops.control.console.form_values import read_record, split, texts
from nanny_ops.control.console.page import AsVisit, Visit, make_router
from nanny_ops.control.http.page import MAX_LIMIT, Page, Paging
from nanny_ops.control.orders import order_service
from nanny_ops.control.playbooks.api import playbook as playbook_api
from nanny_ops.control.playbooks.api import playbook_run as playbook_run_api
from nanny_ops.errors import Forbidden, NotFound, Unavailable
from nanny_ops.protocol.playbook import PlaybookOption

router = make_router()


@router.get("/playbooks")
@directory.page("Playbooks", "ansible#run-playbooks-on-the-control-plane", also="ansible")
async def show_playbooks(visit: AsVisit, paging: Paging) -> Response:
    """List the playbooks and the runs; without Ansible, say how to install it."""
    try:
        listed = await playbook_api.list_playbooks(
            visit.person, visit.control, Page(visit.request, Response(), MAX_LIMIT)
        )
        playbooks, problem = listed.items, ""
    except Unavailable as error:
        playbooks, problem = [], error.message
    runs = await playbook_run_api.list_playbook_runs(visit.person, visit.control, paging)
    return visit.render("playbook_list.html", playbooks=playbooks, trouble=problem, runs=runs)


@router.get("/playbooks/{name}")
@directory.page("Playbook", "ansible#run-playbooks-on-the-control-plane")
async def show_playbook(visit: AsVisit, name: str, paging: Paging) -> Response:
    """Show a playbook with a form for its variables, and its runs."""
    playbook = await playbook_api.get_playbook(name, visit.person, visit.control)
    runs = await playbook_run_api.list_playbook_runs(visit.person, visit.control, paging, name)
    return visit.render("playbook.html", playbook=playbook, runs=runs, key=secrets.token_hex(16))


@router.post("/playbooks/{name}")
@directory.action("Check a playbook", "/console/playbooks", role="admin")
async def start_run(visit: AsVisit, name: str) -> Response:
    """Order a check or a run."""
    sent, playbook = await texts(visit), await playbook_api.get_playbook(name, visit.person, visit.control)
    given = {
        option.name: to_value(option, text) for option in playbook.options if (text := sent.get(f"var-{option.name}"))
    }
    limit = split(sent.get("limit", ""))
    body = await read_record(
        visit, playbook_run_api.PlaybookRunOrder, "check", "team_id", playbook=name, vars=given, limit=limit
    )
    return await _place(visit, body, sent.get("key", "")[:32])


@router.get("/playbook-runs/{run_id}")
@directory.page("Playbook run", "reference/ansible#outcomes-of-runs")
async def show_run(visit: AsVisit, run_id: str, paging: Paging) -> Response:
    """Show a run: the recap of each host, its events, and for operators its output."""
    run = await playbook_run_api.get_playbook_run(run_id, visit.person, visit.control)
    events = await playbook_run_api.list_playbook_run_events(run_id, visit.person, visit.control, paging)
    try:
        output, missing = (
            bytes((await playbook_run_api.get_playbook_run_output(run_id, visit.person, visit.control)).body),
            "",
        )
    except (Forbidden, NotFound, Unavailable) as error:
        output, missing = b"", error.message
    return visit.render(
        "playbook_run.html", run=run, events=events, output=output.decode(errors="replace"), missing=missing
    )


@router.post("/playbook-runs/{run_id}/apply")
@directory.action("Run a playbook as checked", "/console/playbooks", role="admin")
async def apply_check(visit: AsVisit, run_id: str) -> Response:
    """Run a playbook as it was checked; a second click leads to the same run."""
    check = await playbook_run_api.get_playbook_run(run_id, visit.person, visit.control)
    team_id = await visit.control.database.read(
        lambda tx: order_service.get(tx, visit.person, run_id, "playbook").team_id
    )
    body = playbook_run_api.PlaybookRunOrder(
        playbook=check.playbook, vars=check.vars, limit=check.limit, team_id=team_id
    )
    return await _place(visit, body, check.id)


@router.post("/playbook-runs/{run_id}/cancel")
@directory.action("Cancel a playbook run", "/console/playbooks", role="admin")
async def cancel_playbook_run(visit: AsVisit, run_id: str) -> Response:
    """End a run."""
    await playbook_run_api.cancel_playbook_run(run_id, visit.person, visit.control)
    return visit.back("Cancellation requested.")


def to_value(option: PlaybookOption, text: str) -> Any:
    """Return a typed text as a variable's value; the service refuses one of the wrong type."""
    if option.type == "list" and not text.lstrip().startswith("["):
        return [_decode(option.elements or "str", item.strip()) for item in text.split(",") if item.strip()]
    return _decode(option.type, text)


def _decode(kind: str, text: str) -> Any:
    if kind not in {"str", "path"}:
        with suppress(msgspec.DecodeError, RecursionError):
            return msgspec.json.decode(text)
    return text


async def _place(visit: Visit, body: playbook_run_api.PlaybookRunOrder, key: str) -> Response:
    run = await playbook_run_api.create_playbook_run(body, visit.person, visit.control, Response(), key)
    return visit.redirect(f"/console/playbook-runs/{run.id}")
