"""The services of lingering users that a look does not have, since their manager is down or gives no answer."""

from collections.abc import Iterator

from nanny_ops.diagnosis.profile import Item
from nanny_ops.machine.procedure.health.finding import RETRYING, Finding, loss, note, starting, unknown
from nanny_ops.machine.procedure.health.kinds.kind import Kind
from nanny_ops.machine.procedure.health.sample import Sample
from nanny_ops.machine.procedure.health.sample_context import SampleContext
from nanny_ops.machine.procedure.health.unit import manager_of


def is_missing(name: str, now: Sample) -> bool:
    """Return whether a look lacks the service of a user; a manager that answers lists even a removed one."""
    return bool(manager_of(name)) and name not in now.units


def unread(before: Sample, now: Sample) -> list[str]:
    """Return the services that ran, and whose manager runs or starts without telling of them."""
    missing = (item.name for item in before.services if is_missing(item.name, now))
    return [name for name in missing if (manager := now.units.get(manager_of(name))) and manager.is_alive]


def _missing(scene: SampleContext) -> Iterator[Finding]:
    for item in scene.before.services:
        if not is_missing(item.name, scene.now):
            continue
        manager = scene.now.units.get(manager_of(item.name))
        if manager is not None and manager.is_up:
            yield unknown(item, "could not be read, since its user's manager does not answer", RETRYING)
        elif manager is not None and manager.is_on_its_way:
            yield starting(item, "is waiting for its user's manager")
        elif scene.now.has("lingers", manager_of(item.name)):  # after a boot, logind takes a moment to start it
            yield loss(item, "gone", "no longer runs, since its user's manager is down", "firm", RETRYING)
        else:
            yield note(item, "gone", "has ended, since its user no longer lingers")


def _uncompared(scene: SampleContext) -> Iterator[Finding]:
    for (name,) in scene.before.fields("user_unread", 1):
        yield unknown(Item("service", name, ""), "did not answer before the patch, so its services are not checked", 0)
    for (name,) in scene.before.fields("lingers", 1):
        manager = scene.before.units.get(name)
        if manager is not None and manager.is_on_its_way:
            text = "was still starting before the patch, so not all of its services are checked"
            yield note(Item("service", name, ""), "unknown", text)
    for (name,) in scene.before.fields("user_many", 1):
        yield note(Item("service", name, ""), "unknown", "has too many services for all to be checked")


KIND = Kind(remarks=(_missing, _uncompared))
