# shellcheck shell=sh disable=SC2016,SC2154,SC1090
# Run a program with the variables of root's login, whose profile puts tools such as cargo on the path.
#
# The login shell only hands over its variables, since a profile may print a banner, wait, exit or start another shell.

export_etc_environment() { # PAM reads that file, and no shell does
    [ -r "$root/etc/environment" ] || return 0
    while IFS= read -r setting; do
        [ -z "$setting" ] || export "${setting?}"
    done <<END
$(tr -d '\r' <"$root/etc/environment" | sed -n -E "s/^(export +)?([A-Za-z_][A-Za-z0-9_]*=)[\"']?([^\"']*)[\"']? *\$/\\2\\3/p" | grep -v '^PATH=')
END
}

login_variables() { # print them as commands of sh; nothing if the login fails
    shell=$(awk -F : '$1 == "root" { print $7; exit }' "$root/etc/passwd" 2>/dev/null)
    case $shell in *sh) ;; *) shell=/bin/sh ;; esac
    saved=$(mktemp) || return 0
    export_etc_environment
    # Many a .bashrc ends early unless the shell is interactive; another starts tmux if it is.
    for options in -lic -lc; do
        HOME=$root/root timeout -s KILL 5 "$shell" "$options" "/bin/sh -c 'export -p' >>'$saved'" </dev/null >/dev/null 2>&1
        [ ! -s "$saved" ] || break
    done
    cat "$saved"
    rm -f "$saved"
}

use_login() { # the output of login_variables; call it in a subshell, since a profile may set any variable
    set -- "$1" "$PATH" "$root" "${LC_ALL:-}" "$PWD"
    command eval "$1" 2>/dev/null
    # In a simulated guest the stand-ins must come before the programs of the machine.
    if [ -n "$3" ]; then PATH=$2:$PATH; else PATH=$PATH:$2; fi
    export LC_ALL="$4" PWD="$5"
}
