"""The recent updates of a target, with what uses them and the security fixes that they contain."""

from collections import defaultdict
from collections.abc import Sequence
from datetime import datetime

from nanny_ops.control.advisories import fixes
from nanny_ops.control.advisories.matching import Finding
from nanny_ops.control.db.database import Tx
from nanny_ops.control.downgrades import images as downgrade_images
from nanny_ops.control.downgrades.machine import Machine
from nanny_ops.control.failures import condition, failure_history
from nanny_ops.control.observation.interface import open_regressions_at
from nanny_ops.control.patch_records.store import patch_store
from nanny_ops.control.update_status.package_pattern import bare_name
from nanny_ops.protocol.downgrade import RecentUpdate
from nanny_ops.protocol.downgrade_run import DowngradeChoice
from nanny_ops.protocol.regression import ServiceUpdates

#: The services that use a package, each with the place of that package in the service's list; 0 is the closest.
Users = dict[str, int]


def of(tx: Tx, machine: Machine, now: datetime, *, allow_vendor: bool) -> list[DowngradeChoice]:
    """Return the updates: suspects, then those that services use, the newest and closest first, then the others."""
    likely, possible = _suspects(tx, machine)
    suspects, users = [*likely, *possible], _users(tx, machine.updates)
    for source, service in downgrade_images.services(machine):
        users[source][service] = 0
    older = {
        bare_name(one.name): one.old_version for update in machine.updates for one in update.packages if one.old_version
    }
    reopened = fixes.reopened(tx, machine.place, older)
    days = sorted({update.installed_at[:10] for update in machine.updates}, reverse=True)
    ranked = []
    for update in machine.updates:
        used = users[update.source]
        suspicion = next((place for place, name in enumerate(suspects) if update.has(name)), len(suspects))
        findings = sorted((one for one in reopened if one.package == update.source), key=_urgency)
        refusal = machine.refusal(update.source, [update], now, allow_vendor=allow_vendor)
        choice = DowngradeChoice(
            **vars(update),
            services=sorted(used, key=used.__getitem__),
            is_suspect=suspicion < len(suspects),
            is_likely=suspicion < len(likely),
            security=bool(findings) or _is_security(update),
            cves=[one.cve for one in findings],
            exploited=[one.cve for one in findings if one.exploited],
            refusal_code=refusal.code if refusal else "",
            refusal=refusal.text if refusal else "",
        )
        age, distance = days.index(update.installed_at[:10]), min(used.values(), default=0)
        # A library that all services load would hardly have broken only one of them.
        ranked.append(((suspicion, not used, age, distance, len(used), update.source), choice))
    return [choice for _, choice in sorted(ranked, key=lambda pair: pair[0])]


def _suspects(tx: Tx, machine: Machine) -> tuple[list[str], list[str]]:
    """Return the likely packages and the possible ones. A later failure adds only its known cause."""
    own = failure_history.at(tx, machine.place)
    is_broken = condition.needs_repair_check(own)
    likely, possible = (list(own.likely), list(own.candidates or own.versions.guessed)) if is_broken else ([], [])
    likely += [version for one in open_regressions_at(tx, machine.place) for version in one.likely]
    return [name for name, _ in likely], [name for name, _ in possible]


def uses(tx: Tx, updates: Sequence[RecentUpdate]) -> list[ServiceUpdates]:
    """Return the packages that each service or job uses, as the patches of these updates reported them."""
    patch_ids = sorted({update.patch_id for update in updates})
    return [used for one in patch_ids for used in patch_store.read_report(tx, one).service_updates]


def _users(tx: Tx, updates: Sequence[RecentUpdate]) -> defaultdict[str, Users]:
    sources = {bare_name(one.name): update.source for update in updates for one in update.packages}
    found = defaultdict[str, Users](dict)
    for used in uses(tx, updates):
        names = [sources[name] for name in map(bare_name, used.packages) if name in sources]
        for distance, source in enumerate(dict.fromkeys(names)):
            found[source].setdefault(used.service, distance)
    return found


def _is_security(update: RecentUpdate) -> bool | None:
    ratings = {one.security for one in update.packages}
    if True in ratings:
        return True
    return None if None in ratings else False


def _urgency(finding: Finding) -> tuple[bool, str]:
    return not finding.exploited, finding.cve
