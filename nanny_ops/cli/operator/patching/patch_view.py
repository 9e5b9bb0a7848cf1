"""Follow a patch task on the terminal, and print its details."""

import json
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import asdict, replace
from typing import Any

import typer

from nanny_ops.cli.operator.agents import agent as agents
from nanny_ops.cli.operator.patching import patch_result, readiness_view
from nanny_ops.cli.operator.support.live import FollowedOrder, Live
from nanny_ops.cli.operator.support.live import follow as live_follow
from nanny_ops.cli.operator.support.name_lookup import Places
from nanny_ops.cli.terminal.record_view import print_record
from nanny_ops.cli.terminal.table import age, is_window, moment, show, show_one, warn
from nanny_ops.cli.terminal.value_format import label
from nanny_ops.client import Client
from nanny_ops.protocol import record_text
from nanny_ops.protocol.logic import patch_description
from nanny_ops.protocol.logic.patch_facts import why_skipped
from nanny_ops.protocol.logic.progress import Meter, planned
from nanny_ops.protocol.operation import GOOD, Outcome, Status
from nanny_ops.protocol.patch import PatchOperation
from nanny_ops.protocol.patch_report import PatchReport, ProbeResult, Protection, SavedEvidence, Step
from nanny_ops.protocol.text.clock import now, parse_stamp
from nanny_ops.protocol.verdict import DOWN, UPGRADE_REMEDIES, TargetVerdict
from nanny_ops.protocol.watch import END

PACKAGES = {"package": "name", "from": "old_version", "to": "version", "action": "action", "security": "security"}
DIFFERENCE_COLUMNS = {"package": "name", "shown": "shown", "done": "done", "why": "why", "because": "reason"}
IMAGE_COLUMNS = {
    "project": "project",
    "service": "service",
    "image": "image",
    "result": "result",
    "release notes": "link",
    "because": "reason",
}
SKIPPED_COLUMNS = {
    "package": "name",
    "installed": "old_version",
    "available": "version",
    "security": "security",
    "why": "why",
    "because": "reason",
}
#: The keys of piped output whose facts the record has.
_IN_RECORD = frozenset(
    {
        "where",
        "status",
        "outcome",
        "result",
        "verdict",
        "reason",
        "what to do",
        "pins",
        "explanation",
        "earlier failure",
    }
    | {"rolled back", "needs a reboot", "lost since the patch", "also noticed", "repaired", "restarted"}
    | {"to be restarted", "new files beside", "proves nothing about", "clone left", "application not asked"}
    | {"containers", "applications"}
)
#: The labels that a terminal shows for keys of piped output.
_LABELS = {
    "order": "task",
    "what": "type",
    "where": "target",
    "target": "lock",
    "as shown by": "based on dry run",
    "closes": "fixes",
    "without": "excluded",
    "held back": "holds",
    "protect": "protection",
    "waits": "waiting",
    "took": "duration",
    "ordered": "created",
    "lapses": "expires",
    "asked": "tested with a request",
    "only seen running": "running, but not tested",
    "not refreshed": "repositories not refreshed",
    "unhealthy": "failed probes",
    "target now": "state afterwards",
}
#: How many texts of saved evidence are printed, and how many lines of each.
EVIDENCE_TEXTS, EVIDENCE_LINES = 3, 12


def watch(
    client: Client, operation: PatchOperation, *, as_json: bool, with_output: bool = True, until_wait: bool = False
) -> tuple[PatchOperation, str]:
    """Show a task live on stderr, and return it at its end, with the name of its target.

    With ``as_json`` each event is a line of JSON on stdout; the last one holds the order. With ``until_wait`` an
    upgrade is returned as soon as it waits for a repair.
    """

    def idle() -> None:
        seen = client.patch(operation.id)
        if seen.status == Status.PENDING:
            live.print_message(idle_notice(seen, client.agent(seen.agent_id)))

    def waits() -> bool:
        return until_wait and client.patch(operation.id).repair_wait is not None

    places = Places(client, [operation.target])
    followed = FollowedOrder(places.target(operation.agent_id, operation.target), Meter(planned(operation)))
    live = Live(followed, as_json=as_json, idle=idle, with_output=with_output, needs_person=waits)
    live_follow(client, "patches", operation.id, live)
    ended = client.patch(operation.id)
    if as_json:
        print(json.dumps({"event": END, "id": ended.id, "operation": asdict(ended)}), flush=True)
    return ended, places.with_host(ended.agent_id, ended.target)


def follow(client: Client, operation: PatchOperation, *, as_json: bool) -> None:
    """Show a task live, and then all of its fields; the exit code is 1 if it did not succeed."""
    ended, where = watch(client, operation, as_json=as_json)
    if not as_json:
        show_order(ended, as_json=False, where=where)
    if ended.outcome not in set(GOOD):
        raise typer.Exit(1)


def show_order(operation: PatchOperation, *, as_json: bool, where: str = "") -> None:
    """Print a task with its changed and skipped packages; ``where`` is its target's display name.

    A terminal gets the record first, and only the details that the record lacks. A pipe gets the released keys.
    """
    if operation.outcome in GOOD and operation.condition and operation.condition.has_fault:
        warn(f"Current health status of the target: {operation.condition.words}. See 'nanny-ops status'.")
    if as_json:
        show_one(asdict(operation), as_json=True)
        return
    packages = [asdict(package) for package in operation.package_list or []]
    _show_fields(operation, where)
    if operation.report is not None:
        _show_skipped(operation.report, is_downgrade=operation.downgrade is not None)
    if packages:
        print()
        show(packages, PACKAGES, as_json=False, title=_title(operation))
    if (report := operation.report) is not None and report.images:
        _show_images(report, is_downgrade=operation.downgrade is not None)
    if report is not None:
        breakage = operation.verdict.breakage if operation.verdict else None
        quoted = [breakage.line] if breakage else []  # the verdict has it
        _show_evidence([saved for saved in report.evidence if not quoted or saved.lines() != quoted])
    if operation.differences:
        print()
        show(
            [asdict(difference) for difference in operation.differences],
            DIFFERENCE_COLUMNS,
            as_json=False,
            title="Differences from the dry run",
        )
    if operation.report is not None and (upgrade := operation.report.release_upgrade):
        refusals = upgrade.readiness.refusals(upgrade.overridden) if upgrade.readiness else []
        for line in (
            *readiness_view.check_lines(refusals),
            *readiness_view.check_lines(upgrade.to_do, "Manual steps" if is_window() else "Left to do"),
        ):
            print(line)


def _show_fields(operation: PatchOperation, where: str) -> None:
    main = {**summary(operation), **({"where": where} if where else {})}
    details = _report_fields(operation) if operation.report is not None else {}
    if is_window() and operation.finished_at is not None:
        record = patch_result.record_of(operation)
        print_record(main["where"], patch_description.beside_table(record, operation.package_list or ()))
        print()
        said = "\n".join(record_text.labelled(record)).casefold()
        notes = [note for note in (operation.report.notes if operation.report else ()) if _is_new(note, said)]
        main, details = (_without(fields, _IN_RECORD) for fields in (main, details | {"notes": "\n".join(notes)}))
    if is_window():
        main, details = ({_LABELS.get(key, key): value for key, value in one.items()} for one in (main, details))
    show_one(main, as_json=False)
    if any(value not in (None, "", []) for value in details.values()):
        print()
        show_one(details, as_json=False)


def _is_new(note: str, said: str) -> bool:
    return note.removesuffix(".").casefold() not in said


def _without(fields: Mapping[str, Any], keys: frozenset[str]) -> dict[str, Any]:
    return {key: value for key, value in fields.items() if key not in keys}


def _show_images(report: PatchReport, *, is_downgrade: bool) -> None:
    rows = []
    for item in report.images:
        result = item.describe(rolled_back=report.rolled_back, is_downgrade=is_downgrade)
        rows.append(asdict(item) | {"result": result, "link": item.link})
    print()
    show(rows, IMAGE_COLUMNS, as_json=False, title="Container images")


def _show_evidence(evidence: Sequence[SavedEvidence]) -> None:
    """Print the end of what failing services said; the likeliest cause is first."""
    for saved in evidence[:EVIDENCE_TEXTS]:
        lines = saved.lines()
        shown = lines[-EVIDENCE_LINES:]
        if saved.line and not any(saved.line in line for line in shown):
            shown = [saved.line, "...", *shown]
        print()
        show_one({"evidence": f"{saved.subject}: {label(saved.kind)}", "says": "\n".join(shown)}, as_json=False)
    if evidence[EVIDENCE_TEXTS:] or any(saved.lines()[EVIDENCE_LINES:] for saved in evidence):
        print("\nAdd --json to see the complete logs.")


def _title(operation: PatchOperation) -> str:
    """Return the heading of the package list: a guest that was rolled back has its old packages again."""
    if operation.mode != "apply":
        return "Packages that would change"
    is_rolled_back = operation.outcome == "rolled_back" or (
        operation.report is not None and operation.report.rolled_back
    )
    return "Packages rolled back" if is_rolled_back else "Packages changed"


def summary(operation: PatchOperation) -> dict[str, Any]:
    """Return the main fields of a task; --json has the rest."""
    kind, _, vmid = operation.target.partition(":")
    place = {"lxc": f"container {vmid}", "qemu": f"virtual machine {vmid}"}.get(kind, "the host itself")
    ended, verdict = operation.finished_at is not None, operation.verdict
    if verdict and verdict.breakage and operation.is_suspect_outdated:
        verdict = replace(verdict, breakage=replace(verdict.breakage, package=""))
    judged = verdict.lines() if verdict and (verdict.breakage or verdict.marks()) else []
    is_told = bool(verdict and verdict.breakage) and operation.outcome in {
        Outcome.ROLLED_BACK,
        Outcome.REHEARSAL_FAILED,
    }
    is_reason_said = is_told or bool(operation.waiting_for) or any(operation.reason in line for line in judged)
    wait = operation.repair_wait
    explained = "earlier failure" if operation.outcome in set(GOOD) else "explanation"
    return {
        "order": operation.id,
        "what": _what(operation),
        "overrides": operation.release_upgrade and operation.release_upgrade.overrides,
        "where": f"{place}, by {operation.agent_id}",
        "as shown by": operation.as_shown,
        "closes": operation.cves,
        "only": operation.only,
        "without": operation.exclude,
        "held back": [f"{hold.name} ({hold.reason})" for hold in operation.holds],
        "protect": operation.protect if operation.protect != "none" else None,
        "batch": operation.batch_id,
        "limited to": "security updates" if operation.security_only else None,
        "status": operation.status,
        "waits": operation.waiting_for or None,
        **({"warnings": " ".join(operation.warnings)} if operation.warnings else {}),
        "no contact": _silence(operation),
        "outcome": operation.outcome,
        "result": operation.record.headline if operation.record else None,
        "verdict": "\n".join([verdict.level, *judged]) if verdict and judged else None,
        "reason": None if is_reason_said else operation.reason,
        "failure": wait and "\n".join(wait.failure),
        "what to do": "\n".join(wait.advice(vmid) if wait else _steps(operation)),
        **({"pins": operation.pinned_fixes} if operation.pinned_fixes else {}),
        explained: operation.explanation and "\n".join(operation.explanation.lines()),
        "target": kept(operation),
        "exit code": operation.exit_code or None,
        "took": None if operation.duration is None else f"{operation.duration / 1000:.1f} s",
        "packages": operation.package_count,
        "ordered": f"{moment(operation.created_at)} UTC",
        "ended": f"{moment(operation.finished_at)} UTC" if ended else None,
        "lapses": f"{moment(operation.expires_at)} UTC" if operation.status in {"pending", "delivered"} else None,
    }


def _steps(operation: PatchOperation) -> list[str]:
    """Return the control plane's advice; the remedy follows it for a target that may not be serving."""
    verdict = operation.verdict
    if operation.advice and not (verdict and verdict.level in DOWN):
        return operation.advice
    remedy = advice(operation, verdict)
    return [*operation.advice, remedy] if remedy else operation.advice


def _what(operation: PatchOperation) -> str:
    if operation.release_upgrade is not None:
        return f"upgrade to Debian {operation.release_upgrade.to}"
    if operation.downgrade is not None and operation.downgrade.is_search_step:
        parts = {"downgrade": operation.downgrade.packages, "reinstall": operation.downgrade.restore}
        return "step of a search: " + "; ".join(f"{verb} {', '.join(names)}" for verb, names in parts.items() if names)
    if operation.downgrade is not None:
        return f"downgrade of {', '.join(operation.downgrade.packages)}"
    return "apply" if operation.mode == "apply" else "dry run, changes nothing"


def advice(operation: PatchOperation, verdict: TargetVerdict | None) -> str:
    """Return what to do; empty after a full success, or for an outcome that only newer releases know."""
    if operation.downgrade is not None and operation.outcome == Outcome.ROLLED_BACK:
        return ""  # the remedy of that outcome is to hold an update back
    is_upgrade = operation.release_upgrade is not None
    if verdict is not None and (
        verdict.marks() or verdict.may_go_back or (is_upgrade and operation.outcome in UPGRADE_REMEDIES)
    ):
        snapshot = operation.report.snapshot_name() if operation.report else None
        return verdict.remedy(operation.target, operation.id, snapshot, is_shown=True, is_upgrade=is_upgrade)
    if operation.outcome == Outcome.REFUSED:
        return ""  # its reason has the remedy
    if operation.outcome in set(GOOD) or operation.outcome not in set(Outcome):
        return ""
    return Outcome(operation.outcome).remedy.replace("ORDER", operation.id).replace("`", "'")


def _report_fields(operation: PatchOperation) -> dict[str, Any]:
    """Return the parts of a job's report, except its packages.

    If the verdict has explained what broke, the probes and steps that found it are only named.
    """
    report, is_rebooted = operation.report or PatchReport(), operation.rebooted_since
    is_explained = bool(operation.verdict and operation.verdict.breakage)

    def failures(found: Iterable[ProbeResult | Step]) -> list[str]:
        return [item.name if is_explained else f"{item.name}: {item.reason}" for item in found]

    shield = report.protection
    unhealthy = failures(probe for probe in report.probes if probe.healthy is False)
    return {
        "protected by": _shield(shield) if shield and shield.kind != "none" else None,
        "not protected": shield.why_not if shield else None,
        "rolled back": report.rolled_back,
        **(report.rehearsal.facts() if report.rehearsal else {}),
        "rebooted since": is_rebooted or None,
        "needs a reboot": None if is_rebooted else report.reboot_why or report.reboot_required or None,
        "lost since the patch": None if is_explained else report.changed_services(lost=True),
        "also noticed": report.changed_services(lost=False),
        "services and ports": "as before" if report.service_changes == [] and not unhealthy else None,
        **(report.watch.facts() if report.watch else {}),
        "repaired": report.repaired(),
        "restarted": report.restarted,
        "to be restarted": None if is_rebooted else report.to_restart(),
        "new files beside": report.conffiles,
        "not refreshed": report.not_refreshed,
        "unhealthy": unhealthy,
        "failed steps": failures(step for step in report.steps if step.outcome == "failed"),
        "containers": _containers(report),
        "target now": report.left_in,
        "applications": _applications(report),
        "notes": ("\n" if is_window() else " ").join(report.notes),
    }


def _show_skipped(report: PatchReport, *, is_downgrade: bool) -> None:
    left, title = report.left, "Packages left"
    if is_window():  # a downgrade selects no update, which is no reason to list them all
        left = [
            replace(one, why=why_skipped(one.why)) for one in left if not (is_downgrade and one.why == "not_selected")
        ]
        title = "Packages skipped"
    if left:
        print()
        show([asdict(package) for package in left], SKIPPED_COLUMNS, as_json=False, title=title)


def _applications(report: PatchReport) -> list[str]:
    if report.updater_results:
        return [item.describe(rolled_back=report.rolled_back) for item in report.updater_results]
    return [f"{item.name} {item.version}".rstrip() for item in report.updaters or ()]


def _containers(report: PatchReport) -> str | None:
    found = report.applications
    if found is None or report.images or not (found.projects or found.problem):
        return None
    return found.problem or "'nanny-ops image list' shows which of their images have updates"


def _shield(shield: Protection) -> str:
    exists = shield.kept and not shield.removed_since
    return f"{shield.kind} {shield.name}" + ("" if exists else ", which no longer exists")


def _silence(operation: PatchOperation) -> str | None:
    if operation.silent_since is None:
        return None
    return f"the agent has not responded since {moment(operation.silent_since)} UTC; the script may still be running"


def kept(operation: PatchOperation) -> str | None:
    """Describe until when an ended task holds its target, and how to release it."""
    held = operation.holds_until
    if operation.finished_at is None or held is None or parse_stamp(held) <= now():
        return None
    return (
        f"locked for other tasks until the agent confirms that the script has exited, or until {moment(held)} UTC; "
        f"if the script no longer runs, 'nanny-ops patch release {operation.id}' removes the lock"
    )


def idle_notice(operation: PatchOperation, agent: Mapping[str, Any]) -> str:
    """Return the notice that the agent has not fetched a task, with the agent's state and what to do."""
    seen = f"last seen {age(agent['last_seen'])}" if agent["last_seen"] else "never seen"
    return (
        f"Waiting: agent {agent['hostname']} has not fetched this task yet ({agents.state(agent)}, {seen}); "
        f"check that 'nanny-agent run' is running there. The task expires at {moment(operation.expires_at)} UTC. "
        f"Ctrl-C only stops waiting; 'nanny-ops patch cancel {operation.id}' cancels the task."
    )
