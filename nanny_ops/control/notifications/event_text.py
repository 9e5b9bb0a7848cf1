"""What a message says of a fleet event: a title with what has happened, lines for people, and a page."""

from collections.abc import Mapping, Sequence
from dataclasses import replace
from datetime import tzinfo
from typing import Any, NamedTuple

from nanny_ops.control.db.database import Tx
from nanny_ops.control.events.fleet_events import FAILURE_FOUND, OWN_PROBLEM, REGRESSION_FOUND
from nanny_ops.control.fleet import selection
from nanny_ops.control.guests import notice
from nanny_ops.control.investigations.kind import diagnosis_of
from nanny_ops.control.notifications import failure_text, rule, step_event
from nanny_ops.control.notifications.rule import Record
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.patching import explanation, status_update
from nanny_ops.control.patching import verdict as patch_verdict
from nanny_ops.control.patching.estimate import Place
from nanny_ops.control.patching.failure import condition, held_versions, patch_story, pinned_fixes, searches
from nanny_ops.control.patching.failure.suspects import Suspects
from nanny_ops.control.patching.spec import PatchSpec, PatchSummary
from nanny_ops.control.reports import results, wording
from nanny_ops.control.reports import store as report_store
from nanny_ops.control.reports.target_item import package_lines
from nanny_ops.control.rollouts import verdict as rollout_verdict
from nanny_ops.control.rollouts.store import rollout_store
from nanny_ops.control.schedules import next_run
from nanny_ops.control.schedules.store import schedule_store
from nanny_ops.control.support.name_list import join_names
from nanny_ops.protocol.finding import TOPICS, headline
from nanny_ops.protocol.logic.opinion import in_order, statement
from nanny_ops.protocol.logic.step_end import StepEnd
from nanny_ops.protocol.logic.timeline import timeline_lines
from nanny_ops.protocol.operation import GOOD, Outcome
from nanny_ops.protocol.repair_wait import RepairWait
from nanny_ops.protocol.report import guests_and_hosts
from nanny_ops.protocol.rollout import MAX_TARGETS
from nanny_ops.protocol.text import local_times, units
from nanny_ops.protocol.text.clock import parse_stamp
from nanny_ops.protocol.text.plural import counted, with_rest
from nanny_ops.protocol.verdict import TONES, UPGRADE_REMEDIES, TargetVerdict

#: Kinds of events, and of orders, whose own words do not say what has happened.
HAPPENED = {
    "control_plane.moved": "address changed",
    "exception.added": "hold added",
    "exception.removed": "hold removed",
    "guest.template": "guest became a template",
    "node.online": "node online again",
    "node.resting": "node paused after repeated failures",
    "reboot.overrun": "reboot is overdue",
    "restart.needed": "reboot needed",
    "restart.settled": "reboot no longer needed",
    "rollout.approval_requested": "rollout needs approval",
    "rollout.overrun": "rollout runs past its window",
    "rollout.waiting": "rollout waits for a window",
    "maintenance.overrun": "maintenance runs past its window",
    "schedule.opened": "window opened",
    "schedule.closed": "window closed",
    "schedule.missed": "window missed",
    "schedule.skipped": "window skipped",
    "schedule.failed": "schedule failed to start",
    "schedule.overrun": "orders run past the window",
    "snapshot.found": "snapshots found again",
    "storage.full": "storage nearly full",
    "storage.relieved": "storage has room again",
    "agent.duplicate": "duplicate agent gets no orders",
}
NOUNS = {
    "update": "agent update",
    "prune": "snapshot removal",
    "restart": "service restart",
    "unpin": "pin removal",
    "drain": "maintenance step",
    "readiness": "readiness check",
}
#: How an order has ended; with any other outcome it has failed.
ENDINGS: dict[str, str] = {
    Outcome.OK: "succeeded",
    Outcome.NOTHING_TO_DO: "had nothing to do",
    Outcome.PARTIAL: "partly failed",
    Outcome.UNKNOWN: "has an unknown result",
    Outcome.UNPROTECTED: "not started for lack of a snapshot or backup",
    Outcome.REHEARSAL_FAILED: "stopped, since it broke a clone",
    Outcome.NOT_REHEARSED: "not started for lack of a rehearsal",
    Outcome.UNHEALTHY: "left it unhealthy",
    Outcome.ROLLBACK_FAILED: "and its rollback failed",
    **{
        name: name.replace("_", " ")
        for name in ("blocked", "cancelled", "expired", "refused", "rolled_back", "timed_out")
    },
}
#: How a search for a faulty update has ended without a finding.
SEARCH_ENDINGS: dict[str, str] = {
    Outcome.NOTHING_TO_DO: "search not needed, the test shows no failure",
    Outcome.UNKNOWN: "search ended without a reliable result",
    Outcome.CANCELLED: "search cancelled",
}
#: Details that are in the title or the first lines, or that mean nothing to a reader; so do all IDs.
OMITTED = frozenset(
    {
        "reason",
        "error",
        "outcome",
        "status",
        "state",
        "target",
        "mode",
        "used",
        "total",
        "unprotected",
        "lost",
        "plan_hash",
        "by",
    }
    | {"cause", "rule", "task", "node", "planned", "verdict", "verdict_counts", "about_name", "release", "downgrade"}
)
_OUTCOMES = {outcome.value: outcome for outcome in Outcome}
#: The pages of objects, by the first part of their names.
_PAGES = {
    "lxc": "guests",
    "qemu": "guests",
    "rollout": "rollouts",
    "maintenance": "maintenances",
    "schedule": "schedules",
    "batch": "batches",
    "playbook-run": "playbook-runs",
}
ROLLS_BACK = "nanny-ops now rolls the guest back to its snapshot; leave it to that. The report says how that has ended."
#: CVEs that a message names.
MAX_CVES = 10


class Text(NamedTuple):
    """The first line is the most important; ``path`` is a page of the console."""

    title: str
    lines: list[str]
    path: str
    #: The number of first lines that say what a patch broke.
    headlines: int = 0
    #: Those of the lines that name pinned security updates; a combined message keeps them.
    pinned: Sequence[str] = ()


def describe(tx: Tx, team_id: str, record: Record) -> Text:
    """Return the text of an event, with local times."""
    kind, detail = record["kind"], record["detail"]
    schedule_id = record["id"] if kind.startswith("schedule.") else detail.get("schedule_id")
    schedule = schedule_store.get(tx, schedule_id) if schedule_id else None
    zone = wording.zone_of(tx, team_id, schedule.window_id if schedule else "")
    if (text := _of_special_kind(tx, team_id, record, zone)) is not None:
        return text
    happened, lines = _ending(tx, record) if kind.endswith(".ended") else (HAPPENED.get(kind) or _words(kind), [])
    patch = order_store.find(tx, detail.get("operation_id", "")) if kind == "patch.ended" else None
    verdict = patch_verdict.of(patch) if patch and patch.outcome == detail.get("outcome") else None
    first = [detail.get("reason") or detail.get("error") or ""]
    kept = 0
    if patch and verdict and (verdict.breakage or verdict.marks()):
        told = patch_story.of(tx, patch, verdict)
        happened, first = _patch_ending(tx, patch, verdict, happened), told.facts()
        kept = len(told.headlines()) if verdict.breakage else 0
        if verdict.tone == "bad" and not _is_rolled_back_next(tx, record):
            happened = _with_condition(tx, happened, status_update.place(tx, patch))
            lines = [told.next_step, *lines] if patch.outcome in GOOD else [told.next_step]
    first += explanation.lines(tx, patch.id) if patch else []
    lines += (pinned := _pinned_by(tx, record) if kind in ("patch.ended", "rollback.ended") else [])
    if "used" in detail:
        lines.append(f"{units.share(detail['used'], detail['total'])} of {units.size(detail['total'])} are used.")
    if detail.get("planned"):
        happened += ", as planned"
    elif kind == "node.offline":
        lines.append("The other nodes of its cluster do not see it; the state of its guests is unknown.")
    facts = {"cluster": record["cluster_name"], **detail, "time": record["at"]}
    if facts.pop("recovered", False):
        happened += ", before the control plane's restore"
        facts["time"] = facts.pop("finished_at")
    lines = [*first, *lines]
    lines += [
        f"{_words(name.removesuffix('_mb').removesuffix('_at')).capitalize()}: {_value(name, value)}"
        for name, value in facts.items()
        if value and name not in OMITTED and not name.endswith("_id")
    ]
    guest = report_store.guest_of(tx, detail["operation_id"]) if "operation_id" in detail else ""
    local = [local_times.with_local_times(line, zone) for line in lines if line]
    return Text(f"{_subject(record, guest)}: {happened}", local, _path(record), kept, pinned)


def _of_special_kind(tx: Tx, team_id: str, record: Record, zone: tzinfo | None) -> Text | None:
    """Return the text of an event that has a form of its own; None for any other."""
    kind, detail = record["kind"], record["detail"]
    if kind == "security.waiting":
        return _security(tx, team_id, record, zone)
    if kind == OWN_PROBLEM:
        return _own_problems(detail)
    if kind in ("downgrade.ended", "updates.undone"):
        text = _undone(record) if kind == "updates.undone" else _downgrade(tx, record)
        pinned = _pinned_on(tx, team_id, record)
        return text._replace(lines=[*text.lines, *pinned], pinned=pinned)
    if kind in (REGRESSION_FOUND, FAILURE_FOUND):
        return _late_failure(record, zone)
    if detail.get("by_hand"):
        return _by_hand(tx, team_id, record, zone)
    if kind == notice.KIND:
        return Text(f"{_subject(record, '')}: {notice.TITLES[detail['verdict']]}", [detail["reason"]], _path(record))
    if kind == "cve.exposed":
        return _exposed(detail)
    if kind == "patch.waiting":
        return _repair_wait(tx, record, zone)
    if kind.startswith("finding."):
        return _findings(detail, zone, is_open=kind == "finding.opened")
    return None


def _pinned_by(tx: Tx, record: Record) -> list[str]:
    """Return a line on the pinned security updates of an order's target, if it has any."""
    order = order_store.find(tx, record["detail"].get("operation_id", ""))
    line = pinned_fixes.describe(tx, order.team_id, status_update.place(tx, order)) if order else ""
    return [line] if line else []


def _pinned_on(tx: Tx, team_id: str, record: Record) -> list[str]:
    """Return the same for an event that has only the name of its target."""
    places = [one.target.place for one in pinned_fixes.of_team(tx, team_id) if one.target.name == record["name"]]
    return [pinned_fixes.describe(tx, team_id, place) for place in places]


def _own_problems(detail: Mapping[str, Any]) -> Text:
    first = detail["problems"][0]
    if detail["count"] == 1:
        return Text(first["title"], [first["detail"]], detail["path"], headlines=1)
    lines = [f"{problem['title']}. {problem['detail']}" for problem in detail["problems"]]
    return Text(f"{first['title']}, and {detail['count'] - 1:,} more", lines, "/console", headlines=len(lines))


def _patch_ending(tx: Tx, patch: StoredOrder, verdict: TargetVerdict, by_outcome: str) -> str:
    """Return how a patch has ended whose outcome does not say all."""
    if patch_verdict.end_of(tx, patch) is StepEnd.LOSS_STAYS:  # the rollback itself has not failed
        return "lost a function, which a rollback did not bring back"
    if patch.outcome in GOOD and patch.request_as(PatchSpec).verifies:  # its own outcome speaks only of updates
        return "health unknown after its patch" if verdict.level == "unknown" else "needs attention after its patch"
    return by_outcome + _but(verdict)


def _but(verdict: TargetVerdict) -> str:
    """Return what a title adds to the outcome of a patch."""
    bare = " without a snapshot or backup" if verdict.reason("no_protection") else ""
    others = replace(verdict, reasons=[reason for reason in verdict.reasons if reason.code != "no_protection"]).marks()
    return f"{bare}; {', '.join(others)}" if others else bare


def _with_condition(tx: Tx, title: str, place: Place) -> str:
    own = condition.at(tx, place)
    return f"{title}; {own.words}" if own.needs_attention and own.words not in title else title


def _is_rolled_back_next(tx: Tx, record: Record) -> bool:
    step = rule.step_of(tx, record)
    return step is not None and step_event.leads_to_rollback(tx, step)


def _ending(tx: Tx, record: Record) -> tuple[str, list[str]]:
    """Return how an order has ended, and what it has found or done."""
    detail, kind = record["detail"], record["kind"].removesuffix(".ended")
    outcome, order_id = str(detail.get("outcome")), detail.get("operation_id", "")
    if detail.get("cause"):
        return f"cause found: {detail['cause']}", _diagnosis(tx, order_id)
    noun = "check" if detail.get("mode") == "dry-run" else NOUNS.get(kind, kind)
    noun = f"upgrade to Debian {detail['release']}" if detail.get("release") else noun
    noun = "downgrade" if detail.get("downgrade") else noun
    happened, lines = f"{noun} {ENDINGS.get(outcome) or f'failed ({_words(outcome)})'}", []
    is_patch = kind == "patch" and not (detail.get("release") or detail.get("downgrade"))
    step = rule.step_of(tx, record)
    if _is_rolled_back_next(tx, record):
        lines = [ROLLS_BACK]
    elif is_patch and step is not None and step.result_as(PatchSummary).not_updated:
        happened = f"{noun} {ENDINGS[Outcome.PARTIAL]}"
    elif is_patch and outcome in GOOD and (changes := report_store.changes(tx, [order_id]).get(order_id)):
        security, others, removed = results.packages(changes)
        number = counted(len(changes), "update") + (f" ({len(security):,} security)" if security else "")
        happened = f"check found {number}" if noun == "check" else f"{number} installed"
        lines = package_lines(security, others, removed)
    elif kind == "investigation" and outcome in GOOD:
        lines = _diagnosis(tx, order_id)
    elif detail.get("release") and outcome == Outcome.REFUSED:
        lines = []  # its reason has the remedy, and that of the outcome is about policies
    elif "agent_id" in detail and outcome not in GOOD and outcome in _OUTCOMES:
        remedy = (detail.get("release") and UPGRADE_REMEDIES.get(outcome)) or _OUTCOMES[outcome].remedy
        lines = [remedy.replace("GUEST", _in_command(tx, record)).replace("ORDER", order_id).replace("`", "'")]
    if counts := {level: n for level, n in detail.get("verdict_counts", {}).items() if TONES[level] in {"bad", "warn"}}:
        happened += "".join(f"; {number:,} {level}" for level, number in counts.items() if level != "failed")
    return happened, lines


def _by_hand(tx: Tx, team_id: str, record: Record, zone: tzinfo | None) -> Text:
    """Return the text of an event of the rollout behind a patch by hand, whose user knows only of a patch."""
    targets = (
        rollout_store.target_page(tx, record["id"], MAX_TARGETS, 0)[0] if record["kind"] == "rollout.ended" else []
    )
    failed = [target for target in targets if rollout_verdict.of(target).tone == "bad"]
    if not failed:
        return Text(f"{record['name']}: patch {_words(record['kind'].partition('.')[2])}", [], _path(record))
    lines, pinned = [], []
    for target in failed:
        verdict = rollout_verdict.of(target)
        patch = order_store.find(tx, target.orders.patch)
        told = patch_story.of_any(tx, patch, verdict, target.target).lines()
        if fixes := pinned_fixes.describe(tx, team_id, target.place):
            told.append(fixes)
            pinned.append(fixes)
        lines += [f"{target.name}: {told[0]}", *told[1:]] if targets[1:] else told
    first = failed[0]
    happened = ENDINGS[Outcome.ROLLED_BACK] if all(one.outcome == Outcome.ROLLED_BACK for one in failed) else "failed"
    title = f"{join_names([target.name for target in failed])}: patch {happened}"
    if len(failed) == 1:
        title = _with_condition(tx, title, first.place)
    path = f"/console/orders/{first.orders.patch}" if first.orders.patch else _path(record)
    return Text(title, [local_times.with_local_times(line, zone) for line in lines if line], path, pinned=pinned)


def _repair_wait(tx: Tx, record: Record, zone: tzinfo | None) -> Text:
    detail = record["detail"]
    wait = RepairWait(number=detail["number"], until=detail["until"], failure=detail["failure"])
    lines = [*wait.failure, *wait.advice(_in_command(tx, record))]
    subject = _subject(record, report_store.guest_of(tx, detail["operation_id"]))
    title = f"{subject}: upgrade to Debian {detail['release']} failed, and waits for a repair"
    return Text(title, [local_times.with_local_times(line, zone) for line in lines], _path(record))


def _diagnosis(tx: Tx, order_id: str) -> list[str]:
    order = order_store.find(tx, order_id)
    diagnosis = order and diagnosis_of(order)
    if not diagnosis:
        return []
    entries = [entry for entry in diagnosis.timeline if entry.related] or diagnosis.timeline
    changes = [f"Changed: {line}" for line in timeline_lines(replace(diagnosis, timeline=entries))[:3]]
    if not (answers := in_order(diagnosis)):  # the order's reason has the leads
        return changes
    first, *others = answers
    steps = [f"To do: {step.text}" for step in first.plan[:3]]
    if first == diagnosis.opinion:
        steps = [*(f"The model advises: {step.text}" for step in first.plan[:3]), *first.warnings()]
    found = [statement(diagnosis) if item == diagnosis.opinion else f"Also found: {item.title}" for item in others[:3]]
    disputed = [f"Disputed by the model: {cause.title}" for cause in diagnosis.disputed[:3]]
    return [*first.evidence[:3], *steps, *found, *disputed, *changes]


def _security(tx: Tx, team_id: str, record: Record, zone: tzinfo | None) -> Text:
    detail = record["detail"]
    total = detail["guests"] + detail["hosts"]
    packages = with_rest(detail["packages"], detail["fixes"])
    targets = [f"{item['name']} ({item['fixes']:,})" for item in detail["targets"]]
    lines = [
        f"{counted(detail['fixes'], 'security fix')}: {packages}",
        f"On {with_rest(targets, total)}",
    ]
    runs = next_run.by_target(tx, team_id, parse_stamp(record["at"]))
    groups: dict[next_run.PlannedRun | None, list[str]] = {}
    for item in detail["targets"]:
        if "id" in item:  # an event of 0.7.0 or earlier has only names
            groups.setdefault(runs[item["id"]][0] if item["id"] in runs else None, []).append(item["name"])
    lines += [_next_run(run, join_names(names) if len(names) < total else "", zone) for run, names in groups.items()]
    lines += _held_fixes(tx, team_id, detail)
    return Text(
        f"Security updates are pending on {guests_and_hosts(total, detail['hosts'])}", lines, "/console/updates"
    )


def _held_fixes(tx: Tx, team_id: str, detail: Mapping[str, Any]) -> list[str]:
    """Return lines on the announced fixes that the next run leaves out, as after a rollback or a downgrade."""
    suspects = Suspects.of_team(tx, team_id)
    if not suspects.versions:
        return []
    names = {item.get("id"): item["name"] for item in detail["targets"]}
    groups: dict[str, list[str]] = {}
    for target in selection.all_candidates(tx, team_id):
        machine = target.guest or target.agent
        if machine is None or machine.id not in names:
            continue
        if held := [version for version in suspects.packages(target.place) if version in suspects.fixes]:
            groups.setdefault(held_versions.describe(held), []).append(names[machine.id])
    return [f"Held back on {join_names(some)}, also in the next run: {fixes}" for fixes, some in groups.items()]


def _next_run(run: next_run.PlannedRun | None, names: str, zone: tzinfo | None) -> str:
    """Return the line on the next run of some targets; without names it is about all."""
    where = f" on {names}" if names else ""
    if run is None:
        return f"No run is scheduled{where}."
    return f"Next run{where}: {local_times.local(run.at, zone)} ({run.name})"


def _downgrade(tx: Tx, record: Record) -> Text:
    detail = record["detail"]
    result = _search_result(detail) if searches.is_search(tx, record["id"]) else _downgrade_result(detail)
    # As a headline the result is not shortened, which would drop its last command.
    return Text(f"{record['name']}: {result}", [detail["reason"]], f"/console/downgrades/{record['id']}", headlines=1)


def _downgrade_result(detail: Mapping[str, Any]) -> str:
    done = f"{join_names(detail['packages'])} downgraded" if detail["packages"] else "nothing downgraded"
    result = {"ended": "; the symptom has ended", "stays": "; the symptom stays"}.get(detail["symptom"], "")
    if not result and detail.get("waits_for"):
        result = "; not yet in effect"
    if not result and detail["outcome"] not in GOOD:
        result = f" ({_words(detail['outcome'])})"
    return done + result


def _search_result(detail: Mapping[str, Any]) -> str:
    outcome, packages = detail["outcome"], join_names(detail["packages"])
    if outcome == Outcome.OK and detail["symptom"] == "ended":
        return f"search found the cause; {packages} downgraded"
    result = SEARCH_ENDINGS.get(outcome) or f"search failed ({_words(outcome)})"
    if outcome == Outcome.UNHEALTHY and detail["symptom"] == "stays":
        result = "downgrading the updates does not fix the failure"
    return f"{result}; still downgraded: {packages}" if packages else result


def _undone(record: Record) -> Text:
    detail, name = record["detail"], record["name"]
    updates = counted(detail["count"], "update")
    packages = with_rest(detail["packages"], detail["count"])
    lines = [f"A rollback, a restore or a downgrade has undone what a patch had installed: {packages}."]
    if not detail["held"]:
        lines.append("No check had seen that, so a patch has installed them again. If they do harm, roll back again.")
        return Text(f"{name}: {updates} installed again after your rollback", lines, "/console/orders")
    lines.append(f"These versions are now held back on {name}. It gets newer versions, and all other updates.")
    lines.append("'nanny-ops hold list' shows whether the holds bind its own updates too.")
    if detail["fixes"]:
        lines.append(f"Security fixes among them: {with_rest(detail['security'], detail['fixes'])}.")
    versions = [(package, number) for package, _, number in (one.partition(" ") for one in detail["packages"])]
    guest = detail.get("guest") or record["object"].partition("/")[2]
    is_guest = record["object"].startswith(("lxc/", "qemu/"))
    lines.append(held_versions.how_to_release(versions, "--guest" if is_guest else "--host", guest or name))
    return Text(f"{name}: {updates} held back after your rollback", lines, "/console/holds")


def _late_failure(record: Record, zone: tzinfo | None) -> Text:
    detail, is_regression = record["detail"], record["kind"] == REGRESSION_FOUND
    title, lines = failure_text.of_regression(detail) if is_regression else failure_text.of_failures(detail)
    path = _path(record) if is_regression or detail["count"] == 1 else "/console"
    return Text(title, [local_times.with_local_times(line, zone) for line in lines], path, len(lines))


def _exposed(detail: Mapping[str, Any]) -> Text:
    cves, total = detail["cves"], detail["count"]
    lines = [
        f"{one['cve']} in {', '.join(one['packages'])} is {'exploited' if one['exploited'] else one['severity']}, "
        f"and open on {counted(one['targets'], 'host or guest', 'hosts and guests')}"
        for one in cves[:MAX_CVES]
    ]
    first = cves[0]["cve"]
    if total == 1:
        advice = f"See where, and whether there is a fix: nanny-ops cve show {first}"
        return Text(lines[0], [advice], f"/console/cves/{first}")
    lines += [f"and {total - len(lines):,} more"] if total > len(lines) else []
    return Text(f"{counted(total, 'new exploited or critical CVE')}, such as {first}", lines, "/console/cves")


def _findings(detail: Mapping[str, Any], zone: tzinfo | None, *, is_open: bool) -> Text:
    titles, lines = [], []
    for kind, topic in TOPICS.items():
        if named := [item for item in detail["findings"] if item["kind"] == kind]:
            total = detail["kinds"][kind]
            titles.append(headline(kind, named[0]["name"], total))
            lines += titles[-1:] if len(detail["kinds"]) > 1 else []
            lines += [f"{item['name']}: {item['detail']}" if is_open else item["name"] for item in named]
            lines += [f"and {total - len(named):,} more"] if total > len(named) else []
            lines += [f"To do: {topic.advice}"] if is_open else []
    title = counted(detail["count"], "new finding" if is_open else "finding") if titles[1:] else titles[0]
    if not is_open:
        return Text(f"Resolved: {title}", lines, "/console/findings?state=resolved")
    lines.append("If that is intended: nanny-ops finding mute NAME KIND")
    return Text(title, [local_times.with_local_times(line, zone) for line in lines], "/console/findings")


def _in_command(tx: Tx, record: Record) -> str:
    """Return the word for the target of an order's event; another cluster may have its VMID too."""
    order = order_store.find(tx, record["detail"].get("operation_id", ""))
    return status_update.guest_in_command(tx, order) or str(record["object"]).partition("/")[2]


def _subject(record: Record, guest: str) -> str:
    noun, _, key = record["object"].partition("/")
    if noun == "maintenance" and record["node"]:  # its name lists all its nodes
        return str(record["node"])
    name: str = record["name"] or guest or (key[: len(noun) + 9] if key.startswith(noun) else record["object"])
    name = f"{about} ({name})" if (about := record["detail"].get("about_name")) else name
    return f"{name} on {record['node']}" if record["node"] not in {"", name} else name


def _path(record: Record) -> str:
    noun = record["object"].partition("/")[0]
    if order_id := record["detail"].get("operation_id"):
        return f"/console/{'investigations' if record['kind'] == 'investigation.ended' else 'orders'}/{order_id}"
    if noun in _PAGES and record["id"] and not record["kind"].endswith(".deleted"):
        return f"/console/{_PAGES[noun]}/{record['id']}"
    return {"node": "/console/nodes", "cluster": "/console/nodes", "storage": "/console/storage"}.get(
        noun, "/console/events"
    )


def _words(keyword: str) -> str:
    return keyword.replace(".", " ").replace("_", " ")


def _value(name: str, value: object) -> str:
    if isinstance(value, Mapping) and value.keys() == {"from", "to"}:
        return f"{_value(name, value['from'])} to {_value(name, value['to'])}"
    if isinstance(value, Mapping):
        return ", ".join(f"{number} {_words(key)}" for key, number in value.items())
    if isinstance(value, list):
        return ", ".join(map(str, value))
    if isinstance(value, int) and name.endswith("_mb"):
        return units.size(value * 2**20)
    return "yes" if value is True else str(value)
