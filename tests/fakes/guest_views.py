"""What each view of the product says about a guest, in one shape, so that all can be compared with the truth."""

import re
from dataclasses import dataclass
from typing import Any

from prometheus_client.parser import text_string_to_metric_families

from tests.fakes.attended_guest import CVE, NAME, AttendedGuest
from tests.fakes.night.guest import INIT, LIBRARY, NEW
from tests.fakes.night.saved import published

#: What a view says instead of a fact.
UNKNOWN = "unknown"


@dataclass(frozen=True)
class Claim:
    """A view's answer to a question, and the right one."""

    view: str
    said: Any
    truth: Any


async def holds(site: AttendedGuest) -> list[dict[str, Any]]:
    """Return the holds in force, of both kinds."""
    return await site.items("package-exceptions?active=true&suspects=true")


async def held_updates(site: AttendedGuest) -> set[str]:
    """Return the guest's pending updates that the list of holds says will be skipped."""
    listed, offered = await holds(site), site.guest.offered
    return {
        one["package"]
        for one in listed
        if one["package"] in site.guest.pending()
        and one["version"] in ("", published(one["package"], offered[one["package"]]))
    }


async def of_versions(site: AttendedGuest) -> list[Claim]:
    """Return what is said about installed versions, the number of updates, and the need of a reboot."""
    guest, pending = site.guest, sorted(site.guest.pending())
    versions = {name: published(name, version) for name, version in guest.packages.items()}
    state = "pending" if pending else "up_to_date"
    (status,) = [row for row in await site.items("upkeep") if row["name"] == NAME]
    (listed,) = await site.items("proxmox/guests")
    gauges = await _gauges(site)
    installed = {
        row["name"]: row["version"] for name in versions for row in await site.items(f"packages/installed?name={name}")
    }
    told = site.tool("pending_updates", targets=[NAME])
    searched = {row["package"]: row["installed"] for row in site.tool("package_search", packages=list(versions)).rows}
    up_to_date = "Guests up to date 1 of 1" in await site.page("")
    return [
        Claim("patch status", status["state"], state),
        Claim("patch status, updates", _known(status["pending"]), len(pending)),
        Claim("patch status, security updates", _known(status["security"]), pending.count(LIBRARY)),
        Claim(
            "patch status, reboot", _known(status["restart_required"]), guest.booted_with[INIT] != guest.packages[INIT]
        ),
        Claim("list of guests", listed["upkeep"]["state"], state),
        Claim("metrics", gauges["nanny_updates_state"].labels["state"], state),
        Claim(
            "metrics, updates",
            gauges["nanny_updates_pending"].value if "nanny_updates_pending" in gauges else UNKNOWN,
            len(pending),
        ),
        Claim("installed packages", installed or UNKNOWN, versions),
        Claim("assistant, updates", UNKNOWN if NAME in told.unknown else NAME in told.subjects, bool(pending)),
        Claim("assistant, versions", searched or UNKNOWN, versions),
        Claim("overview", UNKNOWN if status["state"] == UNKNOWN and not up_to_date else up_to_date, not pending),
    ]


async def of_packages(site: AttendedGuest) -> list[Claim]:
    """Return what the lists of updates and holds say; they have no way to say that an entry is unknown."""
    guest, held = site.guest, await held_updates(site)
    pending = {
        name: (published(name, guest.packages[name]), published(name, guest.offered[name])) for name in guest.pending()
    }
    rows = [row for name in guest.packages for row in await site.items(f"packages?name={name}")]
    page, updates, overview = [await site.page(path) for path in (f"/guests/{site.id}", "/updates", "")]
    table = re.findall(r"(\S+) (\d\S+-\d+) (\d\S+-\d+) (?:security|other)( held)?", page)
    listed = await holds(site)
    (status,) = [row for row in await site.items("upkeep") if row["name"] == NAME]
    badges = re.findall(r"(\d+) (?:security, )?held", await site.page("/guests"))
    in_story = re.findall(r"(\S+) \d\S+-\d+", "".join(re.findall(r" Held (.*?)until ", page)))
    return [
        Claim(
            "packages",
            {row["name"]: row["installed"] for row in rows},
            {row["name"]: published(row["name"], guest.packages[row["name"]]) for row in rows},
        ),
        Claim(
            "pending packages",
            {row["name"]: (row["installed"], row["candidate"]) for row in rows if row["pending"]},
            pending,
        ),
        Claim("guest page", {name: (old, new) for name, old, new, _ in table}, pending),
        Claim("guest page, holds", {name for name, *_, mark in table if mark}, held),
        Claim("guest page, held versions", set(in_story) - held, set()),
        Claim("Updates page", set(re.findall(r"(\S+) (?:security|other) (?:held on 1 )?1 ", updates)), set(pending)),
        Claim("Updates page, holds", set(re.findall(r"(\S+) (?:security|other) held on 1", updates)), held),
        Claim("overview, holds", int("".join(re.findall(r"Held updates (\d+)", overview)) or 0), len(held)),
        Claim("patch status, skipped", status["left"], len(held)),
        Claim("Guests page, holds", sum(map(int, badges)), len(held)),
        Claim("held versions", {one["package"] for one in listed if one["version"]} - held, set()),
        Claim(
            "assistant, holds",
            sorted(row["package"] for row in site.tool("held_packages").rows),
            sorted(one["package"] for one in listed),
        ),
    ]


async def of_cve(site: AttendedGuest) -> list[Claim]:
    """Return the state of the CVE that the new library fixes."""
    (finding,) = [row for row in await site.items(f"cves/{CVE}/targets") if row["name"] == NAME]
    is_fixed = float(site.guest.packages[LIBRARY]) >= float(NEW)
    truth = "fixed" if is_fixed else "held" if LIBRARY in await held_updates(site) else "fix_available"
    (target,) = [row for row in await site.items("cve-targets") if row["name"] == NAME]
    is_known, says_none = target["coverage"] != UNKNOWN, "No open CVEs" in await site.page(f"/guests/{site.id}")
    return [
        Claim("CVE", {"not_affected": "fixed"}.get(finding["state"], finding["state"]), truth),
        Claim("CVE targets", target["open"] if is_known else UNKNOWN, int(not is_fixed)),
        Claim("guest page, CVEs", says_none if is_known or says_none else UNKNOWN, is_fixed),
    ]


async def _gauges(site: AttendedGuest) -> dict[str, Any]:
    families = text_string_to_metric_families(await site.call("GET", "upkeep/metrics"))
    return {one.name: one for family in families for one in family.samples if one.labels["name"] == NAME}


def _known(number: int | None) -> int | str:
    return UNKNOWN if number is None else number
