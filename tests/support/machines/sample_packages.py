"""The small packages that a lab offers through package managers other than apt, in an old and a new version."""

from dataclasses import dataclass, field


@dataclass(frozen=True)
class SamplePackage:
    """One package: ``needs`` are dependencies in the package manager's syntax, ``security`` marks a security update."""

    name: str
    version: str
    needs: tuple[str, ...] = field(default=())
    security: bool = False


#: What a fresh system holds.
INSTALLED = (
    SamplePackage("nanny-lib", "1.0"),
    SamplePackage("nanny-stuck", "1.0"),
    SamplePackage("nanny-tls", "1.0"),
    SamplePackage("nanny-web", "1.0", ("nanny-lib",)),
)
#: What its repository offers: nanny-web needs a newer library and a package that is not there yet.
OFFERED = (
    SamplePackage("nanny-lib", "2.0"),
    SamplePackage("nanny-new", "1.0"),
    SamplePackage("nanny-tls", "1.1", security=True),
    SamplePackage("nanny-web", "2.0", ("nanny-lib >= 2.0", "nanny-new")),
)
#: An update that cannot be installed, since its dependency does not exist. pacman would refuse every upgrade over it.
STUCK = SamplePackage("nanny-stuck", "2.0", ("nanny-nowhere",))
