# shellcheck shell=sh disable=SC2034,SC2154
# The packages of dpkg with their sources. The job also uses this file by itself, to write pins.

# Print each package that dpkg knows: name as in "known", version, architecture, source, version of the source, KiB,
# status. False if the list is incomplete. dpkg-query ends its list at the first invalid ${source:Version}, which dpkg
# accepts in a package, so the version is read from ${Source}; the package's own version replaces an invalid one.
dpkg_packages() (
    rows=$(dpkg-query -W -f='${binary:Package}\t${Version}\t${Architecture}\t${source:Package}\t${Source}\t${Installed-Size}\t${Status}\n') || exit
    printf '%s' "$rows" | awk -F '\t' -v OFS='\t' -v native="$native" '{ sub(":" native "$", "", $1)
        if (!sub(/^[^(]*[(] *(0:)?/, "", $5) || !sub(/ *[)].*/, "", $5) || $5 !~ /^([0-9]+:)?[0-9]([-+.~0-9A-Za-z]*[+.~0-9A-Za-z])?$/) $5 = $2
        print }'
)
