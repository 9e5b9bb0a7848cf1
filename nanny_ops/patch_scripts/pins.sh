# shellcheck shell=sh disable=SC2034,SC2154
# Pins keep faulty versions and held packages from the target's own updates. A patch ignores them.
#
# A script pins what it downgrades, and drops outdated pins. For all other changes the job calls set_pins, because a
# rollback would erase what the script had written. A script provides read_pins, hold_patterns and set_version_pins.
#
# nanny-ops: pins

# Set $new_holds from the arguments of set_pins.
choose_holds() {
    old_holds=$(hold_patterns) || return
    new_holds=''
    for word; do
        case $word in
            hold=*) ;;
            keep-hold=*) printf '%s\n' "$old_holds" | grep -q -x -F -e "${word#*=}" || continue ;;
            *) continue ;;
        esac
        new_holds="$new_holds${word#*=}
"
    done
}

# Rewrite the pins. The holds stay, unless the first argument is "holds". They are then replaced by these arguments:
#   hold=PATTERN       this hold is pinned
#   keep-hold=PATTERN  this hold stays if it is pinned already
# Each other argument is KIND=NAME=VERSION:
#   keep     the pins up to this version stay
#   add      the same, and this version is pinned, with the offered ones before it
#   offered  a version that a repository has; after a rollback the indexes no longer know it
# The packages of one source version are pinned together. A package that is not installed gets no pin, because the
# corrected version may need that package too.
set_pins() {
    read_pins >/dev/null || return # else the pins to keep would be lost
    [ "${1:-}" != holds ] || choose_holds "$@" || return
    for word; do
        shift
        case $word in holds | hold=* | keep-hold=*) ;; *) set -- "$@" "$word" ;; esac
    done
    set_version_pins "$@"
}

# --- for patch scripts only

pin_warning() {
    note warning text "$1"
}
