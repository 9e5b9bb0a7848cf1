# shellcheck shell=sh
# Print whether the kernel has killed a container for lack of memory, which leaves the exit code of a forced stop; and
# whether a user has stopped it, whatever its exit code is. Only the engine's own file tells the latter. Follows health/docker.sh.
# Print "unread" if Docker does not answer.
docker container inspect -f '{{.State.OOMKilled}}' -- "$1" &&
    folder=$(docker info -f '{{.DockerRootDir}}') && id=$(docker container inspect -f '{{.Id}}' -- "$1") || echo unread
grep -q 'HasBeenManuallyStopped.:true' "$folder/containers/$id/config.v2.json" && echo stopped
