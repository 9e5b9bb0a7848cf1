"""The tags that keep replaced images for a downgrade; ``image prune`` and the removal of a snapshot spare those."""

import re
from collections.abc import Iterable, Sequence

from nanny_ops.machine.procedure.applications import docker, pull, removal
from nanny_ops.machine.procedure.target_query import Query, run_queries
from nanny_ops.machine.targets.target import Target
from nanny_ops.protocol import image_name
from nanny_ops.protocol.application import ImageUpdate
from nanny_ops.protocol.text.plural import first_of

#: With less free space for images, none is saved: the applications need it more, and a registry has a copy.
MIN_FREE_MIB = 1024
_PREFIX = "nanny-ops-saved-"
_SAVED = re.compile(rf"[\w.:/-]{{1,255}}:{_PREFIX}[0-9a-f]{{1,64}}", re.ASCII)
_MAX_REMOVED = 50
#: Arguments: the wanted tags as ``ID=TAG``, and the call of docker. Prints each tag that it has removed.
_KEEP_ONLY = rf"""
    wanted=$1; shift; set -f
    folder=$("$@" info --format '{{{{.DockerRootDir}}}}') || exit
    store=$(sed -n "s/^root *= *[\"']\([^\"']*\).*/\1/p" /etc/containerd/config.toml | head -n 1)
    free=$(df -Pk "$folder" "${{store:-/var/lib/containerd}}" | awk 'NR > 1 {{ print $4 }}' | sort -n | head -n 1)
    [ -z "$free" ] || [ "$free" -ge {MIN_FREE_MIB * 1024} ] || wanted=''
    for pair in $wanted; do "$@" tag "${{pair%%=*}}" "${{pair#*=}}"; done
    for tag in $("$@" image ls --format '{{{{.Repository}}}}:{{{{.Tag}}}}' | grep -E ':{_PREFIX}[0-9a-f]+$'); do
        case "$wanted " in *"=$tag "*) ;; *) "$@" image rm -- "$tag" >/dev/null && echo "$tag" ;; esac
    done
"""


def keep_only(target: Target, updates: Iterable[ImageUpdate]) -> list[str]:
    """Save the images that these updates have replaced, and no others; return the removed tags."""
    pairs = {f"{one.old_image_id}={tag_of(one)}" for one in updates}
    argv = ["sh", "-c", _KEEP_ONLY, "save-images", " ".join(sorted(pairs)), *docker.command()]
    (result,) = run_queries(target, [Query(argv=argv, seconds=removal.SECONDS)])
    return list(filter(_SAVED.fullmatch, result.output.split()))


def keep(target: Target, updates: Sequence[ImageUpdate]) -> list[ImageUpdate]:
    """Also save the images that these updates are about to replace; return the updates for which that has failed."""
    queries = [
        Query(argv=docker.command("tag", one.old_image_id, tag_of(one)), seconds=docker.SECONDS) for one in updates
    ]
    return [one for one, result in zip(updates, run_queries(target, queries), strict=True) if result.code != 0]


def sizes(target: Target) -> dict[str, float]:
    """Return the tags of the saved images with the bytes that each may free at most, the largest first."""
    listed = pull.listed_sizes(target, "{{.Repository}}:{{.Tag}}")
    tags = sorted(filter(_SAVED.fullmatch, listed), key=lambda tag: -listed[tag])
    return {tag: listed[tag] for tag in tags[:_MAX_REMOVED]}


def remove(target: Target, tags: Sequence[str]) -> list[str]:
    """Remove saved images, and return the tags that are gone; Docker refuses an image that a container uses."""
    queries = [Query(argv=docker.command("image", "rm", "--", tag), seconds=4 * docker.SECONDS) for tag in tags]
    return [tag for tag, result in zip(tags, run_queries(target, queries), strict=True) if result.code == 0]


def removal_note(tags: Iterable[str]) -> str:
    """Return the note on saved images that were removed before their time."""
    names = first_of(sorted({tag.rpartition(":")[0] for tag in tags}), 5)
    return f"For lack of disk space, the saved images of {names} were removed; a downgrade must pull them again."


def tag_of(update: ImageUpdate) -> str:
    """Return the tag of a saved image, in its repository, with whose last tag the classic store forgets a digest."""
    return f"{update.image.rpartition(':')[0]}:{_PREFIX}{image_name.short(update.old_image_id)}"
