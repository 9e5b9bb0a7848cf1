"""Plan a search: its candidates, their order and its test, and what the admin must know before it starts."""

from collections.abc import Sequence
from datetime import datetime, timedelta

from nanny_ops.control.db.database import Tx
from nanny_ops.control.downgrades import choices, symptoms
from nanny_ops.control.downgrades import images as downgrade_images
from nanny_ops.control.downgrades.machine import Machine
from nanny_ops.control.downgrades.progress import DowngradeSpec, Progress, SearchProgress
from nanny_ops.control.downgrades.search import bisection, failures, ordering, texts, trials
from nanny_ops.control.failure_details import downgrade_offer, downgrade_search
from nanny_ops.control.failures import failure_history, repair_check
from nanny_ops.control.holds.interface import held_patterns_by_target
from nanny_ops.control.observation.interface import open_regressions_at
from nanny_ops.control.patch_records import image
from nanny_ops.control.patch_records.options import UNIT
from nanny_ops.errors import Conflict
from nanny_ops.protocol import downgrade
from nanny_ops.protocol.action import Action, Advice
from nanny_ops.protocol.downgrade_run import NAMED_CVES, DowngradeChoice, DowngradeRequest
from nanny_ops.protocol.image_name import is_image
from nanny_ops.protocol.logic import probe_text
from nanny_ops.protocol.regression import COUNTED, NOT_STARTED, Regression
from nanny_ops.protocol.text.plural import counted, first_of

_NOT_NAMED = "not named"
_MINUTE = timedelta(minutes=1)


def start(
    tx: Tx, machine: Machine, request: DowngradeRequest, chosen: Sequence[DowngradeChoice], now: datetime
) -> Progress:
    """Return the first state of a search among the chosen updates. Raises Conflict."""
    descriptions = failures.reported(tx, machine)
    reported = list(descriptions)
    if not (reported or request.has_own_test):
        given = [machine.named, *downgrade_offer.overriding(is_excluded=machine.is_excluded)]
        advice = Advice.of(
            f"No failure is reported on {machine.name}, so the search needs a test from you. Run ",
            Action.SEARCH_WITH_PROBE(*given),
            " with a page that fails, or ",
            Action.SEARCH_BY_HAND(*given),
            ".",
        )
        raise Conflict(advice, refusal="no_symptom")
    scope = _scope(tx, machine, request, {one.source for one in chosen}, now)
    candidates = [one for one in machine.updates if one.source in scope.tried]
    needs: dict[str, set[str]] = {}
    for update in candidates:
        needs.setdefault(update.source, set()).update(update.needs or ())
    damage = repair_check.pending_damage(failure_history.of(machine.status))
    search = SearchProgress(
        candidates=candidates,
        groups=ordering.groups(_preferred(tx, machine, [one for one in chosen if one.source in needs]), needs),
        left_out=scope.left_out,
        reported=reported,
        patch_damage=damage if symptoms.DAMAGE in reported else None,
    )
    _add_failing_services(tx, machine, search, chosen)
    deciding = [] if request.ask else [symptoms.PROBES] if request.probes else reported
    sources = list(dict.fromkeys(one.source for one in chosen if one.source in needs))
    return Progress(waiting=sources, symptoms=deciding, descriptions=descriptions, search=search)


def _add_failing_services(tx: Tx, machine: Machine, search: SearchProgress, chosen: Sequence[DowngradeChoice]) -> None:
    """Store the services that fail, their own update, and which of their failures a restart hides for a while."""
    known = [one.symptom for one in open_regressions_at(tx, machine.place)]
    reported = [one for key in search.reported for one in known if one.key == key]
    search.failing = list(dict.fromkeys(one.service for one in reported if _is_service(one)))
    own = [used.name for one in reported for used in one.suspects if used.why == "unit"]
    tried = [one for one in chosen if one.source not in search.left_out]
    suspects = [*(one for one in tried if one.is_likely), *(one for name in own for one in tried if one.has(name))]
    search.suspect = suspects[0].source if suspects else ""
    # Such a service has passed the health check of its patch, so it will also run for a while after each step.
    died = {one.service for one in known if one.signal in ("service", "process") and one.how_ended != NOT_STARTED}
    search.delayed = [one.key for one in reported if one.signal not in COUNTED and one.service in died - {""}]
    delayed = {one.service for one in reported if one.key in search.delayed}
    search.crashes = [one.key for one in known if one.signal == "process" and one.service in delayed]


def _is_service(symptom: Regression) -> bool:
    """Return whether a symptom belongs to a service that the script could restart, and not to a job or a container."""
    return symptom.signal != "job" and bool(UNIT.fullmatch(symptom.service)) and ":" not in symptom.service


def _scope(
    tx: Tx, machine: Machine, request: DowngradeRequest, chosen: set[str], now: datetime
) -> downgrade_search.Scope:
    """Return the candidates and the chosen updates that are skipped. Raises Conflict if no candidate remains."""
    key = (machine.agent.id, machine.target.name)
    held = held_patterns_by_target(tx, machine.agent.team_id, [key], now)[key]
    excluded = _unsupported(tx, machine) | {
        one.source: _NOT_NAMED for one in machine.updates if one.source not in chosen
    }
    found = downgrade_search.scope(machine.updates, held, now, allow_vendor=request.allow_vendor, excluded=excluded)
    left_out = {source: why for source, why in found.left_out.items() if source in chosen}
    if not found.tried and (unsupported := downgrade.refusal_of_manager(machine.manager(tx))):
        raise Conflict(unsupported.text, refusal=unsupported.code)
    if not found.tried:
        skipped = f" Skipped: {texts.skipped(left_out)}." if left_out else ""
        raise Conflict(
            Advice.of(
                f"{machine.name} has no recent update that a search can test.{skipped} ",
                "To list the updates, run ",
                Action.DOWNGRADE(machine.named),
                ". To look for another cause, run ",
                Action.INVESTIGATE(machine.named),
                ".",
            )
        )
    return downgrade_search.Scope(found.tried, left_out)


def _unsupported(tx: Tx, machine: Machine) -> dict[str, str]:
    """Return the updates that cannot take part even with ``allow_vendor``, each with the reason."""
    found: dict[str, str] = {}
    if machine.target.vmid is None:
        found = {
            one.source: "may have migrated data; a host has no snapshot"
            for one in machine.updates
            if one.is_vendor_release
        }
    images = [one.source for one in machine.updates if is_image(one.source)]
    if images and image.obstacle(tx, machine.agent):
        found |= dict.fromkeys(images, "the node does not allow changes of images")
    return found


def _preferred(tx: Tx, machine: Machine, candidates: Sequence[DowngradeChoice]) -> list[str]:
    """Return the sources in the preferred order of reinstallation.

    Security updates and common libraries come first, so that they are missing for the shortest time. What a failing
    service uses comes last, so that the failure returns less often.
    """
    failing = [one.symptom for one in open_regressions_at(tx, machine.place)]
    services = {*failure_history.of(machine.status).units, *(one.service for one in failing)}
    packages = {used.name for one in failing for used in one.suspects}

    def position(update: DowngradeChoice) -> tuple[bool, bool, bool, int, str]:
        is_used = update.is_suspect or not services.isdisjoint(update.services) or any(map(update.has, packages))
        return update.is_likely, is_used, not update.security, -len(update.services), update.source

    return [one.source for one in sorted(candidates, key=position)]


def warnings(machine: Machine, search: SearchProgress, candidates: Sequence[DowngradeChoice]) -> list[str]:
    """Return the risks of a search, and the updates that it skips."""
    found = []
    if fixes := [one.source for one in candidates if one.security]:
        found.append(f"The search temporarily removes these security updates: {texts.names(fixes)}.")
    exploited = [f"{cve} (exploited)" for one in candidates for cve in one.exploited]
    if cves := [*exploited, *(cve for one in candidates for cve in one.cves if cve not in one.exploited)]:
        found.append(f"The search temporarily reopens {first_of(list(dict.fromkeys(cves)), NAMED_CVES)}.")
    if unrated := [one.source for one in candidates if one.security is None]:
        found.append(f"These updates may be security updates; their repository does not say: {texts.names(unrated)}.")
    if vendors := [one.source for one in candidates if one.is_vendor_release and not is_image(one.source)]:
        found.append(f"{texts.names(vendors)} may have migrated data, which the older version may misread or damage.")
    found += downgrade_images.warnings(machine, candidates)
    return [*found, *texts.skipped_in_plan(search.left_out)]


def max_tests(search: SearchProgress) -> int:
    """Return the most tests that a search needs for one faulty update."""
    return bisection.max_tests(len(search.groups), has_suspect=bool(search.suspect))


def restarts(tx: Tx, candidates: Sequence[DowngradeChoice]) -> list[str]:
    """Return the services that are known to use the candidates. A search starts no job, so jobs are omitted."""
    jobs = {one.service for one in choices.uses(tx, candidates) if one.is_job}
    return sorted({service for one in candidates for service in one.services} - jobs)


def notes(tx: Tx, machine: Machine, spec: DowngradeSpec, search: SearchProgress, services: Sequence[str]) -> list[str]:
    """Return what a search will do."""
    count = counted(len({one.source for one in search.candidates}), "update")
    # Only the patch script knows which services are protected.
    users = [f"These services use the packages: {texts.names(services)}."] if services else []
    first = "The search"
    if search.suspect and search.groups[1:]:
        first = f"The search first downgrades {search.suspect}. If the failure continues, the search"
    found = [
        f"{first} downgrades {count}, and then reinstalls half of the remaining updates at a time.",
        f"It needs at most {counted(max_tests(search), 'step')} to find and confirm one faulty update.",
        _test(tx, machine, spec),
        "The search runs the test first, and changes nothing if the test passes.",
        "The failure will return for some minutes during the search.",
        "Each step restarts the services that use the changed packages, except protected services such as D-Bus.",
        *users,
        "Nothing is rolled back.",
        "At the end, only the faulty update and the updates that need it stay downgraded.",
        "The faulty version is held until a newer version is available.",
        "If the search finds no faulty update, or if you cancel it, all updates are installed again.",
    ]
    if any(is_image(one.source) for one in search.candidates):
        found.append(downgrade_images.RECREATED)
    return found


def _test(tx: Tx, machine: Machine, spec: DowngradeSpec) -> str:
    if spec.ask:
        limit = counted(trials.ANSWER_TIME // _MINUTE, "minute")
        return f"Your own test decides each step. The search waits up to {limit} for each result."
    if spec.probes:
        probes = ", ".join(f"{one.kind} {probe_text.subject(one)}" for one in spec.probes)
        return f"The test passes if {'all these probes pass' if spec.probes[1:] else 'this probe passes'}: {probes}"
    return (
        f"The test is the reported failure: {next(iter(failures.reported(tx, machine).values()), '')} "
        f"If nanny-ops cannot repeat it, each step waits up to {failures.PATIENCE // _MINUTE} minutes for a client "
        "or a job. Repeat the action that failed meanwhile, or start the search with your own test."
    )
