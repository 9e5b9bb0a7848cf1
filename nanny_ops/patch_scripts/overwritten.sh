# shellcheck shell=sh disable=SC2034,SC2154
# Name and copy the files that were changed on this system, and that an update replaces without a question: a package
# manager keeps only configuration files.
#
# A script provides changed_files, which takes a file with names of packages. It prints the package and the path of each
# such file, separated by a tab, and is false if they are unknown.

overwritten_copies=/var/backups/nanny-overwritten
overwritten_advice=''
# awk: whether a file differs from its package without the admin's doing. Programs rewrite what is below /var, except for
# web pages, and many images strip the documentation.
awk_volatile='function is_volatile(path) {
    return path ~ /^\/usr\/share\/(doc|man|info|locale|misc)\/|\.pyc$|\.cache$/ || path ~ /^\/var\// && path !~ /\/(www|html)\//
}
'

report_overwritten() { # plan
    # A package that a killed run has left unfinished has files of both versions.
    touch "$work/unfinished"
    awk -F '\t' 'FILENAME == ARGV[1] { is_torn[$1] = 1; next } $2 != "" && $3 != "" && !($1 in is_torn) { print $1 }' "$work/unfinished" "$1" >"$work/replaced"
    [ -s "$work/replaced" ] || return 0
    changed_files "$work/replaced" >"$work/edited" </dev/null ||
        note warning text "the installed files cannot be verified, so it is unknown whether the updates overwrite edited files."
    awk -F '\t' "$awk_volatile"'!is_volatile($2) && !seen[$2]++' "$work/edited" >"$work/overwritten"
    awk -F '\t' -v OFS='\t' -v copies="$overwritten_copies" -v advice="$overwritten_advice" '
        !($1 in count) { order[++packages] = $1 }
        ++count[$1] <= 3 { files[$1] = files[$1] ", " $2 }
        END {
            for (i = 1; i <= packages && i <= 10; i++) {
                package = order[i]; some = substr(files[package], 3) (count[package] > 3 ? " and " (count[package] - 3) " more" : "")
                print some, package, "The update of " package " overwrites what was changed on this system: " some ". The patch copies them to " \
                    copies ". To keep such a change in effect, move it to /etc (for a unit, \047systemctl edit\047)" advice "."
            }
        }' "$work/overwritten" | cautions overwritten
}

# Only root may enter the folder, since a copy of a setuid program gets no fixes.
copy_overwritten() {
    [ -s "$work/overwritten" ] || return 0
    (
        umask 077
        stamp=$(date +%Y%m%d%H%M%S)
        while IFS="$tab" read -r _ path; do
            copy=$root$overwritten_copies$path
            if [ -L "$copy" ] || [ -e "$copy" ]; then # the earlier copy may be the only one of another change
                if sum=$(digest <"$copy") && [ "$sum" = "$(digest <"$root$path")" ]; then continue; fi
                mv "$copy" "$copy.$stamp" || exit
            fi
            mkdir -p "${copy%/*}" && cp -P -p "$root$path" "$copy" || exit
        done <"$work/overwritten"
    ) || fail 100 "the changed files that the updates overwrite cannot be copied to $overwritten_copies. Nothing was changed."
}
