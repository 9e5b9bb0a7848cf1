"""What runs inside a virtual machine beside the container scripts, as POSIX sh for dash, ash and bash.

A container's script writes its output to ``pct exec``. A VM has no such channel: the script's supervisor writes files,
which the client polls. Once started, a run does not depend on the guest agent.
"""

from nanny_ops.machine.container_scripts import ALIVE

#: Arguments: folder, SUPERVISE, seconds, command. Under systemd the script runs in its own unit, so that it survives a
#: restart of the guest agent, which it may upgrade; dollar signs are doubled to prevent expansion by systemd. Options
#: that an old systemd-run lacks are left out: --collect came with systemd 236, and RHEL 7 has 219. Idempotent.
BEGIN = """
folder=$1 supervise=$2
shift 2
mkdir "$folder/begun" 2>/dev/null || { [ -d "$folder/begun" ]; exit; }
if [ -d /run/systemd/system ] && command -v systemd-run >/dev/null; then
    count=$#
    for word in "$supervise" "$folder" "$@"; do
        word=$(printf '%s.' "$word" | sed 's/\\$/$$/g')
        set -- "$@" "${word%.}"
    done
    shift "$count"
    known=$(systemd-run --help) options=
    for option in --quiet --collect; do
        case $known in *"$option"*) options="$options $option" ;; esac
    done
    exec systemd-run $options --unit="${folder##*/}" -- sh -c "$@"
fi
setsid sh -c "$supervise" "$folder" "$@" </dev/null >/dev/null 2>&1 &
"""

#: Exit codes of LOOK.
RUNNING, ENDED, GONE = 3, 4, 5

#: Arguments: folder, bytes of stdout and stderr already read, maximum bytes to send of each. The state is read before
#: the output, so no output follows once the run is reported as ended.
POLL = (
    ALIVE
    + f"""
more() {{
    {{ size=$(wc -c <"$1"); }} 2>/dev/null && [ "$size" -gt "$2" ] || return 0
    tail -c "+$(($2 + 1))" "$1" | head -c "$3"
}}
if [ -r "$1/code" ]; then state={ENDED}; elif alive "$1"; then state={RUNNING}; else state={GONE}; fi
more "$1/stdout" "$2" "$4"
more "$1/stderr" "$3" "$4" >&2
exit "$state"
"""
)
