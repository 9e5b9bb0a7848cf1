"""Services: whether each still runs, also under another name, and stays up."""

import signal
from collections.abc import Iterator
from dataclasses import replace

from nanny_ops.diagnosis import profile
from nanny_ops.diagnosis.comparison import Failure, Observation
from nanny_ops.diagnosis.profile import Change, Item
from nanny_ops.machine.procedure.health import suppressions
from nanny_ops.machine.procedure.health.container import CONTAINER
from nanny_ops.machine.procedure.health.finding import (
    ONCE_MORE,
    RETRYING,
    Finding,
    Weight,
    loss,
    note,
    outage,
    starting,
)
from nanny_ops.machine.procedure.health.kinds import user_managers
from nanny_ops.machine.procedure.health.kinds.kind import Kind
from nanny_ops.machine.procedure.health.sample import Sample
from nanny_ops.machine.procedure.health.sample_context import RECENT, SampleContext
from nanny_ops.machine.procedure.health.unit import Unit
from nanny_ops.protocol.text.plural import counted

#: Restarts during a watch that make a crash loop.
LOOP = 3
#: If a service was restarted within so many seconds before the patch, a crash loop after it is no worse.
FLAPPING = 120
#: Seconds within which a service that fails has failed to start, rather than crashed.
START = 10


def _observe(look: Sample) -> Iterator[Observation]:
    for item in look.services:
        if not item.name.startswith(CONTAINER):
            yield Observation("service", item.name, "runs")
        unit = look.units.get(item.name)
        if unit is not None and unit.is_up:
            yield Observation("service", item.name, "steady", unit.restarts < 2 or look.time - unit.started >= RECENT)


def _weigh(scene: SampleContext, lost: Failure) -> Finding | None:
    # Whether a service is steady again proves a repair. The watch counts the restarts itself.
    if lost.seen.ability != "runs" or (change := scene.change_of(lost)) is None:
        return None
    item = change.item
    old = scene.before.units.get(item.name)
    if old is None or not old.has_status:
        return _of_process(scene, change, old)
    if _present_unit(scene, item) or user_managers.is_missing(item.name, scene.now):
        return None
    if not change.lost:
        return Finding(change, "note")
    return _down(scene, item, old, scene.now.find(item.name))


def _of_process(scene: SampleContext, change: Change, old: Unit | None) -> Finding | None:
    """Return the finding about a service of which only the process was known, by its PID file."""
    # Releases up to 0.5.0 have named a service of OpenRC after its PID file.
    heirs = [scene.now.find(new.name) for new in scene.new if new.works and new.program == change.item.program]
    if any(heir and heir.has_script for heir in heirs):
        return None
    may_start = change.lost and old is not None and old.is_enabled
    return Finding(change, "firm" if change.lost else "note", 2 * ONCE_MORE, startable=may_start, is_outage=True)


def _down(scene: SampleContext, item: Item, old: Unit, unit: Unit | None) -> Finding:
    """Return the finding about a service that has failed or stopped."""
    listened = any(other.unit == item.name for other in scene.before.served.items if other.kind != "service")
    is_service = listened or old.restarts_itself or old.at_boot
    if unit is None or unit.load == "not-found":
        weight: Weight = "lost" if old.is_enabled and not scene.has_new_unit else "weak"
        return loss(item, "gone", "no longer runs", "firm" if listened else weight, ONCE_MORE)
    if unit.on_demand and unit.active != "failed":
        return note(item, "replaced", "is now started by its socket")
    if not is_service and unit.active != "failed":
        return note(item, "gone", "has ended; it was started by hand, and listened on nothing")
    how, predicate = ("failed", "has failed") if unit.active == "failed" else ("gone", "no longer runs")
    # A service that exited with 0 and listened on nothing may be a finished job. It is not started again, and its
    # end is only weak evidence. OpenRC calls a service stopped also if its start has failed.
    is_daemon = listened or old.restarts_itself or (old.at_boot and (how == "failed" or old.has_script))
    # A boot does not start a service that is not enabled, and a rollback would not either.
    is_left_by_boot = scene.booted and not old.at_boot
    weight = "firm" if is_daemon and not is_left_by_boot and not scene.was_unsteady(old) else "weak"
    if not is_daemon and _was_cut_off(scene, old, unit):
        is_daemon, weight = True, "lost"
    has_crashed = how == "failed" and scene.course.is_new(unit, scene.now) and unit.ended - unit.started > START
    is_wanted = unit.at_boot or not old.at_boot
    may_start = is_daemon and is_wanted and not has_crashed and unit.load == "loaded"
    can_start = scene.before.has_systemd or old.has_script
    return replace(outage(item, how, predicate, weight, ONCE_MORE), startable=may_start and can_start)


def _was_cut_off(scene: SampleContext, old: Unit, unit: Unit) -> bool:
    """Return whether an enabled service that has ended without a failure is no finished job."""
    if not old.is_enabled or old.is_at_work or scene.has_new_unit:
        return False
    if unit.exit_status == signal.SIGTERM or not unit.is_enabled:
        return True
    return scene.before.time - old.started > RECENT or (scene.course.is_new(unit, scene.now) and not scene.booted)


def _present_unit(scene: SampleContext, item: Item) -> Unit | None:
    """Return the unit of a service that runs or starts, or else its successor, such as that of ``php8.2-fpm``."""
    unit = scene.now.find(item.name)
    if unit is not None and unit.is_alive:
        return unit
    if unit is not None and unit.name != item.name:
        return None
    successor = profile.successor(item, scene.before.served.items, scene.now.served, scene.new)
    if successor is None and (unit is None or unit.load in ("not-found", "masked")):
        # Its unit file went with the update, and the update has brought a service of a similar name or program.
        successor = next((other for other in scene.new if _resembles(item, other)), None)
    return scene.now.units.get(successor.name) if successor else None


def _resembles(item: Item, other: Item) -> bool:
    """Return whether ``other`` is a working service with the same program, or with a word of the same name."""
    words = [set(name.removesuffix(".service").replace("_", "-").split("-")) for name in (item.name, other.name)]
    is_alike = bool(words[0] & words[1]) or (bool(item.program) and item.program == other.program)
    return other.kind == "service" and other.works and is_alike


def _survivors(scene: SampleContext) -> Iterator[Finding]:
    """Yield the services that are starting, crash, or have another name, and those that have ended during the look."""
    for item in scene.before.services:
        if item.name.startswith(CONTAINER):
            continue
        old = scene.before.units.get(item.name)
        if old is None or not old.has_status:
            unit = scene.now.find(item.name)
            if unit is not None and (finding := _crashing(scene, item, unit)):
                yield finding
        elif unit := _present_unit(scene, item):
            if finding := unsettled(scene, item, unit):
                yield finding
            elif unit.name != item.name:
                yield note(item, "replaced", f"was replaced by {unit.name}")
        elif _has_just_ended(scene, item):
            yield _down(scene, item, old, scene.now.find(item.name))


def _has_just_ended(scene: SampleContext, item: Item) -> bool:
    """Return whether the profile still has a service that is down; a slow look reads the units much later."""
    present = scene.now.served.find("service", item.name)
    was_alive = present is not None and present.state in ("running", "starting")
    return item.state == "running" and was_alive and scene.now.find(item.name) is not None


def unsettled(scene: SampleContext, item: Item, unit: Unit) -> Finding | None:
    """Return the finding about a service that runs or is starting, such as a crash loop; None if it is well."""
    if finding := _crashing(scene, item, unit):
        return finding
    if unit.active == "deactivating" and unit.name in scene.course.remedied:
        return loss(item, "stopped", "hangs in its restart", "lost", RETRYING)
    if unit.is_on_its_way and item.state == "running":
        return starting(item, "is waiting for its restart" if "restart" in unit.sub else "is still starting")
    if scene.booted and unit.name in scene.course.started:
        if scene.before.units[item.name].at_boot:
            return loss(item, "cannot_start", "did not start at the boot, and was started afterwards", "weak", 0)
        return note(item, "changed", "is not enabled, and was started again after the boot")
    return None


def _crashing(scene: SampleContext, item: Item, unit: Unit) -> Finding | None:
    """Return the finding about a service that ends again and again, unless it has stayed up since."""
    count, old = scene.course.restarts[unit.name], scene.before.units.get(item.name)
    was_unsteady = old is not None and scene.was_unsteady(old)
    if count and old is not None and was_unsteady and scene.before.time - old.started < FLAPPING:
        return note(item, "changed", "is restarted again and again, as before the patch")
    if count < LOOP or item.state != "running":
        return None
    # Restarts since an earlier watch tell nothing of how long it stays up.
    at, life = scene.course.last_at or 0, scene.course.longest_life.get(unit.name, RECENT / 2)
    uptime = at - scene.course.up_since.get(unit.name, at)
    if uptime > 2 * max(life, START):
        return None
    # Without a failure, it may be a worker that now ends after each task.
    weight: Weight = "firm" if unit.name in scene.course.crashed and not was_unsteady else "weak"
    predicate = f"keeps stopping, and was restarted {counted(count, 'time')}"
    # The present process may be the one that stays up, so its time does not count towards a rollback.
    return outage(item, "crashing", predicate, weight, RETRYING + (uptime if weight == "firm" else 0))


KIND = Kind(_observe, _weigh, (_survivors,), (suppressions.comes_and_goes, suppressions.is_lost_already))
