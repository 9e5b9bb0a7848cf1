# shellcheck shell=sh disable=SC2016,SC2154
# Run one updater without a terminal. Its output goes to stderr, and stdout gets only the line "exit CODE".
# proxy.sh and login.sh come before this text, and a call of "launch" after it.
#
# Only the updater's environment leads to the files in "own", so they have no effect if a crash leaves them behind.
root=${NANNY_ROOT:-}
own=$root/var/lib/nanny-ops-updater

program() { # name, text
    printf '#!/bin/sh\n%s\n' "$2" >"$own/bin/$1" && chmod 0755 "$own/bin/$1"
}

# The preferences choose the versions. The guard stops what they cannot: a removal, and a package from a file.
bind_apt() { # preferences
    command -v apt-config >/dev/null || return 0
    eval "$(apt-config shell preferences Dir::Etc::preferences/f)"
    { printf '%s' "$1" && cat "${preferences:-/dev/null}" 2>/dev/null; echo; } >"$own/preferences" || return
    program guard 'exec awk -v list="${0%/bin/*}/held" '\''
        BEGIN { while ((getline name <list) > 0) held[name] = 1 }
        is_plan && ($1 in held) && $3 != "=" && !told[$1]++ { print "nanny-ops: the package " $1 " is held"; code = 1 }
        $0 == "" { is_plan = 1 }
        END { exit code }'\'' >&2' || return
    cat >"$own/apt.conf" <<END || return
Dir::Etc::preferences "$own/preferences";
DPkg::Pre-Install-Pkgs { "$own/bin/guard"; };
DPkg::Tools::Options::$own/bin/guard::Version "2";
DPkg::Options { "--force-confdef"; "--force-confold"; };
DPkg::Lock::Timeout "300";
END
    # Many updaters end with "apt autoremove", which is to pass over a held package rather than fail at the guard.
    sed 's/[.+]/[&]/g; s/.*/APT::NeverAutoRemove:: "^&$";/' "$own/held" >>"$own/apt.conf" || return
    export APT_CONFIG="$own/apt.conf"
}

# If apt refuses the file of a package, "update" gives it to dpkg.
bind_dpkg() {
    dpkg=$(command -v dpkg) && [ -s "$own/held" ] || return 0
    program dpkg 'case " $* " in *" -i "* | *" --install "*)
    for word in "$@"; do
        name=$(dpkg-deb --field -- "$word" Package 2>/dev/null) && grep -q -x -F -e "$name" "${0%/bin/*}/held" || continue
        echo "nanny-ops: the package $name is held" >&2
        exit 1
    done
esac
exec '"$dpkg"' "$@"'
}

# apk has no holds but those in its own files, so an upgrade of everything is told what to ignore.
bind_apk() {
    apk=$(command -v apk) && [ -s "$own/held" ] || return 0
    program apk 'words=
for word in "$@"; do case $word in -*) ;; *) words="$words $word" ;; esac; done
[ "$words" != " upgrade" ] || set -- "$@" --ignore $(cat "${0%/bin/*}/held")
exec '"$apk"' "$@"'
}

# "clear" fails without a terminal, and a dialog would wait for one.
replace_terminal() {
    program clear 'exit 0' || return
    for name in whiptail dialog; do
        program "$name" 'echo "nanny-ops: a dialog was opened" >>"${0%/bin/*}/asked"; exit 255' || return
    done
}

start() { # our folder of programs, apt's configuration, the command; no profile may lift the holds
    use_login "$(login_variables)"
    export PATH="$1:$PATH" PHS_SILENT=1 DEBIAN_FRONTEND=noninteractive
    [ -z "$2" ] || export APT_CONFIG="$2"
    shift 2
    "$@"
}

launch() { # kind, file, apt's preferences, the names of the held packages
    umask 022
    rm -rf -- "$own" && mkdir -p "$own/bin" && printf '%s' "$4" >"$own/held" || exit
    trap 'rm -rf -- "$own"' EXIT
    trap 'exit 143' TERM
    bind_apt "$3" && bind_dpkg && bind_apk && replace_terminal || exit
    use_proxy
    export TERM=xterm USER=root LOGNAME=root
    cd "$root/root" 2>/dev/null || cd /
    if [ "$1" = own ]; then set -- "$2"; else set -- bash "$root$2"; fi
    (start "$own/bin" "${APT_CONFIG:-}" "$@") >&2
    code=$?
    [ ! -e "$own/asked" ] || head -n 1 "$own/asked" >&2
    echo "exit $code"
}
