"""Find the projects of a guest from the labels of its containers; nothing is pulled or changed."""

from collections.abc import Collection, Sequence
from dataclasses import dataclass, field, replace
from itertools import islice

from nanny_ops.errors import MachineError
from nanny_ops.machine.procedure.applications import docker, mounts, origin, portainer, registry
from nanny_ops.machine.procedure.applications.docker import Container, Engine, Image
from nanny_ops.machine.procedure.applications.files import Files, examine, split
from nanny_ops.machine.procedure.applications.origin import Origin
from nanny_ops.machine.procedure.target_query import run_queries
from nanny_ops.machine.targets.target import Lxc, Target
from nanny_ops.protocol import image_label, image_name
from nanny_ops.protocol.application import MAX_ITEMS, MAX_SERVICES, Applications, Project, Service
from nanny_ops.protocol.logic.package_list import plain


@dataclass
class Found:
    """The applications of a guest, and what an update needs beside them."""

    applications: Applications
    engine: Engine = field(default_factory=lambda: Engine(root_dir=""))
    containers: list[Container] = field(default_factory=list)
    #: The files that have started what runs.
    files: list[Files] = field(default_factory=list)
    images: dict[str, Image] = field(default_factory=dict)
    origins: dict[str, Origin] = field(default_factory=dict)
    logins: dict[str, str] = field(default_factory=dict)

    @property
    def root_dir(self) -> str:
        """Return the folder of the engine's data."""
        return self.engine.root_dir

    def login_for(self, image: str) -> str:
        """Return the ``config`` of :func:`docker.command` that has a login for an image; empty means root's."""
        name = image_name.parse(image)
        return self.logins.get(name.registry, "") if name else ""


def discover(target: Target, ask: Collection[str] = (), to_revive: Collection[tuple[str, str]] = ()) -> Found:
    """Return what Docker runs, or the problem; the guest asks the registries of the images in ``ask``.

    ``to_revive`` has projects and services whose failed containers count as running, so that a recreation starts them.
    """
    queries = [docker.engine_query(), docker.containers_query(), docker.images_query(), registry.LOGINS]
    engine, containers, images, logins, version = run_queries(
        target, [*queries, docker.with_errors(docker.command("compose", "version"))]
    )
    try:
        found = Found(
            Applications(),
            containers=[item for item in docker.records(containers, Container) if item.oneoff != "True"],
            engine=next(iter(docker.records(engine, Engine)), Engine(root_dir="")),
            images={item.id: item for item in docker.records(images, Image)},
            logins=registry.logins(logins),
        )
    except MachineError as error:
        return Found(Applications(problem=error.message))
    if len(found.containers) > MAX_SERVICES:
        return Found(Applications(problem=f"Docker has more than {MAX_SERVICES} containers."))
    for number, item in enumerate(found.containers):
        if item.has_failed and (item.project, item.service) in to_revive:
            found.containers[number] = replace(item, state="restarting")
    if found.containers:
        found.origins = origin.read(target, found.engine, found.images, found.containers)
        projects = _projects(target, found, version.output if version.code == 0 else "")
        found.applications = Applications(projects=_with_answers(target, found, projects, ask))
    return found


def _projects(target: Target, found: Found, compose_version: str) -> list[Project]:
    groups: dict[tuple[str, str], list[Container]] = {}
    for item in sorted(found.containers, key=lambda item: (item.service, item.name)):
        groups.setdefault(_owner(item), []).append(item)
    members = {key: Files(key[0], groups[key]) for key in sorted(groups)}
    if compose_version:
        wholes = [whole for (_name, manager), whole in members.items() if not manager]
        found.files = [part for part in _parts(target, wholes, found) if part.running]
        examine(target, [part for part in found.files if not part.why], compose_version)
    obstacles = {part.name: (part.why, part.reason) for part in found.files if part.why}
    (table,) = run_queries(target, [mounts.query(item for item in found.containers if item.is_running)])
    mounted = mounts.MountTable(table, is_vm=not isinstance(target, Lxc))
    projects = []
    for (name, manager), files in members.items():
        why, reason = (manager, "") if manager else obstacles.get(name, ("", ""))
        if not why and not compose_version:
            why, reason = _without_compose(files)
        outside = dict.fromkeys(data for item in files.containers if item.is_running for data in mounted.outside(item))
        project = Project(
            name=plain(name)[:255],
            directory=plain(files.labelled.directory)[:1024],
            why=why,
            in_portainer=any(map(portainer.has_started, files.containers)),
        )
        services = _services(found, files.containers)
        projects.append(replace(project, reason=reason, services=services, outside=list(islice(outside, MAX_ITEMS))))
    return projects


def _parts(target: Target, wholes: list[Files], found: Found) -> list[Files]:
    """Divide the containers of projects by their files, which are in the guest or in its Portainer."""
    parts, stacks = list[Files](), list[Files]()
    for whole in wholes:
        parts += split(whole.name, [item for item in whole.containers if not portainer.has_started(item)])
        if started := [item for item in whole.containers if portainer.has_started(item)]:
            stacks.append(Files(whole.name, started))
    return sorted([*parts, *portainer.files_of(target, stacks, found.containers)], key=lambda part: part.name)


def _without_compose(files: Files) -> tuple[str, str]:
    """Return why a project is left in a guest without Compose; for a user of Portainer that is no fault."""
    if portainer.has_started(files.labelled):
        return "portainer", "Install Docker Compose 2 in the guest to have its stacks updated."
    return "no_compose", ""


def _owner(item: Container) -> tuple[str, str]:
    """Return the project of a container, and what manages that if it is not Compose 2."""
    if item.swarm_service:
        return item.stack, "swarm"
    # An image that Compose has built passes the labels of project and service on to any container.
    if not (item.project and item.config_hash):
        return "", "docker_run"
    if item.compose_version.startswith("1."):
        return item.project, "portainer" if portainer.has_started(item) else "compose_1"
    return item.project, ""


def _services(found: Found, containers: Sequence[Container]) -> list[Service]:
    """Return one service for all of its replicas; one that runs stands for them."""
    services: dict[str, Service] = {}
    for item in containers:
        own = item.service if item.config_hash else ""
        name = item.swarm_service or own or item.name.lstrip("/")
        if name not in services or (item.is_running and not services[name].running):
            services[name] = _labelled(found, item, _service(found, item, plain(name)[:255]))
    return list(services.values())


def _service(found: Found, item: Container, name: str) -> Service:
    """Start from the container's own image: after a pull without ``up`` the tag names another."""
    parsed, image_id = image_name.parse(item.image), item.image_id if image_name.DIGEST.fullmatch(item.image_id) else ""
    service = Service(name=name, image=plain(item.image)[:255], image_id=image_id, running=item.is_running)
    if parsed is None or parsed.digest:
        return replace(service, image=str(parsed or service.image), why="pinned")
    image = found.images.get(item.image_id, Image(id=image_id))
    digests = origin.digests(parsed, image, found.origins.get(item.image_id))
    if digests and item.manifest_digest not in ("", *digests):
        digests.append(item.manifest_digest)
    why = "" if digests else "built"
    return replace(service, image=str(parsed), digests=digests[: MAX_ITEMS - 1], why=why)


def _labelled(found: Found, item: Container, service: Service) -> Service:
    """Take the version from the image: a container keeps the labels of its first image if Watchtower has renewed it."""
    image = found.images.get(item.image_id, Image(id=""))
    version, notes_url = image_label.read(image_name.parse(item.image), image.labels)
    platform = "/".join(filter(None, ("linux", image.architecture, image.variant))) if image.architecture else ""
    return replace(service, version=version, notes_url=notes_url, platform=plain(platform)[:64], opt_out=item.opt_out)


def _with_answers(target: Target, found: Found, projects: list[Project], ask: Collection[str]) -> list[Project]:
    asker = registry.Asker(target, found.engine)

    def answered(service: Service) -> Service:
        name = image_name.parse(service.image)
        if name is None or service.image not in ask or service.why or not service.running:
            return service
        image = found.images.get(service.image_id, Image(id=""))
        manifests = found.origins.get(service.image_id, Origin()).manifests
        known = set(filter(None, [*service.digests, *manifests]))
        digest, is_same, problem = asker.newest(name, found.login_for(service.image), image, known)
        digests = list(dict.fromkeys([*service.digests, digest])) if is_same else service.digests
        return replace(service, newest=digest, digests=digests, problem=problem)

    return [replace(project, services=[answered(item) for item in project.services]) for project in projects]
