# shellcheck shell=sh disable=SC2034,SC2154
# Report installed software that no repository offers. The package manager finds no update for it, and no error.
#
# Software that came from a repository has lost its source, which is a fault. Software that was installed from a file
# never had one, and is only named as not checked. So is a held package, whose version the admin has chosen.

# awk: whether upgrades may have left an RPM package behind. Names such as libreoffice do not tell a library by themselves.
awk_leftover='function is_leftover(name, is_automatic) { return name ~ /^(kernel(-|$)|gpg-pubkey$)/ || is_automatic && name ~ /^lib/ }
'

# The file has a line for each package: the name, a tab, and "lost" if the package came from a repository.
report_unsupplied() { # file, command that holds a package, sentence on the likely cause or nothing
    lost_names=$(awk -F '\t' '$2 == "lost" { print $1 }' "$1" | some_names)
    [ -z "$lost_names" ] || caution repository_missing "$lost_names" '' \
        "No enabled repository offers updates for $lost_names.${3:+ $3} Enable the repository again, or remove the software. To keep a package without updates, run '$2'."
    # An updater has its own line in the report.
    own_names=$(awk -F '\t' '$2 != "lost" { print $1 }' "$1" | while read -r name; do
        grep -q -s -w -F -e "$name" "$root"/etc/nanny-ops/update.d/* || echo "$name"
    done | some_names)
    [ -z "$own_names" ] || not_checked "$own_names (in no repository)"
}
some_names() { # of the lines on stdin
    sort -u | awk 'NR <= 5 { printf "%s%s", (NR > 1 ? ", " : ""), $0 } END { if (NR > 5) printf " and %d more", NR - 5 }'
}
sources_unread() {
    not_checked 'packages that are in no repository, which could not be listed'
}
