"""Whether an image was pulled or built here, and the manifests by which a registry knows it.

The classic store gives digests only to an image that was pulled or pushed. The containerd store gives them to every
image, and notes the repository in a label of its content. From API 1.53 on the engine shows that label as ``Identity``;
before, containerd's own client does.
"""

import re
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass

from nanny_ops.machine.procedure.applications import docker
from nanny_ops.machine.procedure.applications.docker import Container, Engine, Image
from nanny_ops.machine.procedure.target_query import Query, run_queries
from nanny_ops.machine.targets.target import STANDARD_PATH, Target
from nanny_ops.protocol import image_name
from nanny_ops.protocol.image_name import DIGEST, ImageName

#: The sockets of a containerd that the engine has started, in the snap and elsewhere, and of the system's.
_CONTENT = f"""
    PATH={STANDARD_PATH}:/snap/docker/current/bin
    for folder in /run/snap.docker /run/docker /run; do
        socket=$folder/containerd/containerd.sock
        [ ! -S "$socket" ] || ctr --address "$socket" --namespace moby content ls "$@"
    done
"""
#: Labels are separated by commas, and so are the repositories in the value of this one.
_SOURCE = re.compile(r"containerd\.io/distribution\.source\.([^=,]+)=([^=]+)(?:,|$)")
_MANIFEST = re.compile(r"containerd\.io/gc\.ref\.content\.m\.\d+=(sha256:[0-9a-f]{64})")


@dataclass(frozen=True)
class Origin:
    """What the containerd store knows of an image."""

    #: The repositories that it was pulled from or pushed to, without their ports; None if the store has not told.
    repositories: frozenset[str] | None = None
    #: The manifest that its containers run; where the engine does not tell, all manifests of its index.
    manifests: tuple[str, ...] = ()


def read(
    target: Target, engine: Engine, images: Mapping[str, Image], containers: Sequence[Container]
) -> dict[str, Origin]:
    """Return the origins of images by their IDs; none with the classic store, which needs no further call."""
    if not engine.uses_containerd_store:
        return {}
    running = {item.image_id: item.manifest_digest for item in containers if item.manifest_digest}
    untold = [key for key, image in images.items() if DIGEST.fullmatch(key) and image.identity is None]
    found = {item.image_id: Origin() for item in containers} | _from_containerd(target, untold)
    for key, image in images.items():
        told = found.get(key, Origin())
        repositories = told.repositories
        if image.identity is not None:
            names = (image_name.parse(item.repository) for item in image.identity.pulls or ())
            repositories = frozenset(_without_port(name) for name in names if name)
        found[key] = Origin(repositories, (running[key],) if key in running else told.manifests)
    return found


def digests(name: ImageName, image: Image, origin: Origin | None) -> list[str]:
    """Return the digests of an image in the repository of a name; none if it has not come from there."""
    if origin is None:
        pulled = [other for text in image.digests or () if (other := image_name.parse(text))]
        return [other.digest for other in pulled if other.repository == name.repository]
    is_built = origin.repositories is not None and _without_port(name) not in origin.repositories
    return [] if is_built else [image.id]


def _from_containerd(target: Target, ids: Collection[str]) -> dict[str, Origin]:
    """Return what containerd says; an image is missing if its client is, or if that fails."""
    if not ids:
        return {}
    argv = ["sh", "-c", _CONTENT, "sh", *(f"digest=={key}" for key in ids)]
    (result,) = run_queries(target, [Query(argv=argv, seconds=docker.SECONDS, max_output=400_000)])
    found = {}
    for line in result.output.split("\n")[:-1]:  # the last one is empty, or cut off
        key, labels = line.partition("\t")[0], line.rpartition("\t")[2].strip()
        if key in ids:
            sources = (f"{host}/{path}" for host, paths in _SOURCE.findall(labels) for path in paths.split(","))
            found[key] = Origin(frozenset(sources), tuple(_MANIFEST.findall(labels)))
    return found


def _without_port(name: ImageName) -> str:
    return f"{name.registry.partition(':')[0]}/{name.path}"
