"""What a system has installed and configured, as far as it decides about its next release."""

from dataclasses import dataclass
from functools import cached_property

from nanny_ops.machine.procedure.shell import CONFIG_TESTS
from nanny_ops.machine.release.shell import FOLDER, Rows, first, run_script
from nanny_ops.machine.targets.target import Target

#: Time limit in seconds.
SECONDS = 180


@dataclass(frozen=True)
class Space:
    """A file system: its mount point, size and free space in MiB."""

    mount: str
    size: int
    free: int


@dataclass(frozen=True)
class Facts:
    """The lines of ``facts.sh``."""

    rows: Rows

    def has(self, name: str) -> bool:
        """Return whether a fact was printed."""
        return name in self.rows

    def all(self, name: str) -> list[str]:
        """Return all values of a fact."""
        return self.rows.get(name, [])

    def one(self, name: str) -> str:
        """Return the value of a fact; empty if it was not printed."""
        return first(self.rows, name).strip()

    @cached_property
    def states(self) -> dict[str, str]:
        """Return dpkg's letters for each package that is not removed, such as ``ii`` or ``hi``."""
        pairs = (row.partition("\t") for row in self.all("package"))
        return {name: state.strip() for state, _, name in pairs if state[1:2] not in ("n", "c")}

    def space(self, place: str) -> Space | None:
        """Return the file system of a folder; None if it is unknown."""
        for row in self.all("space"):
            match row.split("\t"):
                case [name, mount, size, free] if name == place and size.isdecimal():
                    return Space(mount, int(size) // 1024, int(free) // 1024 if free.isdecimal() else 0)
        return None


def read(target: Target) -> Facts:
    """Read the facts. Raises MachineError."""
    return Facts(run_script(target, [CONFIG_TESTS, FOLDER / "facts.sh"], seconds=SECONDS))
