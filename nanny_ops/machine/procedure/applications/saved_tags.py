"""The tags that keep replaced images for a downgrade; ``image prune`` and the removal of a snapshot spare those."""

from collections.abc import Iterable

from nanny_ops.machine.procedure.applications import docker, removal
from nanny_ops.machine.procedure.target_query import Query, run_queries
from nanny_ops.machine.targets.target import Target
from nanny_ops.protocol import image_name
from nanny_ops.protocol.application import ImageUpdate

#: With less free space for images, none is saved: the applications need it more, and a registry has a copy.
MIN_FREE_MIB = 1024
_PREFIX = "nanny-ops-saved-"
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


def keep_only(target: Target, updates: Iterable[ImageUpdate]) -> bool:
    """Save the images that these updates have replaced, and no others; return whether one was removed."""
    pairs = {f"{one.old_image_id}={_tag(one)}" for one in updates}
    argv = ["sh", "-c", _KEEP_ONLY, "save-images", " ".join(sorted(pairs)), *docker.command()]
    (result,) = run_queries(target, [Query(argv=argv, seconds=removal.SECONDS)])
    return result.code is not None and _PREFIX in result.output


def _tag(update: ImageUpdate) -> str:
    """Keep the repository, since the classic store forgets a digest with the last tag of that."""
    return f"{update.image.rpartition(':')[0]}:{_PREFIX}{image_name.short(update.old_image_id)}"
