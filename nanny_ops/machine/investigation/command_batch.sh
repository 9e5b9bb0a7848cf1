# shellcheck shell=sh disable=SC2086,SC2016,SC2154
# Run a batch of parsed commands with POSIX sh and coreutils or BusyBox. No file is written, as the disk may be full.
#
# The commands are data and are never evaluated: $BATCH is split at ASCII separators into commands (FS), pipelines (GS),
# stages (RS) and words (US). They are passed in the environment, like this script, so that `ps | grep` does not find
# them. command_batch.py defines is_secret, is_system, is_public and is_added, and reads the lines that begin with
# $MARK.
set -f

# Succeed if the content of a file may be read. Return 2 if only a mode forbids that; $real is then the file.
may_read() {
  case $1 in */../* | *"$US"* | *"$NL"*) return 1 ;; esac
  is_secret "$1" && return 1
  # The links that lead out of these two file systems count as secrets.
  case $1 in /proc/* | /sys/*) is_system "$1"; return ;; esac
  [ -d "$1" ] && return 0
  # The program reports a missing file, but zcat first tries it with a suffix.
  [ -e "$1" ] || { [ ! -e "$1.gz" ] || may_read "$1.gz"; return; }
  real=$1 parent=$1
  while [ -n "$parent" ] && [ ! -L "$parent" ]; do parent=${parent%/*}; done
  [ -z "$parent" ] || real=$(readlink -f "$1")
  case $1:$real in /etc/mtab:/proc/*/mounts) return 0 ;; esac
  # shellcheck disable=SC3013
  [ -f "$real" ] && [ "$1" -ef "$real" ] && ! is_secret "$real" || return 1
  # The environment of a container holds its passwords; pct config shows the rest of such a file.
  case $real in /etc/pve/*.conf) ! grep -qE '^(env|lxc\.environment)' "$real" || return 1 ;; esac
  is_system "$real" && return 0
  # In a folder that the policy adds, a file that only its owner may read counts as a secret, unless it is a log.
  if is_added "$real"; then
    case $real in *.log) return 0 ;; *-wal | *-journal) return 1 ;; esac
    [ -n "$(find "$real" -perm -040 -o -perm -004)" ] && ! grep -q -e 'PRIVATE KEY-' -e '^SQLite format 3' "$real"
    return
  fi
  is_public "$real" || return 1
  [ -n "$(find "$real" -perm -004)" ] || return 2
  case $real in *.log) return 0 ;; esac
  is_reachable "$real" || return 2
  ! grep -q 'PRIVATE KEY-' "$real"
}

# Succeed if every user may enter the directories above a file.
is_reachable() {
  parent=${1%/*}
  set --
  while [ -n "$parent" ]; do set -- "$@" "$parent"; parent=${parent%/*}; done
  [ $# = 0 ] || [ -z "$(find "$@" -maxdepth 0 ! -perm -001)" ]
}

refuse() {
  printf '\n%s %s %s\n' "$MARK" "${2:-refused}" "$1" >&2
  exit 126
}

# Add a path that the program opens to $found, unless a link leads to a device such as a watchdog.
collect_opened() {
  [ ! -c "$1" ] || refuse "$1"
  found=$found$1$US
}

# Add a file that a wildcard or a search has found to $found.
collect() {
  may_read "$1"
  case $? in
    0) found=$found$1$US ;;
    2) skip "$1" 'not every user may read it; name it alone to learn what allows it' ;;
    *) skip "$1" 'may hold secrets' ;;
  esac
}

skip() {
  printf '%s: skipped, %s\n' "$1" "$2" >&2
}

# Add the files below a directory, and those that its links lead to; say where the search does not go.
collect_tree() {
  [ -d "$1" ] || { collect "$1"; return; }
  IFS=$NL
  # shellcheck disable=SC2044 # split at newlines only, and names with one are left out
  for file in $(find -H "$1" -xdev \( -type f -o -type l \) ! -path "*$NL*"); do
    if [ -f "$file" ]; then collect "$file"
    elif [ -d "$file" ]; then skip "$file" 'a link to a directory; name it to search it'
    else skip "$file" 'a link that leads to no regular file'
    fi
  done
  top=$(readlink -f "$1")
  while IFS=' ' read -r _ point _; do
    case $point in *\\*) point=$(printf %b "$point") ;; esac
    case $point in "$top"/*) [ -f "$point" ] || skip "$point" 'a mount point; name it to search it' ;; esac
  done </proc/mounts
  IFS=$US
}

# If a network or FUSE mount hangs, set $found to the other mount points, so that df can report those.
responding_mounts() {
  hung=
  while IFS=' ' read -r _ point type _; do
    case $point in *\\*) point=$(printf %b "$point") ;; esac
    case $type in
      autofs | proc | sysfs | cgroup* | devpts | fusectl | fuse.lxcfs) continue ;;
      nfs* | cifs | smb* | ceph | 9p | virtiofs | fuse*)
        if ! (exec 2>&1; stat -f "$point" &) | timeout 2 cat >/dev/null 2>&1; then
          printf 'df: %s: the mount does not respond\n' "$point" >&2
          hung=yes
          continue
        fi ;;
    esac
    found=$found$point$US
  done </proc/mounts
  [ -n "$hung" ] || found=
}

# Replace this process by a program. Each word is KIND:TEXT.
run_stage() {
  IFS=$US words=$1 redirect=
  set --
  for word in $words; do
    kind=${word%%:*} text=${word#*:} found=
    case $text in *\\*) text=$(printf %b "$text") ;; esac
    case $kind in
      '') set -- "$@" "$text" ;;
      redirect) redirect=$text ;;
      mounts) responding_mounts ;;
      names) set +f; set -- "$@" $text; set -f ;;
      file)
        may_read "$text"
        case $? in 0) found=$text ;; 2) refuse "$real" private ;; *) refuse "$text" ;; esac ;;
      open) collect_opened "$text" ;;
      opens) set +f; for path in $text; do set -f; collect_opened "$path"; done ;;
      tree) collect_tree "$text" ;;
      files) set +f; for path in $text; do set -f; collect "$path"; done ;;
      trees) set +f; for path in $text; do set -f; collect_tree "$path"; done ;;
    esac
    case $kind in files | tree*) found=${found:-/dev/null} ;; esac
    set -- "$@" $found
  done
  command -v "$1" >/dev/null || { printf '\n%s missing %s\n' "$MARK" "$1" >&2; exit 127; }
  # shellcheck disable=SC3045
  case $1 in awk | column | cut | grep | head | nl | sed | sort | tac | tail | uniq) ulimit -v 524288 2>/dev/null ;; esac
  # These two copy long input to temporary files; those of sort would remain after a timeout.
  case $1 in
    sort) export TMPDIR=/dev/null; shift; set -- sort -S 128M "$@" ;;
    tac) trap '' XFSZ; ulimit -f 16384 ;;
  esac
  # If memory runs out, the kernel is to kill this program and none of the target's.
  { echo 1000 >/proc/self/oom_score_adj; } 2>/dev/null
  case $redirect in '2>&1') exec 2>&1 ;; ?*) exec 2>/dev/null ;; esac
  unset MARK
  exec "$@"
}

run_stages() {
  [ $# -gt 1 ] || run_stage "$1"
  run_stage "$1" | { shift; run_stages "$@"; }
}

run_pipelines() {
  IFS=$GS code=0
  for pipeline in $1; do
    IFS=$RS
    set -- $pipeline
    case $1$code in '&&'[!0]* | '||0') continue ;; esac
    shift
    (run_stages "$@")
    code=$?
  done
  printf '\n%s exit %s\n' "$MARK" "$code" >&2
}

# Run a command as the leader of a process group, and kill the group at the end or on SIGTERM. Only cat holds the
# output open, so a process that is stuck in the kernel delays nothing.
run_command() {
  unset SCRIPT BATCH COMMAND
  trap 'kill -9 0' TERM
  {
    exec 3>&1
    errors=$({ exec 2>&1 >&3 3>&-; run_pipelines "$1"; } | tail -c 4096)
    printf %s "$errors"
  } | { cat || kill -9 0; } &
  wait
  # SIGKILL would also end timeout, and leave this process to an init that may not reap it.
  trap '' TERM
  kill 0
  exit
}

clock() {
  IFS=' ' read -r now _ </proc/uptime || now=0
}

# Run every command of a lane in turn. A variable cannot hold NUL, which is therefore sent as \002.
run_lane() {
  lane=$1 index=-1 IFS=$FS
  for command in $BATCH; do
    index=$((index + 1))
    [ $((index % LANES)) = "$lane" ] || continue
    seconds=${command%% *} command=${command#* }
    clock
    [ $((${now%.*} + seconds)) -le "$deadline" ] || continue
    printf '%s begin %s %s\n' "$MARK" "$index" "$now"
    COMMAND=${command#* } setsid timeout "$seconds" sh -c 'eval "$SCRIPT"' "$0" | head -c "${command%% *}"
    clock
    printf '\n%s end %s\n' "$MARK" "$now"
  done | tr '\000' '\002'
}

# Run the lanes concurrently; each prints its output after that of the one before.
run_lanes() {
  [ "$1" -gt 0 ] || { run_lane 0; return; }
  run_lanes $(($1 - 1)) | { output=$(run_lane "$1" </dev/null); cat; printf '%s\n' "$output"; }
}

[ -z "$COMMAND" ] || run_command "$COMMAND"
for tool in setsid timeout cat head tail tr grep readlink; do
  command -v $tool >/dev/null || { echo "$tool is not installed" >&2; exit 127; }
done
clock
deadline=$((${now%.*} + LIMIT))
run_lanes $((LANES - 1)) </dev/null 2>/dev/null
