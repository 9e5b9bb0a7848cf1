"""Name the images and the packages of the engine that may have broken a container."""

from collections.abc import Sequence

from nanny_ops.machine.procedure.health.baseline import Baseline
from nanny_ops.machine.procedure.health.container import CONTAINER, ENGINE
from nanny_ops.machine.procedure.health.sample import Sample
from nanny_ops.protocol.image_name import as_package
from nanny_ops.protocol.patch_report import Suspect

_UNITS = ("docker.service", "containerd.service")


def find(baseline: Baseline, now: Sample, units: Sequence[str]) -> list[Suspect]:
    """Return the suspects for the services in which the cause lies, the likeliest first; none if Docker has no part."""
    if not any(name.startswith(CONTAINER) or name in _UNITS for name in units):
        return []
    failing = [now.containers[name] for name in units if name in now.containers]
    # A newer image of the same project, such as that of its database, is the next best guess.
    own = [item for item in baseline.images if any(item.image_id.startswith(one.image_id) for one in failing)]
    names = [name.removeprefix(CONTAINER) for name in units]
    near = [item for item in baseline.images if any(name.startswith(item.project) for name in names)]
    images = [
        Suspect(name=as_package(item.image), version=item.digest, why="unit" if item in own else "neighbour")
        for item in own + (near or baseline.images)
    ]
    # Of the engine's packages, the runtime most often keeps containers from starting.
    changed = sorted(filter(ENGINE.fullmatch, baseline.packages), key=lambda name: "run" not in name)
    engine = [Suspect(name=name[:255], version=baseline.packages[name][:255], why="runtime") for name in changed]
    is_engine = not own or bool(now.proof) or any("OCI runtime" in one.error for one in failing)
    first: dict[str, Suspect] = {}
    for suspect in engine + images if is_engine else images + engine:
        first.setdefault(suspect.name, suspect)
    return list(first.values())
