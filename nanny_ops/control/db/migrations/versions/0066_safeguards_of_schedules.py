"""Schedules that install gain the snapshot and the health check, unless their owner has switched those off.

A schedule whose owner has switched the automatic downgrade off stops saving packages, which now has that effect.
"""

import logging
from typing import Any

import sqlalchemy as sa
from alembic import op

revision = "0066"
down_revision = "0065"
branch_labels = None
depends_on = None

log = logging.getLogger(__name__)

SCHEDULES = sa.table("schedules", sa.column("id", sa.Text), sa.column("name", sa.Text), sa.column("request", sa.JSON))
MAX_PROBES = 64


def upgrade() -> None:
    execute = op.get_bind().execute
    for key, name, request in execute(sa.select(SCHEDULES)).all():
        policy, had_defaults = request["policy"], _had_defaults(request)
        gains = {} if had_defaults else _gains(request)
        # NannyAgent refused a schedule that asked for either; the others keep its guests.
        was_bare = policy.get("protect", "none") == "none" and not policy.get("probes")
        request["policy"] = policy | gains | {"optional_safeguards": bool(gains) and was_bare}
        added: list[str] = [field for field in ("protect", "probes") if field in gains]
        if _would_begin_to_downgrade(request):
            if had_defaults:
                request["policy"]["save_packages"], request["declined_downgrades"] = False, True
            else:
                added.append("downgrades")
        request.pop("halt_on", None)
        if added:
            request["gained"] = added
            log.warning("The schedule %r has gained these safeguards: %s", name, ", ".join(added))
        execute(sa.update(SCHEDULES).where(SCHEDULES.c.id == key).values(request=request))


def _gains(request: dict[str, Any]) -> dict[str, Any]:
    policy, found = request["policy"], dict[str, Any]()
    if policy["mode"] != "apply":
        return found
    if policy.get("protect", "none") == "none" and request.get("maintenance") is None:
        found |= {"protect": "prefer-snapshot", "backup_storage": policy.get("backup_storage") or "@auto"}
    probes = policy.get("probes", [])
    if len(probes) < MAX_PROBES and all(probe["kind"] != "services" for probe in probes):
        found["probes"] = [*probes, {"kind": "services"}]
    return found


def _would_begin_to_downgrade(request: dict[str, Any]) -> bool:
    policy = request["policy"]
    if policy.get("auto_downgrade") is not False or request.get("maintenance") is not None:
        return False
    return bool(policy["mode"] == "apply" and policy.get("rollback") != "never" and policy.get("save_packages", True))


def _had_defaults(request: dict[str, Any]) -> bool:
    """Return whether a schedule was created with the safeguards, so that each one that it lacks was switched off."""
    if (options := request.get("maintenance")) is not None:  # it has no rings
        return bool(options.get("remove_snapshots"))
    if request.get("offline"):  # nor has this one, and no rule for halting
        kinds = [probe["kind"] for probe in request["policy"].get("probes", [])]
        return bool(request["policy"].get("restart_services")) and "services" in kinds
    has_canary = any(ring.get("canary") for ring in request.get("rings", []))
    # Own rings replace the canary, but leave the tested versions.
    return request.get("halt_on") == "verdict" and (has_canary or request.get("versions") == "tested")


def downgrade() -> None:
    execute = op.get_bind().execute
    for key, _, request in execute(sa.select(SCHEDULES)).all():
        request["policy"].pop("optional_safeguards", None)
        request.pop("gained", None)
        request.pop("declined_downgrades", None)
        execute(sa.update(SCHEDULES).where(SCHEDULES.c.id == key).values(request=request | {"halt_on": "verdict"}))
