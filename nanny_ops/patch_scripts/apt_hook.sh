# shellcheck shell=sh disable=SC2034,SC2154
# Find the packages that a hook of apt refuses, as apt-listbugs does, so that the others can be installed.
#
# Such a hook (DPkg::Pre-Install-Pkgs) stops the whole plan, and its words have no fixed form. So it is shown parts of
# the plan. No such hook is switched off: each also sees the plan that is installed in the end.

# A hook may ask a server each time. The parts that are undecided after so many questions or seconds are left out.
hook_questions=60 hook_seconds=300

# Whether the hooks accept the lines of $work/offers in a range. A last hook of ours stops apt-get before dpkg.
# DPkg::Pre-Invoke has run for the refused plan, and does not run again: it may make a snapshot or a commit each time.
hooks_accept() { # first line, last line
    rm -f "$work/accepted"
    echo '#clear DPkg::Pre-Invoke;' >"$work/question.conf"
    # shellcheck disable=SC2046 # options, names and versions hold no blanks
    apt -c "$work/question.conf" -o="DPkg::Pre-Install-Pkgs::=cat >'$work/accepted'; false" $(grep -e '^--' "$work/command" | grep -v -x -e --auto-remove) \
        install $(sed -n "$1,$2p" "$work/offers") >"$work/hook-said" 2>&1
    [ -e "$work/accepted" ]
}
# Print the lines of a range that the hooks refuse.
refused_offers() { # first line, last line
    hook_questions=$((hook_questions - 1))
    if [ "$hook_questions" -ge 0 ] && [ "$(date +%s)" -lt "$hook_deadline" ] && [ -z "$stopped" ]; then
        if hooks_accept "$1" "$2"; then return; fi
        if [ "$1" -lt "$2" ]; then
            refused_offers "$1" $((($1 + $2) / 2))
            refused_offers $((($1 + $2) / 2 + 1)) "$2"
            return
        fi
    fi
    sed -n "$1,$2p" "$work/offers"
}
# Print the beginning of a failure's cause if a hook has refused the whole plan.
describe_refusal() {
    ! hook_has_refused || printf ': a hook of apt has refused %s' "$(cut -f 1 "$work/plan" | head -n 10 | join ', ')"
}
hook_has_refused() {
    grep -q -E '^(E|Error): Failure running script' "$work/errors"
}
# Print the refused versions as lines for $work/barred; nothing if the hooks refuse all.
refused_by_hook() {
    hook_has_refused || return 0
    # One line for each source package, whose binary packages mostly need each other in the same version.
    package_sources | awk -F '\t' 'FILENAME == "-" { source[$1] = $2; next }
        { name = $0; sub(/=.*/, "", name); key = name in source ? source[name] : name; line[key] = line[key] " " $0 }
        END { for (key in line) print substr(line[key], 2) }' - "$work/chosen" | sort >"$work/offers"
    offers=$(wc -l <"$work/offers") hook_deadline=$(($(date +%s) + hook_seconds))
    [ "$offers" -gt 1 ] || return 0
    refused_offers 1 "$offers" >"$work/refused"
    [ -s "$work/refused" ] && [ "$(wc -l <"$work/refused")" -lt "$offers" ] || return 0
    partly="${partly:+$partly; }a hook of apt has refused $(tr ' =' '\n ' <"$work/refused" | head -n 10 | join ', ')$(describe_cause "$work/errors")"
    tr ' =' '\n\t' <"$work/refused" | sed "s/\$/${tab}a hook of apt has refused it${tab}failed/"
}
