"""Compare the containers before and after a recreation."""

from collections.abc import Collection, Iterator, Sequence

from nanny_ops.machine.procedure.applications import addresses, inspection, settings
from nanny_ops.machine.procedure.applications.inspection import Member
from nanny_ops.machine.procedure.job_facts import ContainerState
from nanny_ops.machine.targets.target import Target
from nanny_ops.protocol.logic.package_list import plain
from nanny_ops.protocol.text.plural import first_of


def record(target: Target, recreated: Collection[str], salt: str) -> list[ContainerState]:
    """Return all containers, with the settings of those that are named. Raises MachineError."""
    members = inspection.members(target)
    inspected = inspection.containers(target, [item.id for item in members if item.name in recreated])
    uses = addresses.users(target, members)
    return [
        ContainerState(
            name=item.name,
            is_up=item.is_up,
            started=item.started,
            addresses=addresses.of(item, members),
            uses=sorted({*uses.get(item.name, ()), *_owners(item, members)}),
            owners=_owners(item, members),
            settings=settings.fingerprint(inspected[item.id], salt) if item.id in inspected else None,
        )
        for item in members
    ]


def damage(target: Target, before: Sequence[ContainerState], salt: str) -> str:
    """Return what has changed beside the images; empty if nothing has. Raises MachineError."""
    return plain(first_of(list(_damage(target, before, inspection.members(target), salt)), 3))[:900]


def _owners(item: Member, members: Sequence[Member]) -> list[str]:
    return sorted(other.name for other in members if item.is_bound_to(other))


def _damage(target: Target, before: Sequence[ContainerState], members: Sequence[Member], salt: str) -> Iterator[str]:
    """Yield the differences that no image can cause; whether the containers work is for the health check to say."""
    now = {item.name: item for item in members}
    ids = [now[old.name].id for old in before if old.settings and old.name in now]
    inspected = inspection.containers(target, ids)
    for old in before:
        if (item := now.get(old.name)) is None:
            if old.settings:  # any other may have ended by itself
                yield f"{old.name} is gone"
            continue
        if old.is_up and (lost := sorted(set(old.owners).difference(_owners(item, members)))):
            yield f"{old.name} has lost {first_of(lost, 3)}"
        if old.settings and (names := settings.changes(old.settings, settings.fingerprint(inspected[item.id], salt))):
            yield f"{old.name} differs in {first_of(names, 3)}"
