#!/bin/sh
# SIMULATED docker: answers the calls with which an agent lists Compose projects, from records that have the fields of
# the agent's templates. It runs no container, and every other call fails.
state=${0%/*}/../root/var/lib/simulated
field() { sed "s/.*\"$1\": \"\([^\"]*\)\".*/\1/" "$state/docker-containers"; }
case $* in
  "info --format "*) echo '{"root_dir": "/var/lib/docker"}' ;;
  "ps --all --quiet") field id ;;
  "container inspect --format {{.Image}} "*) field image_id ;;
  "container inspect --format {\"id\":"*) cat "$state/docker-containers" ;;
  "image inspect --format {\"id\":"*) cat "$state/docker-images" ;;
  "compose version") echo "Docker Compose version 2.26.1 (simulated)" ;;
  "compose "*" config --format=json "*) cat "$state/docker-config" ;;
  "compose "*" --dry-run up "*) field name | sed 's|^/\(.*\)| DRY-RUN MODE -  Container \1  Running|' >&2 ;;
  *) echo "The Docker of the demo is simulated: it lists its images, but cannot $1." >&2; exit 1 ;;
esac
