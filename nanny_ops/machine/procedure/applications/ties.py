"""Which containers must be recreated with those that get a new image, in their own project and in others."""

from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass

from nanny_ops.errors import MachineError
from nanny_ops.machine.procedure.applications.definition import HEALTHY
from nanny_ops.machine.procedure.applications.files import Files
from nanny_ops.machine.procedure.applications.inspection import Member
from nanny_ops.protocol.text.plural import first_of


@dataclass(frozen=True)
class Wave:
    """Services of the same files that are recreated together."""

    files: Files
    services: frozenset[str]

    @classmethod
    def of(cls, files: Files, changed: Collection[str]) -> "Wave":
        """Return the changed services with those that refer to them, or want to be restarted with them.

        A job is among them only if one of the others waits for it. So is a service between two of them whose health is
        waited for: with an old address it would never be healthy.
        """
        found, running = set(changed).intersection(files.running), files.running
        while True:
            needed = files.needed_by(found)
            more = needed.intersection(changed)
            ties = (pair for name in needed for pair in files.definitions[name].depends_on.items())
            awaited = {name for name, tie in ties if tie.condition == HEALTHY}
            for name, definition in files.definitions.items():
                depends_on = definition.depends_on if name in running else {}
                restarts = {other for other, tie in depends_on.items() if tie.restart or name in awaited}
                if (name in running or name in needed) and found & (definition.refers_to | restarts):
                    more.add(name)
            if more <= found:
                return cls(files, frozenset(found))
            found |= more

    @property
    def ids(self) -> set[str]:
        """Return the IDs of its containers."""
        return {item.id for item in self.files.of(self.services)}

    def sharing_processes(self, members: Sequence[Member]) -> list[str]:
        """Return the running containers that the kernel kills when these stop, since they share their processes."""
        ids = self.ids
        owners = [item for item in members if item.id in ids]
        return [item.name for item in members if item.is_up and any(item.shares(one) == "processes" for one in owners)]

    def bound(self, members: Sequence[Member]) -> Iterator[tuple[Member, Member]]:
        """Yield each other container that breaks when these are removed, with the one that it is bound to."""
        ids = self.ids
        for owner in (item for item in members if item.id in ids):
            yield from ((item, owner) for item in members if item.id not in ids and item.is_bound_to(owner))


def waves(first: Wave, everything: Sequence[Files], members: Sequence[Member]) -> list[Wave]:
    """Return a wave and those that must follow it, in order. Raises MachineError if a container cannot follow."""
    found = [first]
    for wave in found:
        followers: dict[Files, set[str]] = {}
        for item, owner in wave.bound(members):
            if item.is_up:
                followers.setdefault(_files_of(item, owner, everything), set()).add(item.service)
        found += [Wave.of(files, services) for files, services in followers.items()]
        if len(found) > len(members):
            raise MachineError("Its containers and those of other projects depend on each other in a circle.")
    return found


def _files_of(item: Member, owner: Member, everything: Sequence[Files]) -> Files:
    """Return the files by which a container can be bound to the successor of ``owner``. Raises MachineError."""
    what = f"shares the {kind} of" if (kind := item.shares(owner)) else "is linked to"
    files = next((one for one in everything if item.id in {other.id for other in one.containers}), None)
    if files is None:
        why = "Compose does not manage it. Move it into a Compose project, or update both by hand."
    elif item.state == "paused":
        why = "it is paused."
    elif files.why:
        why = f"its project {files.name} is skipped. {files.reason}"
    elif files.definitions[item.service].shares("container") & {owner.id, owner.id[:12]}:
        why = f"its files name that container by its ID. Name it {owner.name} there."
    else:
        return files
    raise MachineError(f"{item.name} {what} {owner.name}, and cannot be recreated with it: {why}")


def stranded(found: Sequence[Wave], members: Sequence[Member]) -> str:
    """Return a warning about stopped containers that ``docker start`` can no longer start; empty if there is none."""
    names = sorted({item.name for wave in found for item, _owner in wave.bound(members) if not item.is_up})
    return f"Recreate {first_of(names, 3)} before the next start: it used the old container." if names else ""
