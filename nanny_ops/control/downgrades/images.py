"""What the list and the plan of a downgrade say about images, by the guest's last reported projects."""

from collections.abc import Iterator, Sequence

from nanny_ops.control.applications.status import Known
from nanny_ops.control.downgrades.machine import Machine
from nanny_ops.control.support.name_list import join_names
from nanny_ops.protocol.application import Project
from nanny_ops.protocol.downgrade import RecentUpdate
from nanny_ops.protocol.image_name import as_package, is_image

RECREATED = (
    "The containers of an image are recreated with their volumes. "
    "Your own 'docker compose pull', 'pull_policy: always' or Watchtower would bring the newer image back."
)


def services(machine: Machine) -> Iterator[tuple[str, str]]:
    """Yield the image of each service of a project, with the name of that service."""
    for project in _projects(machine):
        yield from ((as_package(one.image), f"{project.name}/{one.name}") for one in project.services)


def outside_data(machine: Machine, sources: Sequence[str]) -> list[str]:
    """Return the data of these images' projects that no snapshot covers."""
    projects = [project for project in _projects(machine) if _images(project).intersection(sources)]
    return list(dict.fromkeys(data.describe() for project in projects for data in project.outside))


def warnings(machine: Machine, updates: Sequence[RecentUpdate]) -> Iterator[str]:
    """Yield the risks of downgrading the images among these updates."""
    sources = sorted({one.source for one in updates if is_image(one.source)})
    if not sources:
        return
    yield f"{join_names(sources)} may have migrated data, which the previous image may misread or damage."
    if outside := outside_data(machine, sources):
        yield f"No snapshot covers {join_names(outside)}; take a backup of that data first."
    patches = {one.patch_id for one in updates if one.source in sources}
    others = {one.source for one in machine.updates if one.patch_id in patches}.difference(sources)
    for project in _projects(machine):
        if _images(project).intersection(sources) and (staying := sorted(_images(project) & others)):
            advice = "If their versions must match, downgrade all of these images."
            yield f"The same patch also updated {join_names(staying)} in the project {project.name}. {advice}"


def _projects(machine: Machine) -> list[Project]:
    return [project for project in Known.of(machine.status).applications.projects if project.name]


def _images(project: Project) -> set[str]:
    return {as_package(one.image) for one in project.services}
