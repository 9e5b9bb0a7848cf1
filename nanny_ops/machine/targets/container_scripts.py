"""What runs inside a container, as POSIX sh: works under dash, busybox ash and bash, needs no file but the job's.

The supervisor's own programs are sh and those of :data:`NEEDED`, found in coreutils and util-linux as well as in
busybox.
"""

NEEDED = "cat head mkfifo mv setsid sha256sum sleep tail tee timeout tr wc"

#: Arguments: folder. mkdir fails if another user has planted a link or folder there.
PREPARE = 'rm -rf -- "$1" && mkdir -m 0700 -- "$1"'

#: Prefix of the stderr line that says why HAND_OVER did not run the script.
HAND_OVER_PREFIX = "nanny-script "

_NEED = f"""
lacks=
for need in {NEEDED}; do
    command -v "$need" >/dev/null || {{ lacks=$need; echo "lacks $need"; }}
done
"""

#: Arguments: script, interpreter, the program that ``env`` looks up or nothing. Prints keys and values.
VERIFY = (
    _NEED
    + """
sum=$(sha256sum <"$1")
echo "sha256 ${sum%% *}"
if [ -x "$2" ] && { [ -z "$3" ] || command -v "$3" >/dev/null; }; then echo "interpreter yes"; fi
"""
)

#: Arguments: folder, and what VERIFY takes after the script, which is read from stdin: one call instead of three, as
#: each ``pct`` costs most of a second of CPU. Prints the same as VERIFY.
RECEIVE = f"""{_NEED}
[ -z "$lacks" ] || exit 0
umask 077
{PREPARE} || exit 1
cat >"$1/script" && chmod 0700 "$1/script" || exit 1
set -- "$1/script" "$2" "$3"
{VERIFY}"""

#: Arguments: SUPERVISE, folder, seconds, command. A background child is never a group leader, so setsid does not fork.
LAUNCH = 'setsid sh -c "$@" & wait $!'

#: Arguments (from $0 on): folder, seconds, command. Output goes through named pipes, because a service started by the
#: script would otherwise keep the stdout of ``pct exec`` open forever; the readers are killed two seconds after the
#: script ends. They copy up to 64 MiB to files (twice that under bash) and continue when the caller is gone, so that a
#: script survives its ``pct exec``. The exit code is written atomically to ``code``. The IDs of this session and of the
#: two readers are recorded for HALT. ``relayed`` exists if the caller was there for all of stdout. ``tee`` tells
#: that only with ``--output-error``, so with busybox the file never exists.
SUPERVISE = """
folder=$0 limit=$1
shift
mkfifo "$folder/out" "$folder/err" || exit 125
strict=--output-error=warn
tee $strict </dev/null >/dev/null 2>&1 || strict=
keep() {
    trap '' PIPE XFSZ
    ulimit -f 131072 2>/dev/null
    exec tee $strict "$1"
}
(keep "$folder/stdout" <"$folder/out" 2>/dev/null) & out=$!
(keep "$folder/stderr" <"$folder/err" >&2 2>/dev/null) & err=$!
echo "$$ $out $err" >"$folder/pid"
timeout -k 10 "$limit" "$@" >"$folder/out" 2>"$folder/err" </dev/null
code=$?
{ sleep 2; kill "$out" "$err"; } >/dev/null 2>&1 </dev/null &
late=$!
wait "$out" 2>/dev/null && [ -n "$strict" ] && true 2>/dev/null >"$folder/relayed"
wait "$err" 2>/dev/null
kill "$late" 2>/dev/null
echo "$code" >"$folder/code.new" && mv "$folder/code.new" "$folder/code"
exit "$code"
"""

#: The last line of stderr if HAND_OVER was to remove its folder, and has not.
FOLDER_KEPT = f"{HAND_OVER_PREFIX}keeps its output"

#: Arguments: folder, interpreter, the program that ``env`` looks up or nothing, the script's SHA-256, "tidy" or
#: nothing, SUPERVISE, seconds, command. The script is read from stdin, verified and run, all in one call. If it cannot
#: be run, the reason is printed on stderr and the exit code is NO_PIPES. With "tidy" the folder is removed if the
#: script has succeeded and printed something, unless its caller may have missed that, or RUN_STATE was asked meanwhile.
HAND_OVER = f"""
no() {{ printf '%s\\n' "{HAND_OVER_PREFIX}$*" >&2; exit 125; }}
for need in {NEEDED}; do command -v "$need" >/dev/null || no lacks "$need"; done
folder=$1 interpreter=$2 wanted=$3 sha256=$4 tidy=$5 supervise=$6 limit=$7 mask=$(umask)
shift 7
umask 077
why=$(exec 2>&1; rm -rf -- "$folder" && mkdir -m 0700 -- "$folder" && cat >"$folder/script" &&
    chmod 0700 "$folder/script") || no copy "$why"
sum=$(sha256sum <"$folder/script")
[ "${{sum%% *}}" = "$sha256" ] || {{ true >"$folder/torn"; no torn; }}
[ -x "$interpreter" ] && {{ [ -z "$wanted" ] || command -v "$wanted" >/dev/null; }} ||
    no interpreter "${{wanted:-$interpreter}}."
umask "$mask"
setsid sh -c "$supervise" "$folder" "$limit" "$@" </dev/null & wait $! || exit
[ -n "$tidy" ] && [ -s "$folder/stdout" ] || exit 0
[ -e "$folder/relayed" ] && [ ! -e "$folder/asked" ] && rm -rf -- "$folder" && exit
trap '' PIPE
echo "{FOLDER_KEPT}" >&2 2>/dev/null
exit 0
"""

ALIVE = """
alive() {
    { read -r leader rest <"$1/pid"; } 2>/dev/null || return 1
    case $(tr '\\0' ' ' <"/proc/$leader/cmdline") in *"$1"*) return 0 ;; esac 2>/dev/null
    return 1
}
"""

#: Arguments: folder. Prints whether the script still runs, has ended, is gone without an exit code, or came torn.
#: The process is looked at first: it may write its exit code and end between the two looks.
RUN_STATE = (
    ALIVE
    + """
true 2>/dev/null >"$1/asked"
if alive "$1" && [ ! -r "$1/code" ]; then echo running
elif [ -r "$1/code" ]; then echo ended
elif [ -e "$1/torn" ]; then echo torn
else echo gone; fi
"""
)

#: Arguments: folder, bytes of stdout and stderr already read. Follows the rest, and exits with the script's exit code.
FOLLOW = (
    ALIVE
    + """
more() {
    size=$(wc -c <"$1") && [ "$size" -gt "$2" ] || return 1
    tail -c "+$(($2 + 1))" "$1" | head -c "$((size - $2))"
}
out=$2 err=$3
while :; do
    code=
    if [ -r "$1/code" ]; then code=$(cat "$1/code"); elif ! alive "$1"; then code=137; fi
    more "$1/stdout" "$out" && out=$size
    more "$1/stderr" "$err" >&2 && err=$size
    [ -z "$code" ] || exit "$code"
    sleep 1
done
"""
)

#: The exit code of SUPERVISE where it could not make its named pipes; nothing has run then.
NO_PIPES = 125

#: Arguments: folder. Kills all processes in the script's session, SIGTERM first; services have their own sessions.
HALT = """
[ -r "$1/pid" ] && read -r leader out err <"$1/pid" || exit 0
members() {
    for stat in /proc/[0-9]*/stat; do
        { read -r line <"$stat"; } 2>/dev/null || continue
        set -- ${line##*) }
        [ "$4" = "$leader" ] && [ "$1" != Z ] || continue
        pid=${stat#/proc/} pid=${pid%/stat}
        case " $leader $out $err " in *" $pid "*) ;; *) echo "$pid" ;; esac
    done
}
for try in TERM 0 0 0 0 0 0 0 0 0 KILL; do
    left=$(members)
    [ -n "$left" ] || break
    [ "$try" = 0 ] || kill -s "$try" $left 2>/dev/null
    sleep 1
done
exit 0
"""
