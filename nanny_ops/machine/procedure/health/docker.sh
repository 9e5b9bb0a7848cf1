# shellcheck shell=sh
# How to reach Docker's engine, also that of a snap; it is put before the scripts that ask the engine.
export HOME=/root PATH="$PATH:/snap/bin" DOCKER_HOST=unix:///var/run/docker.sock

# Print the PID of the target's own engine, or fail. Asking one that was stopped on purpose would start it through its socket.
docker_engine() (
    [ -e "${NANNY_ROOT:-}/var/run/docker.sock" ] && command -v docker >/dev/null && cd "${NANNY_ROOT:-}/proc" || exit
    grep -slx dockerd [0-9]*/comm | cut -d / -f 1 | sort -n | while read -r pid; do
        [ "$(readlink "$pid/ns/pid" || :)" != "$(readlink self/ns/pid)" ] || echo "$pid"
    done | grep -m 1 .
)
docker_runs() { docker_engine >/dev/null; }
