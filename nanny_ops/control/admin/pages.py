"""Settings that change at run time."""

from typing import Annotated

from fastapi import Form, Response

from nanny_ops.control.admin import runtime_setting
from nanny_ops.control.admin.api import config as config_api
from nanny_ops.control.console import directory
from nanny_ops.control.console.form_values import texts
from nanny_ops.control.console.page import AsVisit, make_router
from nanny_ops.control.llm import api as llm_api

router = make_router()
LABELS = {
    "survey_hours": "Check for updates every (hours)",
    "image_checks": "Check registries for newer images",
    "application_checks": "Check GitHub and Codeberg for newer applications",
    "patch_node_limit": "Patches at a time per node",
    "patch_storage_limit": "Patches at a time per storage",
    "patch_cluster_limit": "Patches at a time per cluster",
    "advisory_feeds": "Download advisories",
    "cve_exploited_days": "Fix exploited CVEs within (days)",
    "cve_critical_days": "Fix critical CVEs within (days)",
    "cve_high_days": "Fix CVEs of high severity within (days)",
    "cve_medium_days": "Fix CVEs of medium severity within (days)",
    "cve_low_days": "Fix CVEs of low severity within (days)",
    "cve_unrated_days": "Fix unrated CVEs within (days)",
    "snapshot_keep": "Snapshots to keep",
    "snapshot_max_age_hours": "Keep snapshots for (hours)",
    "snapshot_prune": "Remove expired snapshots",
    "investigation_after_patch": "Investigate after a failed probe",
    "investigation_schedule_hours": "Investigate every (hours)",
    "llm_daily_tokens": "Model tokens per day",
    "rate_limit_requests": "Requests per minute",
    "max_message_length": "Characters per message",
    "max_thread_messages": "Messages per conversation",
    "second_factor": "Second factor",
    "metrics_retention_hours": "Keep raw metrics for (hours)",
    "event_retention_hours": "Keep events for (hours)",
    "output_retention_days": "Keep outputs for (days)",
    "operation_retention_days": "Keep tasks for (days)",
}


@router.get("/settings")
@directory.page("Settings", "reference/console#change-settings-without-a-restart", role="admin")
async def show_settings(visit: AsVisit) -> Response:
    """Show the settings by group."""
    settings = await config_api.list_settings(visit.person, visit.control)
    cache = await llm_api.get_cache_stats(visit.person, visit.control)
    return visit.render(
        "runtime_setting.html", cache=cache, settings=settings, groups=runtime_setting.GROUPS, labels=LABELS
    )


@router.post("/settings")
@directory.action("Change a setting", "/console/settings", role="admin", also="retention limit")
async def change_settings(visit: AsVisit) -> Response:
    """Store the fields that the person has edited, so that an old page does not undo a colleague's change."""
    edited = read_changes(await texts(visit))
    await config_api.update_settings(edited, visit.person, visit.control)
    return visit.back("Settings saved." if edited else "Nothing was changed.")


@router.post("/settings/cache")
@directory.action("Switch the model cache on or off", "/console/settings#cache", role="admin")
async def switch_cache(visit: AsVisit, enabled: Annotated[bool, Form()]) -> Response:
    """Switch the model cache on or off."""
    await llm_api.toggle_cache(llm_api.CacheToggle(enabled=enabled), visit.person, visit.control)
    return visit.back(f"Model cache switched {'on' if enabled else 'off'}.")


@router.post("/settings/cache/clear")
@directory.action("Clear the model cache", "/console/settings#cache", role="admin")
async def empty_cache(visit: AsVisit) -> Response:
    """Delete the cached answers."""
    cleared = await llm_api.clear_cache(visit.person, visit.control)
    return visit.back(f"Cached answers deleted: {cleared.deleted_entries}.")


def read_changes(sent: dict[str, str]) -> dict[str, int | str | None]:
    """Return the settings that a form has edited; None is the default."""
    edited = [name for name in runtime_setting.NAMES if name in sent and sent[name] != sent.get(f"was-{name}")]
    return {name: sent[name].strip() or None for name in edited}
